/** The options of the key-value calls, and their values. */

import type { CallOptions } from "../deadline.ts";
import { CALL_NAMES, choice, FLAG, OptionNames } from "../option-names.ts";
import type { CodecOption } from "../values/codec.ts";
import type { KeySelection } from "../values/coding.ts";
import type { ViewOptions } from "../watches/view.ts";
import type { WatchOptions } from "../watches/watch.ts";
import type { CursorOptions } from "./cursor-page.ts";
import type { PageOptions } from "./pages.ts";
import type { DeleteOptions, GetOptions, PutOptions, RangeOptions } from "./requests.ts";

export const SELECTION_NAMES = { prefix: FLAG, end: true, fromKey: FLAG } as const;
const GET = { revision: true, serializable: FLAG } as const;
const FILTERS = { minModRevision: true, maxModRevision: true, minCreateRevision: true, maxCreateRevision: true } as const;
const RANGE = { ...SELECTION_NAMES, ...GET, limit: true, sort: true, countOnly: FLAG, ...FILTERS } as const;
const PUT = { lease: true, ttlSeconds: true, previous: FLAG, keepLease: FLAG } as const;
const DELETE = { ...SELECTION_NAMES, previous: FLAG } as const;
const FOLLOW = { ...SELECTION_NAMES, requireLeader: FLAG, signal: true } as const;

export const KV_OPTIONS = {
  get: new OptionNames<GetOptions>({ ...GET, ...CALL_NAMES }),
  range: new OptionNames<RangeOptions>({ ...RANGE, ...CALL_NAMES }),
  sort: new OptionNames<NonNullable<RangeOptions["sort"]>>({
    by: choice(["key", "version", "createRevision", "modRevision", "value"]),
    order: choice(["ascending", "descending"]),
  }),
  pages: new OptionNames<PageOptions>({ ...SELECTION_NAMES, ...GET, pageSize: true, descending: FLAG, ...CALL_NAMES }),
  page: new OptionNames<CursorOptions>({
    ...SELECTION_NAMES,
    limit: true,
    descending: FLAG,
    cursor: true,
    from: true,
    before: true,
    serializable: FLAG,
    ...CALL_NAMES,
  }),
  put: new OptionNames<PutOptions>({ ...PUT, ...CALL_NAMES }),
  touch: new OptionNames<CallOptions & Pick<PutOptions, "lease" | "ttlSeconds">>({ lease: true, ttlSeconds: true, ...CALL_NAMES }),
  delete: new OptionNames<DeleteOptions>({ ...DELETE, ...CALL_NAMES }),
  compact: new OptionNames<CallOptions & { physical: boolean }>({ physical: FLAG, ...CALL_NAMES }),
  watch: new OptionNames<WatchOptions>({
    ...FOLLOW,
    fromRevision: true,
    previous: FLAG,
    only: choice(["puts", "deletes"]),
    progress: FLAG,
    bufferedEventsMax: true,
  }),
  view: new OptionNames<ViewOptions>({ ...FOLLOW, onUndecodable: true }),
} as const;

/** Inside a transaction, operations have no timeout or signal of their own. */
type InTxn<Options> = Omit<Options, keyof CallOptions> & CodecOption<unknown>;

export const TXN_OPTIONS = {
  compare: new OptionNames<InTxn<KeySelection>>({ ...SELECTION_NAMES, codec: true }),
  get: new OptionNames<InTxn<GetOptions>>({ ...GET, codec: true }),
  range: new OptionNames<InTxn<RangeOptions>>({ ...RANGE, codec: true }),
  put: new OptionNames<InTxn<PutOptions>>({ ...PUT, codec: true }),
  delete: new OptionNames<InTxn<DeleteOptions>>({ ...DELETE, codec: true }),
  txn: new OptionNames<Record<"if" | "do" | "else", unknown>>({ if: true, do: true, else: true }),
} as const;

/** Reads a collection's stored records, outside of transactions. */
import { isRpcError } from "../../../api/index.ts";
import { keyStringOf, utf8Bytes } from "../../../base/bytes/bytes.ts";
import { EtcdError } from "../../../base/errors.ts";
import { decoderOf } from "../../codec.ts";
import type { CallOptions } from "../../deadline.ts";
import { UndecodableError } from "../../errors.ts";
import { readMany } from "../../many-keys.ts";
import { op } from "../../txn.ts";
import { warnOnce } from "../../warning.ts";
import type { RecordClient } from "../records.ts";
import { endOf, type Index, type Layout, partsIn } from "./layout.ts";
import type { UndecodableRecord } from "./types.ts";

/** With more pending records, an index counts as incomplete. One request reads so many. */
export const PENDING_MAX = 128;
/** So many records with one key are reported. */
export const DUPLICATES_MAX = 100;
/** A call waits so long for an incomplete index. */
export const WAIT_MS = 15_000;
const SCAN_PAGE = 1000;
const RESTARTS_MAX = 3;

export type ReadOptions = CallOptions & { readonly revision: number };

/** A record's entries in one index, or why it cannot have any. */
export type Place = string[] | UndecodableRecord;

export function isPlaced(place: Place): place is string[] {
  return Array.isArray(place);
}

interface Marks {
  readonly kvs: readonly { readonly key: string }[];
}

/** The state of an index, as far as it concerns one key. */
export interface KeyState {
  /** See {@link waitingIds}. */
  readonly ids: string[] | undefined;
  /** The backfill has not passed all records yet. */
  readonly isFilling: boolean;
  readonly hasGuard: boolean;
  /** The first entries of the key. */
  readonly entries: readonly string[];
  readonly revision: number;
}

/** Whether the user lacks the permission or the space for a write. */
export function cannotWrite(error: unknown): boolean {
  return EtcdError.is(error) && ["permission-denied", "prefix-limit", "no-space"].includes(error.reason);
}

/** For requests at the revision of the first one, which a compaction can overtake. */
export async function despiteCompaction<Result>(read: (isFirst: boolean) => Promise<Result>): Promise<Result> {
  for (let restarts = 0; ; restarts++) {
    try {
      return await read(restarts === 0);
    } catch (error) {
      if (!isRpcError(error, "compacted") || restarts === RESTARTS_MAX) throw error;
    }
  }
}

export class Stored<T> {
  readonly client: RecordClient;
  readonly layout: Layout<T>;
  /** This program cannot place the records that were skipped up to this revision. Its schema may accept later ones. */
  readonly triedUpTo = new Map<Index<T>, number>();
  /** The types that stored keys are known to have, by their position. */
  readonly provenTypes = new Set<string>();
  /** Identifies the collection among those of all namespaces. */
  readonly fullName: string;
  readonly #decode: (stored: Uint8Array) => T;

  constructor(client: RecordClient, layout: Layout<T>) {
    this.client = client;
    this.layout = layout;
    this.fullName = keyStringOf(client.coding.prefix) + layout.name;
    this.#decode = decoderOf(layout.codec, "value");
  }

  /** @throws UndecodableError with the record's key */
  decode(id: string, stored: Uint8Array): T {
    try {
      return this.#decode(stored);
    } catch (error) {
      const key = this.client.coding.nameOf(this.client.encodeKey(utf8Bytes(this.layout.records + id)));
      throw new UndecodableError("value", { cause: (error as Error).cause, key });
    }
  }

  undecodable(id: string, error: unknown): UndecodableRecord {
    return { key: this.layout.records + id, id: partsIn(id), error };
  }

  warn(index: Index<T>, problem: string): void {
    warnOnce("HOLDFAST_INDEX", `index ${index.name} of the collection ${this.layout.name}: ${problem}`);
  }

  placeOf(index: Index<T>, id: string, stored: Uint8Array): Place {
    try {
      return index.entriesOf(this.decode(id, stored), id);
    } catch (error) {
      return this.undecodable(id, error);
    }
  }

  /** Reads the marks of the records that may belong in the index but have no entry. */
  waitingOps(index: Index<T>, max = PENDING_MAX, revision = 0) {
    const first = { prefix: true, limit: max + 1, revision };
    return [
      op.range(index.pending, first),
      op.range(index.skipped, { ...first, minModRevision: this.untriedFrom(index, revision) }),
    ] as const;
  }

  /** See {@link waitingIds}. */
  async waiting(index: Index<T>, max: number, { revision, ...options }: ReadOptions): Promise<Pick<KeyState, "ids" | "revision">> {
    const txn = this.client.txn().do(...this.waitingOps(index, max, revision));
    const read = await txn.commit(options);
    return { ids: waitingIds(index, read.results, max), revision: revision || read.revision };
  }

  /** Each of `sames` is the prefix of a key's entries. */
  async statesOf(index: Index<T>, sames: readonly string[], max: number, { revision, signal }: ReadOptions): Promise<KeyState[]> {
    const first = { prefix: true, limit: DUPLICATES_MAX, revision };
    const read = await this.client
      .txn()
      .do(op.get(index.guard, { revision }), ...this.waitingOps(index, max, revision))
      .do(...sames.map((same) => op.range(same, first)))
      .commit({ signal });
    const [guard, pending, untried, ...found] = read.results;
    const [ids, isFilling] = [waitingIds(index, [pending, untried], max), pending?.kvs[0]?.key === index.pending];
    return found.map(({ kvs }) => ({
      ids,
      isFilling,
      hasGuard: guard !== undefined,
      entries: kvs.map(({ key }) => key),
      revision: revision || read.revision,
    }));
  }

  /**
   * A read at an earlier `revision` also sees the marks that this program has since replaced with
   * entries.
   */
  untriedFrom(index: Index<T>, revision = 0): number {
    const triedUpTo = this.triedUpTo.get(index) ?? 0;
    return revision > 0 && revision < triedUpTo ? 1 : triedUpTo + 1;
  }

  /** Only pass them to {@link decode}: they are not copied. */
  async values(ids: readonly string[], options: ReadOptions): Promise<(Uint8Array | undefined)[]> {
    const { client } = this;
    const keys = ids.map((id) => this.layout.records + id);
    if (keys.length === 1) return [(await client.get(keys[0] as string, options))?.value];
    return readMany(client.coding, client.caller, keys, options, (kv) => kv?.value);
  }

  /** Computes what the backfill would store for the records with these IDs. */
  async places(index: Index<T>, ids: readonly string[], options: ReadOptions): Promise<(string | UndecodableRecord)[]> {
    const values = ids.length === 0 ? [] : await this.values(ids, options);
    return values.flatMap<string | UndecodableRecord>((stored, at) => (stored && this.placeOf(index, ids[at] as string, stored)) ?? []);
  }

  /** Like {@link places} for all records, at one revision. It keeps only the wanted entries. */
  async scan(index: Index<T>, isWanted: (entry: string) => boolean, { revision, ...options }: ReadOptions) {
    const { records } = this.layout;
    const places: (string | UndecodableRecord)[] = [];
    for (let after: string | undefined = records; after !== undefined;) {
      const from: string = `${after}\0`;
      const page = await this.client.range(from, { ...options, end: endOf(records), limit: SCAN_PAGE, revision });
      revision ||= page.revision;
      for (const { key, value } of page.kvs) {
        const place = this.placeOf(index, key.slice(records.length), value);
        places.push(...(isPlaced(place) ? place.filter(isWanted) : [place]));
      }
      after = page.more ? page.kvs.at(-1)?.key : undefined;
    }
    return { places, revision };
  }
}

/** The IDs in the results of {@link Stored.waitingOps}. Undefined if the backfill runs, or there are too many. */
export function waitingIds<T>(index: Index<T>, results: readonly (Marks | undefined)[], max = PENDING_MAX): string[] | undefined {
  const keys = results.flatMap((marks) => marks?.kvs ?? []);
  if (keys.length > max || keys[0]?.key === index.pending) return undefined;
  return keys.map(({ key }) => key.slice((key.startsWith(index.pending) ? index.pending : index.skipped).length));
}

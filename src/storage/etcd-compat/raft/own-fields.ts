/**
 * The fields that holdfast adds to requests in the log, under numbers that etcd does not use.
 * holdfast members read them when applying an entry. They are stripped for etcd members, which
 * therefore store the same bytes whichever member leads.
 */
import { ProtoDecodeError } from "../../../api/wire/decode-error.ts";
import { Reader } from "../../../api/wire/reader.ts";
import { Writer } from "../../../api/wire/writer.ts";
import { concatBytes, EMPTY_BYTES } from "../../../base/bytes/bytes.ts";
import type { LogIndex, Term } from "../../../base/ids.ts";

/** The term of the proposing leader: see `RaftRequestOf.leaderTerm`. */
export const LEADER_TERM_FIELD = 20_000;
/** See `RaftRequestOf.etcdMark`. */
export const ETCD_RULES_FIELD = 20_001;
/**
 * The bytes that the entry has in etcd's log, where they are of the form that etcd 3.5 still
 * writes.
 */
export const OLD_FORM_FIELD = 20_002;
/** See `RaftRequestOf.formatLevel`. */
export const FORMAT_LEVEL_FIELD = 20_003;
/** See `RaftRequestOf.deadlineMs`. */
export const DEADLINE_FIELD = 20_004;
/** See `RaftRequestOf.inSync`. */
export const IN_SYNC_FIELD = 20_005;
/** See `RaftRequestOf.endsEtcdRules`. */
export const ENDS_ETCD_RULES_FIELD = 20_006;
/** A former opt-in to store format 3. Logs still have it, and members ignore it. */
const STORE_UPGRADE_FIELD = 20_007;

/** The mark of a request from etcd, or from a log whose marks have no index. */
export const UNDATED_MARK = 1;

const COMPACTION_FIELD = 7;

export interface OwnFields {
  readonly leaderTerm: Term;
  readonly etcdRules: boolean;
  readonly oldForm: Uint8Array | undefined;
  /** It is a compaction. */
  readonly isCompaction: boolean;
  /** The request without these fields: a view, or a copy if one was in the middle. */
  readonly rest: Uint8Array;
}

/** @throws ProtoDecodeError */
export function readOwnFields(data: Uint8Array): OwnFields {
  const reader = new Reader(data);
  const end = data.length;
  let leaderTerm = 0;
  let etcdRules = false;
  let isCompaction = false;
  let oldForm: Uint8Array | undefined;
  const kept: Uint8Array[] = [];
  let keptFrom = 0;
  while (reader.pos < end) {
    const from = reader.pos;
    const tag = reader.tag(end);
    const field = tag >>> 3;
    if (field < LEADER_TERM_FIELD || field > STORE_UPGRADE_FIELD) {
      if (field === COMPACTION_FIELD) isCompaction = true;
      reader.skip(tag, end);
      continue;
    }
    if (field === OLD_FORM_FIELD) oldForm = reader.view(end);
    else if (field === IN_SYNC_FIELD) reader.skip(tag, end);
    else if ((tag & 7) !== 0) throw new ProtoDecodeError("invalid-wire-format");
    else if (field === LEADER_TERM_FIELD) leaderTerm = reader.counterUnsigned(end);
    else if (field === ETCD_RULES_FIELD) etcdRules = reader.bool(end);
    else reader.skip(tag, end);
    if (from > keptFrom) kept.push(data.subarray(keptFrom, from));
    keptFrom = reader.pos;
  }
  if (end > keptFrom) kept.push(data.subarray(keptFrom, end));
  const rest = kept.length === 1 ? (kept[0] as Uint8Array) : kept.length === 0 ? EMPTY_BYTES : concatBytes(kept);
  return { leaderTerm, etcdRules, oldForm, isCompaction, rest };
}

const scratch = new Writer(16);

/**
 * A request that our members apply as etcd does. Empty data, the beginning of a term, stays empty.
 * @throws ProtoDecodeError
 */
export function withEtcdRules(data: Uint8Array, mark: LogIndex): Uint8Array {
  if (data.length === 0 || readOwnFields(data).etcdRules) return data;
  scratch.reset();
  scratch.number(ETCD_RULES_FIELD * 8, mark);
  return concatBytes([data, scratch.view()]);
}

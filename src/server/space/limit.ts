/**
 * The rule of one prefix's limit (docs/operations/maintenance.md).
 *
 * A full prefix still takes the writes that empty it: a few updates of each key, the moves of
 * jobs, and transactions that delete as much as they put.
 *
 * Invariant: with the writes that this member has in flight, the prefix stays within its limit, or
 * within a ceiling if they are such cleanup. Other members' writes in flight are not known, and a
 * write stops counting when its caller gives up.
 */
import { bytesOfKey, utf8Text } from "../../base/bytes/bytes.ts";
import { EtcdError, GrpcCode } from "../../base/errors.ts";
import type { Revision } from "../../base/ids.ts";
import { LIMIT_REACHED, type PrefixLimit } from "../../base/prefix-limit.ts";
import type { PrefixMeter } from "../../mvcc/index.ts";

/** Running a job writes about four times its size. The constant part is for tiny limits. */
const CEILING = { factor: 5, bytes: 1 << 20, keys: 1000 } as const;

/** What a request adds to a prefix. */
export interface Demand {
  bytes: number;
  /** New keys, less the deleted ones. */
  keys: number;
  /** Whether the bytes and the keys serve to empty the prefix. */
  hasOnlyCleanupBytes: boolean;
  hasOnlyCleanupKeys: boolean;
}

/** A prefix when it was last within its limit, or when this member first saw it beyond. */
interface Full {
  readonly revision: Revision;
  /** Without the history, which has the cleanup that other members have admitted. */
  readonly bytes: number;
  readonly keys: number;
}

export class Limit {
  readonly meter: PrefixMeter;
  bytesMax = Number.POSITIVE_INFINITY;
  keysMax = Number.POSITIVE_INFINITY;
  /** Admitted, but not applied yet. */
  pendingBytes = 0;
  pendingKeys = 0;
  /** The writes that this member has rejected. */
  rejections = 0;
  #full: Full | undefined;
  /** The history that the prefix had when this member read the limit, less what was compacted since. */
  #earlierHistoryBytes: number | undefined;

  constructor(meter: PrefixMeter) {
    this.meter = meter;
  }

  set({ bytes = Number.POSITIVE_INFINITY, keys = Number.POSITIVE_INFINITY }: PrefixLimit): this {
    if (bytes !== this.bytesMax || keys !== this.keysMax) [this.#full, this.#earlierHistoryBytes] = [undefined, undefined];
    [this.bytesMax, this.keysMax] = [bytes, keys];
    return this;
  }

  /** Call it whenever the meter has been measured or has followed a compaction. */
  onSettled(): void {
    const historyBytes = this.meter.bytes - this.meter.currentBytes;
    this.#earlierHistoryBytes = Math.min(historyBytes, this.#earlierHistoryBytes ?? historyBytes);
  }

  /** With the pending writes. */
  get isWithin(): boolean {
    const { meter } = this;
    return meter.bytes + this.pendingBytes <= this.bytesMax && meter.keys + this.pendingKeys <= this.keysMax;
  }

  /** The revision from which updates count as cleanup. `revision` is the store's. */
  fullSince(revision: Revision): Revision {
    const { bytes, currentBytes, keys, isMeasured } = this.meter;
    if (this.#full === undefined || !isMeasured || (bytes <= this.bytesMax && keys <= this.keysMax))
      this.#full = { revision, bytes: currentBytes, keys };
    return this.#full.revision;
  }

  /** Which limit the demand exceeds. `allowsCleanup` is false if the whole store is nearly full. */
  exceededBy(demand: Demand, countsPending: boolean, allowsCleanup: boolean): "bytes" | "keys" | undefined {
    const { meter } = this;
    const ceiling = (what: "bytes" | "keys", max: number): number =>
      CEILING.factor * Math.max(max, this.#full?.[what] ?? 0) + CEILING[what];
    const keysMax = demand.hasOnlyCleanupKeys && allowsCleanup ? ceiling("keys", this.keysMax) : this.keysMax;
    if (demand.keys > 0 && meter.keys + demand.keys + (countsPending ? this.pendingKeys : 0) > keysMax) return "keys";
    // An operator often limits a prefix only after its history has grown.
    const cleanupBytesMax = ceiling("bytes", this.bytesMax) + (this.#earlierHistoryBytes ?? 0);
    const bytesMax = demand.hasOnlyCleanupBytes && allowsCleanup ? cleanupBytesMax : this.bytesMax;
    return demand.bytes > 0 && meter.bytes + demand.bytes + (countsPending ? this.pendingBytes : 0) > bytesMax ? "bytes" : undefined;
  }

  /**
   * etcd's clients retry `Unavailable`, HTTP clients the 429 of `ResourceExhausted`, and operators
   * take the latter for a full store. The message has no usage, which the caller may not read.
   */
  errorFor(exceeded: "bytes" | "keys", demand: Demand): EtcdError {
    const { prefix, currentBytes } = this.meter;
    const limit = exceeded === "keys" ? `${this.keysMax} keys` : `${this.bytesMax} bytes`;
    let advice = "; delete keys, or raise the limit";
    if (exceeded === "bytes" && currentBytes + demand.bytes > this.bytesMax) advice = "; delete keys and compact, or raise the limit";
    else if (exceeded === "bytes") advice = " because of its history; writes resume after a compaction";
    const message = `${LIMIT_REACHED}${JSON.stringify(utf8Text(bytesOfKey(prefix)))} has reached its limit of ${limit}${advice}`;
    return new EtcdError("prefix-limit", GrpcCode.FailedPrecondition, message);
  }
}

/**
 * The rule of one prefix's limit (docs/operations/maintenance.md). It has four thresholds.
 *
 * - At the limit, a request is rejected if any of its branches would grow the prefix. Cleanup still
 *   passes, by a judgment that may be wrong (`limit-demand.ts`).
 * - At the ceiling (`ceiling.ts`), every put is rejected. That check guesses nothing: each put
 *   counts as a new key.
 * - At `CLEANUP_SHARE` of the store's quota, cleanup is rejected too.
 * - At `PENDING_SHARE` of the quota in pending writes, further ones wait.
 *
 * Invariant: a member proposes a put only if the prefix in its applied state, plus the member's own
 * pending puts, stays within the ceiling. A put is pending until it is applied or cannot be any
 * more. So the puts through n members never take a prefix beyond n times its ceiling, whatever the
 * clients do. Tombstones come on top, because deletions always pass. A put with `ignore_value`
 * counts with the size that its key has when it is admitted.
 *
 * Invariant: three prefixes that are each limited to a tenth of the quota, and were no larger then,
 * do not fill it. They take at most 90 % by the applied state, and the other members' pending writes
 * fit into the rest.
 */
import { bytesOfKey, utf8Text } from "../../base/bytes/bytes.ts";
import { EtcdError, GrpcCode } from "../../base/errors.ts";
import type { Revision } from "../../base/ids.ts";
import { hasMuchHistory, LIMIT_REACHED, type PrefixLimit } from "../../layouts/prefix-limit.ts";
import type { PrefixMeter } from "../../mvcc/index.ts";
import { type Ceiling, type Dimension, decideCeiling, isSameLimit, SLACK } from "./ceiling.ts";

/** Cleanup stops at this share of the quota. Two runaways leave a tenth more for a third. */
const CLEANUP_SHARE = { usual: 0.9, ofRunaway: 0.8 } as const;
/** A runaway exceeds both shares. The first is three times an ordinary limit. */
const RUNAWAY = { ofCeiling: 3 / 5, ofQuota: 0.3 } as const;
/** The share of the quota that the other members together may have pending under one prefix. */
const PENDING_SHARE = 1 / 40;
/** A rejected write marks its limit as full for at most this long. */
const REJECTED_MS = 15 * 60_000;

/** What the keys of a limit say. */
export interface StoredLimit {
  readonly setting: PrefixLimit;
  readonly isSeparate: boolean;
  /** It may be that of an earlier setting. */
  readonly ceiling: Ceiling | undefined;
  /** The mod revisions of the keys. */
  readonly limitRevision: Revision;
  readonly ceilingRevision: Revision;
}

/** What a branch of a request adds to a prefix, or what all pending requests add. */
export interface Growth {
  bytes: number;
  puts: number;
  /** A guess: the puts of absent keys, less the deleted keys if the prefix is full. */
  keys: number;
}

/** The whole store, as this member sees it. `usedBytes` includes the pending writes. */
export interface StoreSpace {
  readonly usedBytes: number;
  readonly quotaBytes: number;
}

export class Limit {
  /** A snapshot from the leader replaces it. */
  meter: PrefixMeter;
  stored: StoredLimit;
  bytesMax = Number.POSITIVE_INFINITY;
  keysMax = Number.POSITIVE_INFINITY;
  readonly pending: Growth = { bytes: 0, puts: 0, keys: 0 };
  /** The writes that this member has rejected. */
  rejections = 0;
  /** Counts the changes of the limit, including its removal. */
  changes = 0;
  #decided: Ceiling | undefined;
  /** When the prefix was last within its limit, or first seen beyond it since a compaction. */
  #fullSince: Revision | undefined;
  #rejected: { readonly growth: Growth; readonly atMs: number } | undefined;

  constructor(meter: PrefixMeter, stored: StoredLimit) {
    this.meter = meter;
    this.stored = stored;
    this.set(stored);
  }

  /** For messages. */
  get name(): string {
    return JSON.stringify(utf8Text(bytesOfKey(this.meter.prefix)));
  }

  set(stored: StoredLimit): void {
    const { bytes = Number.POSITIVE_INFINITY, keys = Number.POSITIVE_INFINITY } = stored.setting;
    [this.stored, this.#decided] = [stored, undefined];
    if (bytes === this.bytesMax && keys === this.keysMax) return;
    [this.bytesMax, this.keysMax, this.#fullSince, this.#rejected] = [bytes, keys, undefined, undefined];
    this.changes += 1;
  }

  /** Call it whenever the meter has followed a compaction. */
  onCompacted(): void {
    this.#fullSince = undefined;
    if (this.#rejected !== undefined && this.#fits(this.#rejected.growth)) this.#rejected = undefined;
  }

  onRejected({ bytes, puts, keys }: Growth, atMs: number): void {
    this.rejections += 1;
    this.#rejected = { growth: { bytes, puts, keys }, atMs };
  }

  /** The last rejected write, while it is recent and would still exceed the limit. */
  rejectedWrite(nowMs: number): Growth | undefined {
    const last = this.#rejected;
    return last === undefined || nowMs - last.atMs > REJECTED_MS || this.#fits(last.growth) ? undefined : last.growth;
  }

  #fits(growth: Growth): boolean {
    return !this.exceedsLimit("bytes", growth) && !this.exceedsLimit("keys", growth);
  }

  /** Until then, neither the usage nor the ceiling is known. The number of keys always is. */
  get isMeasured(): boolean {
    return this.meter.isMeasured || this.bytesMax === Number.POSITIVE_INFINITY;
  }

  get isCeilingStored(): boolean {
    return isSameLimit(this.stored.ceiling?.limit, this.stored.setting);
  }

  /** The stored ceiling, or the one to store. The limit must be measured. */
  get decided(): Ceiling {
    const { meter, stored } = this;
    this.#decided ??= decideCeiling(stored.setting, { bytes: meter.currentBytes, keys: meter.keys }, stored.ceiling);
    return this.#decided;
  }

  ceiling(what: Dimension): number {
    return this.decided.ceiling[what] ?? Number.POSITIVE_INFINITY;
  }

  /** The revision from which updates count as cleanup. `revision` is the store's. */
  fullSince(revision: Revision): Revision {
    if (this.#fullSince === undefined || this.meter.bytes <= this.bytesMax) this.#fullSince = revision;
    return this.#fullSince;
  }

  /** Counts the pending writes. */
  exceedsLimit(what: Dimension, { bytes, keys }: Growth): boolean {
    const { meter, pending } = this;
    return what === "bytes"
      ? meter.bytes + pending.bytes + bytes > this.bytesMax
      : keys > 0 && meter.keys + pending.keys + keys > this.keysMax;
  }

  /** The pending puts may all create the same key, such as a lock, so this is no reason to reject. */
  isFullOfPendingKeys(growth: Growth): boolean {
    return this.exceedsLimit("keys", growth) && this.meter.keys + growth.keys <= this.keysMax;
  }

  exceededCeiling(bytes: number, puts: number): Dimension | undefined {
    if (this.meter.keys + puts > this.ceiling("keys")) return "keys";
    return this.meter.bytes + bytes > this.ceiling("bytes") ? "bytes" : undefined;
  }

  /** Whether the pending writes leave no space for this one, so that some must be applied first. */
  isCongested({ bytes, puts }: Growth, quotaBytes: number, members: number): boolean {
    const { pending } = this;
    if (pending.puts === 0) return false;
    if (this.exceededCeiling(pending.bytes + bytes, pending.puts + puts) !== undefined) return true;
    return this.bytesMax < quotaBytes && (members - 1) * (pending.bytes + bytes) > PENDING_SHARE * quotaBytes;
  }

  /** Cleanup beyond a limit leaves the rest of the quota to the other prefixes. */
  allowsCleanup({ bytes }: Growth, { usedBytes, quotaBytes }: StoreSpace): boolean {
    const runawayBytes = Math.max(RUNAWAY.ofCeiling * (this.ceiling("bytes") - SLACK.bytes), RUNAWAY.ofQuota * quotaBytes);
    const isRunaway = this.meter.bytes + this.pending.bytes + bytes > runawayBytes;
    return usedBytes + bytes < (isRunaway ? CLEANUP_SHARE.ofRunaway : CLEANUP_SHARE.usual) * quotaBytes;
  }

  /**
   * etcd's clients retry `Unavailable`, HTTP clients the 429 of `ResourceExhausted`, and operators
   * take the latter for a full store. The message has no usage, which the caller may not read.
   * `thresholdBytes` is the limit, or the ceiling for cleanup.
   */
  errorFor(exceeded: Dimension, { bytes }: Growth, thresholdBytes: number): EtcdError {
    const { meter, bytesMax } = this;
    const isHistory = hasMuchHistory(meter.currentBytes, meter.bytes - meter.currentBytes);
    let rest = `${bytesMax} bytes with the writes in flight; try again`;
    if (exceeded === "keys") rest = `${this.keysMax} keys; delete keys, or raise the limit`;
    else if (bytes > thresholdBytes) rest = `${bytesMax} bytes with this write alone; raise the limit`;
    else if (meter.currentBytes + bytes <= thresholdBytes && meter.bytes + bytes > thresholdBytes && isHistory)
      rest = `${bytesMax} bytes because of its history; writes resume after a compaction`;
    else if (meter.bytes + bytes > bytesMax) rest = `${bytesMax} bytes; delete keys and compact, or raise the limit`;
    return new EtcdError("prefix-limit", GrpcCode.FailedPrecondition, `${LIMIT_REACHED}${this.name} has reached its limit of ${rest}`);
  }
}

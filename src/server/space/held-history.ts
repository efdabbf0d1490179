/**
 * Keeps a slow backup from stopping writes. While a backup or another long read is open, a
 * compaction can remove no row.
 *
 * Invariant: compacted rows that wait for a reader do not count toward the quota. They still take
 * disk space and memory, so the open copies are aborted when either runs short.
 *
 * Invariant: a client's backup holds a bounded amount of rows, and holds none for long unless it
 * makes progress. Snapshots and uploads have their own limits (`slow-copy-watchdog.ts`,
 * `held-copy.ts`).
 */
import type { CompactionDelay } from "../../api/diagnostics.contract.ts";
import type { Parts } from "../member/parts.ts";
import { CopyAbortedError } from "../snapshots/errors.ts";
import type { OpenCopy, State } from "../state/state.ts";
import { quotaBytes } from "./pressure.ts";

type HeldParts = Parts<"shutdown" | "installer">;

/** Ordinary reads end sooner, and are not worth a walk of the index. */
const HELD_MS_MIN = 250;
/** The WAL's next two segments, and as much for the writes until the next check. */
const FREE_BYTES_MIN = 256 << 20;
const DISK_CHECK_MS = 250;
const STALLED_MS_MAX = 60_000;
/**
 * The member sees progress only when the client extends its flow-control window, which can be
 * megabytes. So the client also gets the time to read what may still be in buffers, at this rate.
 */
const BUFFERED = { bytesMax: 8 << 20, bytesPerMs: 10 } as const;
/** After this time, the log and `doctor` report the delay. */
const REPORT_AFTER_MS = 30_000;
/** A backup may hold as much as the quota, and this much with a smaller quota. */
const HELD_BYTES_MIN = 256 << 20;
/** By default, a kubelet evicts pods when less than 10 or 15 % of the node's disk is free. */
const FREE_SHARE_MIN = 0.2;
/** Aborting a backup that holds less of the disk would not prevent an eviction. */
const HELD_SHARE_MIN = 0.01;

/** A copy for which a compaction waits. */
interface Holder {
  readonly sinceMs: number;
  sentBytes: number | undefined;
  progressMs: number;
  isReported: boolean;
}

const isBackup = ({ sentBytes }: OpenCopy): boolean => sentBytes !== undefined;

export class HeldHistory {
  readonly #member: HeldParts;
  readonly #onMeasured: () => void;
  readonly #holders = new WeakMap<OpenCopy, Holder>();
  #heldSinceMs: number | undefined;
  #diskCheckedMs = Number.NEGATIVE_INFINITY;
  #isWorking = false;

  constructor(member: HeldParts, onMeasured: () => void) {
    this.#member = member;
    this.#onMeasured = onMeasured;
  }

  /** True while `check` must be called regularly. */
  get isActive(): boolean {
    return this.#heldSinceMs !== undefined;
  }

  /** Undefined unless a copy has delayed a compaction for long. */
  get delay(): CompactionDelay | undefined {
    const { state, deps } = this.#member;
    const reported = [...state.copies].flatMap((copy) => this.#holders.get(copy) ?? []).filter(({ isReported }) => isReported);
    if (reported.length === 0) return undefined;
    const sinceMs = Math.min(...reported.map(({ sinceMs }) => sinceMs));
    return { seconds: Math.floor((deps.clock.monotonicMs() - sinceMs) / 1000), heldBytes: state.store.compactedBytes };
  }

  check(hasMemory: boolean): void {
    const { state, deps, installer } = this.#member;
    const { store } = state;
    const nowMs = deps.clock.monotonicMs();
    this.#heldSinceMs = store.isRemovalHeldUp ? (this.#heldSinceMs ?? nowMs) : undefined;
    const isHeld = nowMs - (this.#heldSinceMs ?? nowMs) >= HELD_MS_MIN;
    if (isHeld && !hasMemory) this.#abortCopies(state, "the member lacks the memory to keep the compacted revisions");
    if (isHeld) for (const copy of state.copies) if (copy.holdsUp) this.#checkHolder(state, copy, nowMs);
    if (this.#isWorking || installer.running) return;
    // After a hold, a large backlog may precede the removal of a new compaction's rows.
    if (store.isShrinking && (isHeld || store.compactedBytes > 0)) this.#run(state, this.#measure(state));
    else if (isHeld && nowMs - this.#diskCheckedMs >= DISK_CHECK_MS) this.#run(state, this.#checkDisk(state));
  }

  #checkHolder(state: State, copy: OpenCopy, nowMs: number): void {
    const { config, deps } = this.#member;
    const { sentBytes } = copy;
    const holder = this.#holders.get(copy) ?? { sinceMs: nowMs, sentBytes, progressMs: nowMs, isReported: false };
    this.#holders.set(copy, holder);
    if (sentBytes !== holder.sentBytes) [holder.sentBytes, holder.progressMs] = [sentBytes, nowMs];
    const heldBytes = state.store.compactedBytes;
    if (!holder.isReported && nowMs - holder.sinceMs >= REPORT_AFTER_MS) {
      holder.isReported = true;
      deps.logger.warn({ "held-bytes": heldBytes, "sent-bytes": sentBytes }, "a slow backup or snapshot delays a compaction");
    }
    if (!isBackup(copy)) return;
    const stalledMs = nowMs - holder.progressMs;
    if (stalledMs >= STALLED_MS_MAX + Math.min(sentBytes ?? 0, BUFFERED.bytesMax) / BUFFERED.bytesPerMs)
      this.#abort(state, copy, `the client has accepted no data for ${Math.floor(stalledMs / 1000)} s`);
    else if (heldBytes > Math.max(HELD_BYTES_MIN, quotaBytes(config.quotaBackendBytes))) {
      this.#abort(state, copy, "the compacted revisions exceed the space quota");
    }
  }

  #run(state: State, work: Promise<void>): void {
    this.#isWorking = true;
    void work
      .catch((error: unknown) => {
        const { installer, shutdown } = this.#member;
        if (!installer.running && this.#member.state === state) shutdown.onError(error);
      })
      .then(() => {
        this.#isWorking = false;
        this.#onMeasured();
      });
  }

  async #measure({ store, writer }: State): Promise<void> {
    await store.measureCompacted(writer.flushed());
  }

  /** A small disk may always have less than the minimum, so the abort must also be worth it. */
  async #checkDisk(state: State): Promise<void> {
    const { config, deps } = this.#member;
    this.#diskCheckedMs = deps.clock.monotonicMs();
    if (config.inMemory) return;
    const freeBytes = await deps.disk.freeBytes?.(config.dataDirectory).catch(() => undefined);
    const totalBytes = (await deps.disk.totalBytes?.(config.dataDirectory).catch(() => undefined)) ?? 0;
    if (freeBytes === undefined) return;
    const heldBytes = state.store.compactedBytes;
    const why = "the member lacks the disk space to keep the compacted revisions";
    if (freeBytes < Math.min(FREE_BYTES_MIN, heldBytes)) this.#abortCopies(state, why);
    else if (freeBytes < FREE_SHARE_MIN * totalBytes && heldBytes > HELD_SHARE_MIN * totalBytes) this.#abortCopies(state, why, isBackup);
  }

  #abortCopies(state: State, why: string, isAffected: (copy: OpenCopy) => boolean = () => true): void {
    for (const copy of state.copies) if (copy.holdsUp && isAffected(copy)) this.#abort(state, copy, why);
  }

  #abort({ store }: State, copy: OpenCopy, reason: string): void {
    this.#member.deps.logger.warn({ reason, "held-bytes": store.compactedBytes }, "aborted a backup or snapshot that delayed a compaction");
    copy.close(new CopyAbortedError(reason));
  }
}

/**
 * Keeps a slow backup from stopping writes. While a backup or another long read is open, a
 * compaction can remove no row.
 *
 * Invariant: compacted rows that wait for a reader do not count toward the quota. They still take
 * disk space and memory, so the open copies are aborted when either runs short.
 */
import type { Parts } from "../member/parts.ts";
import { CopyAbortedError } from "../snapshots/errors.ts";
import type { State } from "../state/state.ts";

type HeldParts = Parts<"shutdown" | "installer">;

/** Ordinary reads end sooner, and are not worth a walk of the index. */
const HELD_MS_MIN = 250;
/** The WAL's next two segments, and as much for the writes until the next check. */
const FREE_BYTES_MIN = 256 << 20;
const DISK_CHECK_MS = 250;

export class HeldHistory {
  readonly #member: HeldParts;
  readonly #onMeasured: () => void;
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

  check(hasMemory: boolean): void {
    const { state, deps, installer } = this.#member;
    const { store } = state;
    const nowMs = deps.clock.monotonicMs();
    this.#heldSinceMs = store.isRemovalHeldUp ? (this.#heldSinceMs ?? nowMs) : undefined;
    const isHeld = nowMs - (this.#heldSinceMs ?? nowMs) >= HELD_MS_MIN;
    if (isHeld && !hasMemory) this.#abortCopies(state, "memory");
    if (this.#isWorking || installer.running) return;
    // After a hold, a large backlog may precede the removal of a new compaction's rows.
    if (store.isShrinking && (isHeld || store.compactedBytes > 0)) this.#run(state, this.#measure(state));
    else if (isHeld && nowMs - this.#diskCheckedMs >= DISK_CHECK_MS) this.#run(state, this.#checkDisk(state));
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
    const freeBytes = config.inMemory ? undefined : await deps.disk.freeBytes?.(config.dataDirectory).catch(() => undefined);
    if (freeBytes !== undefined && freeBytes < Math.min(FREE_BYTES_MIN, state.store.compactedBytes)) this.#abortCopies(state, "disk space");
  }

  #abortCopies({ copies, store }: State, lacking: "disk space" | "memory"): void {
    for (const copy of copies) {
      if (!copy.holdsUp) continue;
      this.#member.deps.logger.warn(
        { lacking, "held-bytes": store.compactedBytes },
        "aborted a backup or snapshot that delayed a compaction",
      );
      copy.close(new CopyAbortedError(lacking));
    }
  }
}

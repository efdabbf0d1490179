/**
 * Keeps a member within its space quota and its memory (docs/operations/maintenance.md).
 *
 * Invariant: sizes and memory, which differ between members, never decide the outcome of a log
 * entry. They only delay or reject a request before it is proposed, and cause alarm and compaction
 * requests, which every member applies alike (test/failure-catalogue.md: BV6).
 *
 * Invariant: deleting and compacting always let writes resume. A compaction keeps the deletions of
 * its own revision, and an idle store has no later one. So those deletions count as free.
 *
 * The quota alarm is a last resort. While a compaction is freeing space, or autopilot may start
 * one, a write that does not fit waits instead.
 */

import type { CompactionDelay } from "../../api/diagnostics.contract.ts";
import { abortError, rpcError } from "../../api/rpc-errors.ts";
import { addAbortListener, signalOf } from "../../base/async/abort-listeners.ts";
import type { EtcdError } from "../../base/errors.ts";
import type { MemoryReading } from "../../base/memory-gauge.ts";
import type { MvccStore } from "../../mvcc/index.ts";
import { CallDeadline } from "../calls/call-deadline.ts";
import type { CallContext } from "../calls/services.contract.ts";
import type { Parts } from "../member/parts.ts";
import { authCopyBytes, footprintOf } from "./footprint.ts";
import { HeldHistory } from "./held-history.ts";
import { MemoryMonitor } from "./memory-monitor.ts";
import { type MemoryPlan, NO_ACTION } from "./memory-policy.ts";
import { NoSpaceAlarm } from "./nospace-alarm.ts";
import { PrefixCompactor } from "./prefix-compactor.ts";
import { PrefixLimits } from "./prefix-limits.ts";
import { type Pressure, quotaBytes, type Usage, usageOf } from "./pressure.ts";
import { type CompactionTasks, PressureCompactor } from "./pressure-compactor.ts";
import { PressureWarnings } from "./warnings.ts";

type SpaceParts = Parts<"shutdown" | "installer" | "consensus" | "watches" | "publisher">;

const RECHECK_MS = 500;
const WAITING_MAX = 10_000;
/** An alarm is cleared below this share of the quota, so that it does not return immediately. */
const CLEAR_SHARE = 0.95;
/** A member that lags by more entries holds them in memory only until it has caught up. */
const CATCHING_UP_ENTRIES = 1000;

interface WaitingWrite {
  readonly costBytes: number;
  settle(error?: unknown): void;
}

/** For an add-on that limits writes before the store is full. */
export interface SpaceView {
  readonly quotaBytes: number;
  usedBytes(): number;
  memory(): Omit<Usage, "level"> | undefined;
  store(): MvccStore;
  /** Starts a compaction if that helps. False if none is running or will start. */
  mayBeFreed(costBytes: number): Promise<boolean>;
}

export class SpaceGuard {
  readonly alarm: NoSpaceAlarm;
  readonly view: SpaceView;
  readonly limits: PrefixLimits;
  readonly prefixCompactor: PrefixCompactor;
  readonly #member: SpaceParts;
  readonly #quotaBytes: number;
  readonly #memory: MemoryMonitor | undefined;
  readonly #warnings: PressureWarnings;
  readonly #held: HeldHistory;
  /** Undefined without autopilot. */
  readonly #compactor: PressureCompactor | undefined;
  readonly #waiting = new Set<WaitingWrite>();
  /** A write was applied above the quota, and autopilot has not yet dealt with that. */
  #isExceeded = false;
  #isRecheckDue = false;

  constructor(member: SpaceParts, tasks: CompactionTasks) {
    const { config, deps, observer } = member;
    const autopilot = config.autopilot === true;
    this.#member = member;
    this.#quotaBytes = quotaBytes(config.quotaBackendBytes);
    this.alarm = new NoSpaceAlarm(member);
    this.limits = new PrefixLimits(member);
    this.prefixCompactor = new PrefixCompactor(member, tasks.ages);
    this.#held = new HeldHistory(member, () => this.check());
    this.#memory =
      deps.memory &&
      new MemoryMonitor({
        clock: deps.clock,
        gauge: deps.memory,
        footprint: () => footprintOf(member),
        isLeader: () => member.consensus.driver.isLeader,
        onCollected: () => this.check(),
      });
    this.#warnings = new PressureWarnings({ logger: deps.logger, autopilot, onWarning: (code, text) => observer.onWarning?.(code, text) });
    this.#compactor = autopilot ? new PressureCompactor(member, tasks, this.#quotaBytes, this.#warnings) : undefined;
    this.view = {
      quotaBytes: this.#quotaBytes,
      usedBytes: () => member.state.sizeInUse,
      memory: () => this.#memory?.reading,
      store: () => member.state.store,
      mayBeFreed: (costBytes) => this.#compactForJobs(costBytes),
    };
  }

  get pressure(): Pressure {
    return { quota: this.#quota, memory: this.#memory?.usage() };
  }

  get compactionDelay(): CompactionDelay | undefined {
    return this.#held.delay;
  }

  /**
   * Admits a write that adds about `costBytes`. Returns undefined if it may be proposed now, or a
   * promise for when it may. @throws no-space, too-many-requests; the promise also times out
   */
  checkWrite(costBytes: number, context: CallContext): Promise<void> | undefined {
    const verdict = this.#judge(costBytes);
    if (verdict === "fits") return undefined;
    if (verdict === "rejected") throw rpcError("no-space");
    if (this.#waiting.size >= WAITING_MAX) throw rpcError("too-many-requests");
    return this.#wait(costBytes, context);
  }

  /** Admits a new user, role or permission, which the quota does not limit. @throws no-space */
  checkRecord(): void {
    const { usedBytes = 0, limitBytes = Number.POSITIVE_INFINITY } = this.#memory?.reading ?? {};
    if (this.#plan.writes === "reject" || usedBytes + authCopyBytes(this.#member) >= limitBytes) throw rpcError("no-space");
  }

  /** A write was applied although the quota is used up. */
  onExceeded(): void {
    if (this.#fits(0)) return;
    if (this.#compactor !== undefined) this.#isExceeded = true;
    else if (!this.#member.state.store.isShrinking) this.alarm.raise("quota", this.#quota);
  }

  /** Call this whenever the store has changed. It is cheap while there is no pressure. */
  check(): void {
    const { config, publisher, shutdown, state } = this.#member;
    if (shutdown.stopped !== undefined) return;
    this.limits.check();
    // The sizes during the replay of the log at a start are those of the past.
    if (!publisher.published) return;
    this.#memory?.update();
    const hasMemory = this.#plan.writes === "admit";
    state.store.caches.shrink(this.#plan.shrinksCaches && config.hasFixedCaches !== true);
    this.#held.check(hasMemory);
    // A burst that a compaction is about to absorb deserves no warning.
    const isLasting = !state.store.isShrinking && this.#compactor?.foundNothing !== false;
    this.#warnings.quota(state.sizeInUse, this.#quotaBytes, isLasting);
    this.#warnings.memory(this.#memory?.reading);
    if (this.#waiting.size > 0) this.#release();
    if (!hasMemory) this.#raiseForMemory();
    else if (this.alarm.isActive && state.sizeInUse < this.#quotaBytes * CLEAR_SHARE) this.alarm.clear(this.#quota);
    if (this.#compactor !== undefined) this.#compact(this.#compactor);
    if (
      !hasMemory ||
      this.alarm.isActive ||
      this.#waiting.size > 0 ||
      this.#held.isActive ||
      this.#compactor?.isPressed(this.#pressingMemory) === true
    )
      this.#recheckLater();
  }

  stop(error: EtcdError): void {
    for (const write of this.#waiting) write.settle(error);
  }

  get #plan(): MemoryPlan {
    return this.#memory?.plan ?? NO_ACTION;
  }

  /** The reading, if it calls for a compaction. */
  get #pressingMemory(): MemoryReading | undefined {
    return this.#plan.compacts ? this.#memory?.reading : undefined;
  }

  get #quota(): Usage {
    return usageOf(this.#member.state.sizeInUse, this.#quotaBytes);
  }

  #fits(costBytes: number): boolean {
    return this.#member.state.sizeInUse + costBytes < this.#quotaBytes;
  }

  /** Raises the alarm if the quota rejects the write. */
  #judge(costBytes: number): "fits" | "waits" | "rejected" {
    const { writes } = this.#plan;
    if (writes === "reject") return "rejected";
    if (this.#fits(costBytes)) return writes === "wait" ? "waits" : "fits";
    const mayBeFreed = this.#compactor !== undefined || this.#member.state.store.isShrinking;
    if (mayBeFreed && costBytes < this.#quotaBytes && !this.alarm.isActive) return "waits";
    this.alarm.raise("quota", this.#quota);
    return "rejected";
  }

  #wait(costBytes: number, context: CallContext): Promise<void> {
    const { deps, requestTimeoutMs } = this.#member;
    return new Promise((resolve, reject) => {
      const deadline = new CallDeadline(deps.clock, requestTimeoutMs, signalOf(context));
      const write: WaitingWrite = {
        costBytes,
        settle: (error) => {
          this.#waiting.delete(write);
          deadline.done();
          if (error === undefined) resolve();
          else reject(error);
        },
      };
      this.#waiting.add(write);
      if (deadline.aborted) write.settle(abortError(deadline));
      else addAbortListener(deadline, () => write.settle(abortError(deadline)));
      if (this.#waiting.size === 1) this.check();
    });
  }

  #release(): void {
    for (const write of this.#waiting) {
      const verdict = this.#judge(write.costBytes);
      if (verdict !== "waits") write.settle(verdict === "fits" ? undefined : rpcError("no-space"));
    }
  }

  /** A learner, or a member that is catching up, must not stop the writes of the whole cluster. */
  #raiseForMemory(): void {
    const { consensus, installer, memberId, state } = this.#member;
    const reading = this.#memory?.reading;
    if (this.#plan.writes !== "reject" || reading === undefined || state.confState.learners.includes(memberId)) return;
    if (!installer.running && consensus.driver.commit - state.appliedIndex <= CATCHING_UP_ENTRIES) this.alarm.raise("memory", reading);
  }

  #compact(compactor: PressureCompactor): void {
    if (this.#fits(0) || this.alarm.isActive) this.#isExceeded = false;
    let blockedBytes = this.#isExceeded ? 0 : undefined;
    for (const { costBytes } of this.#waiting) if (!this.#fits(costBytes)) blockedBytes = Math.max(blockedBytes ?? 0, costBytes);
    void compactor.consider(this.#pressingMemory, blockedBytes)?.then((outcome) => {
      if (outcome === "nothing" && blockedBytes !== undefined) this.#giveUp(blockedBytes);
      this.check();
    });
  }

  /** False if no compaction will make space. A large batch of jobs needs one before there is pressure. */
  async #compactForJobs(costBytes: number): Promise<boolean> {
    const [compactor, memory] = [this.#compactor, this.#pressingMemory];
    if (this.#member.state.store.isShrinking) return true;
    if (compactor === undefined || (compactor.foundNothing && compactor.isPressed(memory))) return false;
    return (await compactor.consider(memory, costBytes)) !== "nothing";
  }

  /** No compaction can make space for a write of `costBytes`. */
  #giveUp(costBytes: number): void {
    if (this.#fits(costBytes) || this.#member.shutdown.stopped !== undefined) return;
    this.#isExceeded = false;
    this.alarm.raise("quota", this.#quota);
    for (const write of this.#waiting) if (!this.#fits(write.costBytes)) write.settle(rpcError("no-space"));
  }

  #recheckLater(): void {
    if (this.#isRecheckDue) return;
    this.#isRecheckDue = true;
    this.#member.timers.after(RECHECK_MS, () => {
      this.#isRecheckDue = false;
      this.check();
    });
  }
}

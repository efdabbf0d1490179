/** Decides how much time `advance` may skip without the program or the members noticing. */

import { performance } from "node:perf_hooks";
import type { KeptLease } from "../base/clock.ts";
import type { LeaseId } from "../base/ids.ts";
import type { EtcdServer } from "../embed/start-etcd.ts";

/** For the reactions to a write, such as watch events. */
const AFTER_WRITE_MS = 200;
/** For elections and the members' request timeouts. */
const AFTER_FAULT_MS = 10_000;
/** A request that has not ended after this much real time probably waits for the test. */
const BUSY_REAL_MS_MAX = 2000;
/** How often to stop while a lease has expired but is not revoked yet. */
const EXPIRED_STEP_MS = 100;
/** A request to a member that is cut off waits for its timeout, which needs no short steps. */
const DEGRADED_STEP_MS = 1000;

type Member = EtcdServer["server"];

export class Activity {
  /** Returns the members that can reach a quorum. Undefined if none is known. */
  servers: (() => readonly EtcdServer[]) | undefined;
  /** Whether a running member is paused or cut off. */
  isDegraded = false;
  #running = 0;
  #hasFailed = false;
  #busySinceRealMs: number | undefined;
  #busyUntilMs = 0;
  #faultUntilMs = 0;
  #programUntilMs = 0;
  #progress = 0;
  /** No lease expires earlier, unless `progress` changes. */
  #expiryMs = 0;

  /** Changes whenever a member applies an entry. */
  get progress(): number {
    return this.#members.reduce((sum, { appliedIndex }) => sum + appliedIndex, 0);
  }

  /** Whether a write is under way that needs only real time, for the disk. */
  get isWriting(): boolean {
    const members = this.#members;
    return members.some((one) => one.isLeader) && members.some((one) => one.pendingProposals > 0 || one.commitIndex > one.appliedIndex);
  }

  track(request: Promise<unknown>): void {
    this.#running += 1;
    request.then(
      () => this.#onEnded(false),
      () => this.#onEnded(true),
    );
  }

  onFault(nowMs: number): void {
    this.#faultUntilMs = nowMs + AFTER_FAULT_MS;
  }

  isAfterFault(nowMs: number): boolean {
    return nowMs < this.#faultUntilMs;
  }

  onAdvance(nowMs: number): void {
    this.#busySinceRealMs = undefined;
    this.onProgramRuns(nowMs);
  }

  /** The real time that `advance` has waited for handlers does not count against the requests. */
  onWaited(realMs: number): void {
    if (this.#busySinceRealMs !== undefined) this.#busySinceRealMs += realMs;
  }

  onProgramRuns(atMs: number): void {
    this.#programUntilMs = atMs + AFTER_WRITE_MS;
  }

  /**
   * Whether the next keep-alives would succeed. A fault, a write or the program's own code may cut
   * a client off, so a real keep-alive must have succeeded since.
   */
  maySkip(lease: KeptLease): boolean {
    if (!lease.isHealthySince(Math.max(this.#faultUntilMs, this.#busyUntilMs, this.#programUntilMs))) return false;
    if (this.isWriting || this.progress !== this.#progress) return false;
    const lessor = this.#leader?.state.lessor;
    const id = lease.id as LeaseId;
    // A keep-alive for a lease with a checkpoint or a deadline does more than restart its countdown.
    return lessor?.row(id)?.remainingTtlSeconds === 0 && lessor.deadlineMs(id) === undefined;
  }

  /** Call it right after the clock has moved, before any timer sees that the lease is overdue. */
  fastForward(lease: KeptLease): void {
    const { state, serviceCore } = this.#leader as Member;
    const { lessor } = state;
    const id = lease.id as LeaseId;
    // The lessor never renews an overdue lease. An equal new one leaves the replicated state as is.
    const keys = [...lessor.attachedKeys(id)];
    const ttlSeconds = lessor.grantedTtl(id) as number;
    lessor.revoke(id);
    lessor.grant(id, ttlSeconds, serviceCore.leases.nowMs());
    for (const key of keys) lessor.attach(key, id);
    lease.fastForward();
  }

  /**
   * How much of the next `wantedMs` is idle, given that the `healthy` leases do not expire, and
   * that no timeout is shorter than `delayMsMin`.
   */
  idleMs(nowMs: number, wantedMs: number, healthy: readonly KeptLease[], delayMsMin: number): number {
    const { progress } = this;
    if (progress !== this.#progress) {
      this.#progress = progress;
      this.#busyUntilMs = nowMs + AFTER_WRITE_MS;
      this.#expiryMs = 0;
    }
    if (this.isAfterFault(nowMs)) return 0;
    if (this.#isBusy(nowMs)) {
      if (nowMs < this.#busyUntilMs) return 0;
      if (this.#hasFailed && this.servers !== undefined && this.#leader === undefined)
        return Math.min(wantedMs, Math.max(DEGRADED_STEP_MS, delayMsMin));
      return this.isDegraded ? Math.min(wantedMs, DEGRADED_STEP_MS) : 0;
    }
    if (this.#expiryMs < nowMs + wantedMs) this.#expiryMs = nowMs + this.#untilExpiryMs([]);
    if (this.#expiryMs >= nowMs + wantedMs) return wantedMs;
    return Math.min(wantedMs, Math.max(EXPIRED_STEP_MS, this.#untilExpiryMs(healthy)));
  }

  #untilExpiryMs(except: readonly KeptLease[]): number {
    const ids = new Set(except.map(({ id }) => id));
    return Math.min(...this.#members.map((member) => untilExpiryMs(member, ids)));
  }

  #isBusy(nowMs: number): boolean {
    if (this.#running > 0 || nowMs < this.#busyUntilMs) {
      this.#busySinceRealMs ??= performance.now();
      return performance.now() - this.#busySinceRealMs < BUSY_REAL_MS_MAX;
    }
    // The retries of an outage count as one piece of work, so that a long outage is skipped too.
    if (!this.#hasFailed) this.#busySinceRealMs = undefined;
    return false;
  }

  #onEnded(hasFailed: boolean): void {
    this.#running -= 1;
    this.#hasFailed = hasFailed;
  }

  get #leader(): Member | undefined {
    return this.#members.find(({ state }) => state.lessor.primary);
  }

  get #members(): Member[] {
    return (this.servers?.() ?? []).filter(({ status }) => status === "ready").map(({ server }) => server);
  }
}

function untilExpiryMs({ state: { lessor }, serviceCore }: Member, except: ReadonlySet<bigint>): number {
  let leastMs = Number.POSITIVE_INFINITY;
  if (!lessor.primary) return leastMs;
  const nowMs = serviceCore.leases.nowMs();
  for (const id of lessor.unorderedIds()) if (!except.has(id)) leastMs = Math.min(leastMs, lessor.remainingMs(id, nowMs) ?? leastMs);
  return leastMs;
}

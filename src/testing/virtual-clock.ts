/**
 * A clock that runs in real time and can also be advanced, so tests can trigger lease expiry and
 * elections.
 *
 * A long span must have the same result as many short ones, but a day has millions of short steps.
 * So `advance` skips idle time, up to the next timer of a client or the next lease expiry. The
 * members' heartbeats and polls do not limit a step. They fire late instead. Nor does a healthy
 * lease: after the step, it is fast-forwarded in its client and on the leader.
 *
 * A program that only polls or retries would still need a step for each attempt. So while its
 * timers keep firing without a write, the short ones are stretched: see `#delayMsMin`.
 *
 * A handler may wait for real I/O, so only real time passes while one runs: see `RunningHandlers`.
 */

import type { Clock, KeptLease, Timer } from "../base/clock.ts";
import { systemClock } from "../base/system/clock.ts";
import { nextTurn } from "../base/system/next-turn.ts";
import { InvalidUseError } from "../client/index.ts";
import type { EtcdServer } from "../embed/start-etcd.ts";
import { Activity } from "./activity.ts";
import { RunningHandlers } from "./running-handlers.ts";

const STEP_MS = 20;
/** Background timers get at least this many chances to fire in a long span. */
const STEPS_MIN = 500;
/** The same if the members are unknown, so that only their own polls find the expired leases. */
const BLIND_STEPS_MIN = 5000;
/** The limits of a stretched delay are shares of the time since the last write, and of the span. */
const STRETCH = { exactSteps: 5000, idleShare: 1 / 100, spanShare: 1 / 5000 };
/** Polls cost more than keep-alives, so between idle periods they run only this often. */
const IDLE_POLL_MS = 60_000;
/** One event-loop iteration for the work that the timers started, and one for the responses. */
const QUIET_ITERATIONS = 2;
// These limits let `advance` end although a program never stops working, or a disk hangs.
const MESSAGE_ROUNDS_MAX = 20;
const FINAL_WRITES_MAX = 50;
const WRITE_REAL_MS_MAX = 1000;

interface Alarm {
  readonly dueMs: number;
  readonly delayMs: number;
  readonly fn: () => void;
  readonly isBackground: boolean;
  readonly lease: KeptLease | undefined;
  real: Timer | undefined;
}

/** Messages travel by timers without a delay. */
function isStretchable({ delayMs, isBackground, lease }: Alarm): boolean {
  return !isBackground && lease === undefined && delayMs > 0;
}

interface Step {
  readonly ms: number;
  readonly polls: boolean;
  readonly runsProgram: boolean;
  /** The leases whose timers the step ignores. */
  readonly skipped: readonly KeptLease[];
}

/**
 * Real time plus an offset. Pass it to a member (`startEtcd({ clock })`) and its client. After
 * `await clock.advance(10_000)`, ten more seconds have passed for both.
 */
export class VirtualClock implements Clock {
  /** @internal */
  readonly activity = new Activity();
  /** @internal */
  readonly background: Clock = {
    monotonicMs: () => this.monotonicMs(),
    wallMs: () => this.wallMs(),
    fakedMs: () => this.fakedMs(),
    timer: (ms, fn) => this.#timer(ms, fn, ms > 0),
  };
  readonly #real: Clock = systemClock();
  readonly #handlers = new RunningHandlers();
  readonly #alarms = new Set<Alarm>();
  #servers: readonly EtcdServer[] = [];
  #aheadMs = 0;
  /** While this is set, `advance` fires the alarms, and they need no real timers. */
  #isAdvancing = false;
  #polledMs = 0;
  /** A shorter timer of the program takes this long. A write or a fault resets it. */
  #delayMsMin = 0;
  /** The members' progress when a write last failed to complete in time. */
  #stuckAt: number | undefined;
  #advancing: Promise<void> = Promise.resolve();

  monotonicMs(): number {
    return this.#real.monotonicMs() + this.#aheadMs;
  }

  wallMs(): number {
    return this.#real.wallMs() + this.#aheadMs;
  }

  /** @internal */
  fakedMs(): number {
    return this.#real.fakedMs?.() ?? 0;
  }

  /** @internal */
  skippedMs(): number {
    return this.#aheadMs;
  }

  /** @internal */
  track(work: Promise<unknown>, name = ""): void {
    this.#handlers.track(work, name);
  }

  /** @internal */
  trackRequest(request: Promise<unknown>): void {
    this.activity.track(request);
  }

  /** @internal */
  onServer(server: EtcdServer): void {
    this.#servers = [...this.#servers.filter(({ status }) => status !== "closed"), server];
    this.activity.servers ??= () => this.#servers;
  }

  /** @internal */
  forLease(lease: KeptLease): Clock {
    return { ...this.background, timer: (ms, fn) => this.#timer(ms, fn, false, lease) };
  }

  timer(ms: number, fn: () => void): Timer {
    return this.#timer(ms, fn, false);
  }

  #timer(ms: number, fn: () => void, isBackground: boolean, lease?: KeptLease): Timer {
    const delayMs = Math.max(0, ms || 0);
    const alarm: Alarm = { dueMs: this.monotonicMs() + delayMs, delayMs, fn, isBackground, lease, real: undefined };
    this.#alarms.add(alarm);
    if (!this.#isAdvancing) this.#arm(alarm);
    return {
      cancel: () => {
        alarm.real?.cancel();
        this.#alarms.delete(alarm);
      },
    };
  }

  /**
   * Advances time in steps of 20 ms, and skips idle time. The event loop runs between steps, so
   * sessions stay alive and jobs run. It waits up to two real seconds for a running handler.
   * Resolves when all due timers have fired. Work that they started may still be running.
   * @throws InvalidUseError if `ms` is infinite
   */
  advance(ms: number): Promise<void> {
    if (ms === Number.POSITIVE_INFINITY) return Promise.reject(new InvalidUseError("advance needs a finite number of milliseconds"));
    this.#advancing = this.#advancing.then(() => this.#advance(ms));
    return this.#advancing;
  }

  async #advance(ms: number): Promise<void> {
    this.#isAdvancing = true;
    this.activity.onAdvance(this.monotonicMs());
    this.#handlers.onAdvance(ms);
    const longestMs = ms / (this.activity.servers === undefined ? BLIND_STEPS_MIN : STEPS_MIN);
    let idle = { ms: 0, programSteps: 0 };
    try {
      for (let leftMs = ms; leftMs > 0;) {
        // The first step is short, for work that the test has started without awaiting it.
        const step = this.#nextStep(leftMs === ms ? STEP_MS : longestMs);
        this.#aheadMs += Math.min(step.ms, leftMs);
        leftMs -= step.ms;
        for (const lease of step.skipped) this.activity.fastForward(lease);
        const { progress } = this.activity;
        await this.#settle(step.polls);
        leftMs -= await this.#waitForHandlers(leftMs);
        const hasWritten = this.activity.progress !== progress;
        if (hasWritten || leftMs <= 0 || this.activity.isAfterFault(this.monotonicMs())) idle = { ms: 0, programSteps: 0 };
        else idle = { ms: idle.ms + step.ms, programSteps: idle.programSteps + Number(step.runsProgram) };
        this.#delayMsMin = idle.programSteps < STRETCH.exactSteps ? 0 : Math.min(idle.ms * STRETCH.idleShare, ms * STRETCH.spanShare);
      }
      for (let writes = 0; ms > 0 && writes < FINAL_WRITES_MAX; writes++) if (!(await this.#settle(true))) break;
    } finally {
      this.#isAdvancing = false;
      for (const alarm of this.#alarms) this.#arm(alarm);
    }
  }

  /** Returns the real time that it has waited, which counts as part of the span. */
  async #waitForHandlers(mostMs: number): Promise<number> {
    let waitedMs = 0;
    while (this.#handlers.areAwaited && waitedMs < mostMs) {
      const startMs = this.#real.monotonicMs();
      await this.#settle(true);
      const ms = this.#real.monotonicMs() - startMs;
      this.#handlers.onWaited(ms);
      this.activity.onWaited(ms);
      this.activity.onProgramRuns(this.monotonicMs());
      waitedMs += ms;
    }
    return waitedMs;
  }

  #nextStep(longestMs: number): Step {
    const { activity } = this;
    const nowMs = this.monotonicMs();
    const healthy = new Map<KeptLease, number>();
    let timerMs = Number.POSITIVE_INFINITY;
    let programMs = Number.POSITIVE_INFINITY;
    for (const alarm of this.#alarms) {
      const { isBackground, lease } = alarm;
      if (isBackground) continue;
      const ms = this.#stretchedDueMs(alarm) - nowMs;
      if (lease === undefined) programMs = Math.min(programMs, ms);
      if (lease !== undefined && activity.maySkip(lease)) healthy.set(lease, Math.min(ms, healthy.get(lease) ?? ms));
      else timerMs = Math.min(timerMs, ms);
    }
    const idleMs = activity.idleMs(nowMs, Math.min(timerMs, longestMs), [...healthy.keys()], this.#delayMsMin);
    const ms = Math.max(STEP_MS, idleMs);
    const runsProgram = programMs <= ms;
    if (runsProgram) activity.onProgramRuns(nowMs + ms);
    const polls = idleMs !== timerMs || nowMs + idleMs - this.#polledMs >= Math.min(longestMs, IDLE_POLL_MS);
    if (polls) this.#polledMs = nowMs + idleMs;
    return { ms, polls, runsProgram, skipped: [...healthy].filter(([, dueInMs]) => dueInMs < idleMs).map(([lease]) => lease) };
  }

  #stretchedDueMs(alarm: Alarm): number {
    return alarm.dueMs + (isStretchable(alarm) ? Math.max(0, this.#delayMsMin - alarm.delayMs) : 0);
  }

  /**
   * Fires the due timers, delivers messages, and lets one write complete. Returns whether an entry
   * was applied.
   */
  async #settle(polls: boolean): Promise<boolean> {
    const { activity } = this;
    const before = activity.progress;
    const endMs = this.#real.monotonicMs() + WRITE_REAL_MS_MAX;
    this.#fireDue(polls);
    for (let quiet = 0, rounds = 0; quiet < QUIET_ITERATIONS && rounds < MESSAGE_ROUNDS_MAX; rounds++) {
      await nextTurn();
      quiet = this.#fireDue(polls) ? 0 : quiet + 1;
    }
    while (activity.isWriting && activity.progress === before && this.#stuckAt !== before) {
      await nextTurn();
      this.#fireDue(true);
      if (this.#real.monotonicMs() > endMs) this.#stuckAt = before;
    }
    return activity.progress !== before;
  }

  /** Returns whether any timer was due. */
  #fireDue(polls: boolean): boolean {
    const nowMs = this.monotonicMs();
    let due: Alarm[] = [];
    for (const alarm of this.#alarms) if (alarm.dueMs <= nowMs && (polls || !alarm.isBackground)) due.push(alarm);
    // The program's timers fire or wait together, which keeps their order.
    if (!due.some((alarm) => isStretchable(alarm) && this.#stretchedDueMs(alarm) <= nowMs))
      due = due.filter((alarm) => !isStretchable(alarm));
    // A timer callback may cancel another due timer.
    for (const alarm of due.sort((a, b) => a.dueMs - b.dueMs)) if (this.#alarms.has(alarm)) this.#fire(alarm);
    return due.length > 0;
  }

  #arm(alarm: Alarm): void {
    alarm.real?.cancel();
    alarm.real = this.#real.timer(Math.max(0, alarm.dueMs - this.monotonicMs()), () => {
      // Real timers can fire slightly early, and long delays are capped.
      if (alarm.dueMs - this.monotonicMs() >= 1) this.#arm(alarm);
      else this.#fire(alarm);
    });
  }

  #fire(alarm: Alarm): void {
    alarm.real?.cancel();
    this.#alarms.delete(alarm);
    alarm.fn();
  }
}

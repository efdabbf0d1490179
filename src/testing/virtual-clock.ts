/**
 * A clock that runs in real time and can also be advanced, so tests can trigger lease expiry and
 * elections.
 */

import type { Clock, Timer } from "../base/clock.ts";
import { systemClock } from "../base/system/clock.ts";
import { nextTurn } from "../base/system/next-turn.ts";

const STEP_MS = 20;
const STEPS_MAX = 5000;

interface Alarm {
  readonly dueMs: number;
  readonly fn: () => void;
  real: Timer | undefined;
}

/**
 * Real time plus an offset. Pass it to a member (`startEtcd({ clock })`) and its client. After
 * `await clock.advance(10_000)`, ten more seconds have passed for both.
 */
export class VirtualClock implements Clock {
  readonly #real: Clock = systemClock();
  readonly #alarms = new Set<Alarm>();
  #aheadMs = 0;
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

  timer(ms: number, fn: () => void): Timer {
    const alarm: Alarm = { dueMs: this.monotonicMs() + Math.max(0, ms), fn, real: undefined };
    this.#alarms.add(alarm);
    this.#arm(alarm);
    return {
      cancel: () => {
        alarm.real?.cancel();
        this.#alarms.delete(alarm);
      },
    };
  }

  /**
   * Advances time in steps of 20 ms, or of 1/5000 of `ms` if that is larger. The event loop runs
   * between steps, so heartbeats arrive in time and the leader keeps its role. Resolves when all
   * due timers have fired. Work that they started may still be running.
   */
  advance(ms: number): Promise<void> {
    this.#advancing = this.#advancing.then(() => this.#advance(ms));
    return this.#advancing;
  }

  async #advance(ms: number): Promise<void> {
    const stepMs = Math.max(STEP_MS, ms / STEPS_MAX);
    for (let leftMs = ms; leftMs > 0; leftMs -= stepMs) {
      this.#aheadMs += Math.min(stepMs, leftMs);
      this.#fireDue();
      // One event-loop iteration for the work that the timers started, and one for the responses.
      await nextTurn();
      await nextTurn();
    }
  }

  #fireDue(): void {
    const nowMs = this.monotonicMs();
    const due = [...this.#alarms].filter((alarm) => alarm.dueMs <= nowMs).sort((a, b) => a.dueMs - b.dueMs);
    // A timer callback may cancel another due timer.
    for (const alarm of due) if (this.#alarms.has(alarm)) this.#fire(alarm);
  }

  #arm(alarm: Alarm): void {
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

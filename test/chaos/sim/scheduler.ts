/**
 * Simulated time: a heap of events, each at an instant and usually belonging to a process. One is
 * taken at a time, and before the next one everything that it set off has happened (microtasks.ts).
 *
 * A process that stands still (paused, stalled) keeps its events: they wait, and when it goes on
 * they come in the order of a real event loop, timers and input before what was deferred. Events of
 * a dead process are dropped.
 */

import TinyQueue from "tinyqueue";
import { compareEvents } from "../../../src/testing/simulation/event-order.ts";
import { drainMicrotasks } from "./microtasks.ts";
import type { TraceHash } from "./trace.ts";

/** Where in a turn of the event loop the event belongs. */
export const Phase = { timer: 0, input: 1, deferred: 2 } as const;
export type Phase = (typeof Phase)[keyof typeof Phase];

/** What events can belong to. */
export interface Process {
  readonly index: number;
  dead: boolean;
  /** Simulated ms until which its events wait. */
  blockedUntil: number;
  /** Waiting events, in the order in which they came. */
  parked: SimEvent[];
  /** After a stop in the middle of waiting for input that comes before timers. */
  inputFirst: boolean;
}

export class SimEvent {
  at: number;
  sequence: number;
  readonly owner: Process | undefined;
  readonly phase: Phase;
  run: (() => void) | undefined;

  constructor(at: number, sequence: number, owner: Process | undefined, phase: Phase, run: () => void) {
    this.at = at;
    this.sequence = sequence;
    this.owner = owner;
    this.phase = phase;
    this.run = run;
  }

  cancel(): void {
    this.run = undefined;
  }
}

/**
 * Most of what lies further ahead is a timeout, and cancelled before its time: it is not put in
 * order before that.
 */
const FAR_MS = 200;

export class Scheduler {
  /** Simulated ms since the start. */
  now = 0;
  executed = 0;
  /** Whose event runs. */
  current: Process | undefined;
  /** All up to `#horizon`. */
  readonly #near = new TinyQueue<SimEvent>([], compareEvents);
  #horizon = FAR_MS;
  /** All behind it, in no order. */
  #far: SimEvent[] = [];
  /** Those that were put off to this very instant, in order; most are. */
  #soon: SimEvent[] = [];
  #soonAt = 0;
  readonly #hash: TraceHash;
  #sequence = 0;

  constructor(hash: TraceHash) {
    this.#hash = hash;
  }

  get pending(): number {
    return this.#near.length + this.#far.length + this.#soon.length - this.#soonAt;
  }

  /** Calls `run` after `delayMs` of simulated time, for the world or for a process. */
  after(delayMs: number, run: () => void, owner?: Process, phase: Phase = Phase.input): SimEvent {
    const event = new SimEvent(this.now + delayMs, this.#sequence++, owner, phase, run);
    if (delayMs === 0) this.#soon.push(event);
    else if (event.at > this.#horizon) this.#far.push(event);
    else this.#near.push(event);
    return event;
  }

  /** The process stands still for that long. Several stops overlap. */
  block(process: Process, forMs: number, inputFirst: boolean): void {
    const until = this.now + forMs;
    if (until <= process.blockedUntil) return;
    process.blockedUntil = until;
    process.inputFirst = inputFirst;
    this.after(forMs, () => this.unblock(process));
  }

  /** Ends a stop if its time has come, or at once. */
  unblock(process: Process, atOnce = false): void {
    if (atOnce) process.blockedUntil = this.now;
    if (process.blockedUntil > this.now) return;
    const { parked } = process;
    process.parked = [];
    const rank = (event: SimEvent): number =>
      event.phase === Phase.deferred ? 2 : (event.phase === Phase.input) === process.inputFirst ? 0 : 1;
    parked.sort((a, b) => rank(a) - rank(b) || a.sequence - b.sequence);
    for (const event of parked) {
      event.at = this.now;
      event.sequence = this.#sequence++;
      this.#soon.push(event);
    }
  }

  /**
   * Executes the next event, and what its process put off to the end of that turn. False when there
   * is none before `until`.
   */
  step(until: number): boolean {
    for (;;) {
      const event = this.#next(until);
      if (event === undefined) return false;
      const { run, owner } = event;
      if (run === undefined) continue;
      if (owner !== undefined) {
        if (owner.dead) continue;
        if (owner.blockedUntil > event.at) {
          owner.parked.push(event);
          continue;
        }
      }
      this.now = event.at;
      this.current = owner;
      this.#execute(event, run);
      // Who it was brought to, if it belonged to nobody (World.deliver).
      const { current } = this;
      if (current !== undefined && this.#soon.length > 0) this.#endTurn(current);
      return true;
    }
  }

  /**
   * What a process put off to the end of its turn, if nothing else comes before it: one step with
   * what set it off.
   */
  #endTurn(owner: Process): void {
    for (;;) {
      const event = this.#soon[this.#soonAt];
      if (event === undefined || event.phase !== Phase.deferred || event.owner !== owner) return;
      const first = this.#near.peek();
      if (owner.dead || owner.blockedUntil > event.at || (first !== undefined && compareEvents(first, event) < 0)) return;
      this.#takeSoon();
      if (event.run !== undefined) this.#execute(event, event.run);
    }
  }

  /** With everything that it sets off at once. */
  #execute(event: SimEvent, run: () => void): void {
    const { at, owner, phase } = event;
    this.executed += 1;
    this.#hash.event(at, owner === undefined ? -1 : owner.index, phase);
    event.run = undefined;
    run();
    drainMicrotasks();
  }

  #takeSoon(): void {
    this.#soonAt += 1;
    if (this.#soonAt < this.#soon.length) return;
    // One or two. Setting the length is a call into the runtime.
    while (this.#soonAt > 0) {
      this.#soon.pop();
      this.#soonAt -= 1;
    }
  }

  /** Takes the first event out, unless it is later than `until`. */
  #next(until: number): SimEvent | undefined {
    if (this.#near.length === 0 && this.#soon.length === 0) this.#lookAhead();
    const first = this.#near.peek();
    const soon = this.#soon[this.#soonAt];
    if (soon !== undefined && (first === undefined || compareEvents(soon, first) < 0)) {
      this.#takeSoon();
      return soon;
    }
    if (first === undefined || first.at > until) return undefined;
    this.#near.pop();
    return first;
  }

  /** Nothing is left up to the horizon: moves it behind the next event. */
  #lookAhead(): void {
    // What a dead process waited for would keep all of it in memory.
    const waiting = this.#far.filter((event) => event.run !== undefined && event.owner?.dead !== true);
    this.#far = [];
    if (waiting.length === 0) return;
    this.#horizon = waiting.reduce((first, event) => Math.min(first, event.at), Number.POSITIVE_INFINITY) + FAR_MS;
    for (const event of waiting) {
      if (event.at > this.#horizon) this.#far.push(event);
      else this.#near.push(event);
    }
  }
}

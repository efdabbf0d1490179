/**
 * Replaces the runtime's time and randomness globals during a simulation, so that code using them
 * is simulated too.
 */
import * as nodeCrypto from "node:crypto";
import * as nodeTimers from "node:timers";
import * as nodePromises from "node:timers/promises";
import { promisify } from "node:util";
import type { Clock, Timer } from "../../base/clock.ts";
import type { Random } from "../../base/random.ts";
import { realTimers } from "../../base/system/timers.ts";
import { replaceExports, replaceIn } from "./replace.ts";
import { simulatedPromises } from "./sim-promises.ts";

/** Waits one real event-loop iteration, so that all pending microtasks run. */
export function realTurn(): Promise<void> {
  return new Promise((resolve) => {
    realTimers.setImmediate(resolve);
  });
}

/** What `setTimeout` gives in Node, as far as programs use it. */
class SimTimeout {
  readonly #clock: Clock;
  readonly #ms: number;
  readonly #fn: () => void;
  readonly #repeated: boolean;
  #timer: Timer | undefined;

  constructor(clock: Clock, ms: number, fn: () => void, repeated: boolean) {
    this.#clock = clock;
    this.#ms = ms;
    this.#fn = fn;
    this.#repeated = repeated;
    this.refresh();
  }

  refresh(): this {
    this.#timer?.cancel();
    this.#timer = this.#clock.timer(this.#ms, () => {
      this.#timer = undefined;
      if (this.#repeated) this.refresh();
      this.#fn();
    });
    return this;
  }

  ref(): this {
    return this;
  }

  unref(): this {
    return this;
  }

  hasRef(): boolean {
    return true;
  }

  close(): this {
    this.#timer?.cancel();
    this.#timer = undefined;
    return this;
  }

  [Symbol.dispose](): void {
    this.close();
  }
}

/** Installs the simulated time and randomness. Returns a function that restores the real ones. */
export function takeGlobals(clock: Clock, random: Random): () => void {
  let isOver = false;
  /** A module that is loaded during the run may keep these functions for good. */
  const untilOver = <Functions extends object>(simulated: Functions, owner: object): Functions => {
    const entries = Object.entries(simulated).map(([name, fn]) => {
      const real = Reflect.get(owner, name);
      return [name, (...args: unknown[]): unknown => (isOver ? real : fn)(...args)];
    });
    return Object.fromEntries(entries);
  };
  const { scheduler, ...promises } = simulatedPromises(clock);
  const timers = untilOver(simulatedTimers(clock), globalThis);
  const waits = untilOver(promises, nodePromises);
  Object.assign(timers.setTimeout, { [promisify.custom]: waits.setTimeout });
  Object.assign(timers.setImmediate, { [promisify.custom]: waits.setImmediate });
  const fraction = (): number => (random.below(0x4000000) * 0x8000000 + random.below(0x8000000)) / 2 ** 53;
  const randomUUID = (): string => "xxxxxxxx-xxxx-4xxx-8xxx-xxxxxxxxxxxx".replace(/x/g, () => random.below(16).toString(16));
  const nanoseconds = (): bigint => BigInt(Math.round(clock.monotonicMs() * 1e6));
  const undo = [
    replaceIn(Date, { now: () => clock.wallMs() }),
    replaceIn(globalThis, { ...timers, Date: simulatedDate(clock) }),
    replaceIn(performance, { now: () => clock.monotonicMs() }),
    replaceIn(process, { hrtime: hrtimeOf(nanoseconds) }),
    replaceIn(AbortSignal, { timeout: (ms: number) => timeoutSignal(clock, ms) }),
    replaceIn(Math, { random: fraction }),
    replaceIn(crypto, { randomUUID, getRandomValues: seededValues(random) }),
    replaceIn(nodePromises.scheduler, scheduler),
    replaceExports([
      { name: "node:timers", imported: nodeTimers, values: timers },
      { name: "node:timers/promises", imported: nodePromises, values: waits },
      { name: "node:crypto", imported: nodeCrypto, values: { randomUUID } },
    ]),
  ];
  return () => {
    isOver = true;
    for (const restore of undo.reverse()) restore();
  };
}

/** Replaces `crypto.getRandomValues`. */
export function seededValues(random: Random): <View extends ArrayBufferView>(view: View) => View {
  return (view) => {
    const bytes = new Uint8Array(view.buffer, view.byteOffset, view.byteLength);
    bytes.set(bytes.map(() => random.below(256)));
    return view;
  };
}

function simulatedTimers(clock: Clock) {
  const start = (fn: (...args: unknown[]) => void, ms: unknown, args: unknown[], repeated: boolean): SimTimeout =>
    new SimTimeout(clock, Math.max(1, Number(ms) || 0), () => fn(...args), repeated);
  const stop =
    (inner: (handle: never) => void) =>
    (handle: unknown): void => {
      if (handle instanceof SimTimeout) handle.close();
      else inner(handle as never);
    };
  return {
    setTimeout: (fn: () => void, ms?: unknown, ...args: unknown[]) => start(fn, ms, args, false),
    setInterval: (fn: () => void, ms?: unknown, ...args: unknown[]) => start(fn, ms, args, true),
    setImmediate: (fn: (...args: unknown[]) => void, ...args: unknown[]) => new SimTimeout(clock, 0, () => fn(...args), false),
    clearTimeout: stop(clearTimeout),
    clearInterval: stop(clearInterval),
    clearImmediate: stop(clearImmediate),
  };
}

/** `new Date()` and `Date()` do not call `Date.now`. Dates stay instances of the real class. */
function simulatedDate(clock: Clock): DateConstructor {
  return new Proxy(Date, {
    construct: (Real, args, target) => Reflect.construct(Real, args.length === 0 ? [clock.wallMs()] : args, target),
    apply: (Real) => new Real(clock.wallMs()).toString(),
  });
}

function hrtimeOf(nanoseconds: () => bigint): NodeJS.HRTime {
  const hrtime = ([seconds, rest]: [number, number] = [0, 0]): [number, number] => {
    const passed = nanoseconds() - BigInt(seconds) * 1_000_000_000n - BigInt(rest);
    return [Number(passed / 1_000_000_000n), Number(passed % 1_000_000_000n)];
  };
  return Object.assign(hrtime, { bigint: nanoseconds });
}

function timeoutSignal(clock: Clock, ms: number): AbortSignal {
  const controller = new AbortController();
  clock.timer(ms, () => controller.abort(new DOMException("The operation was aborted due to timeout", "TimeoutError")));
  return controller.signal;
}

/** `node:timers/promises` on a simulated clock. */
import { pause } from "../../base/async/waiting.ts";
import type { Clock } from "../../base/clock.ts";

interface Options {
  readonly signal?: AbortSignal | undefined;
}

export interface TimerPromises {
  setTimeout(ms?: number, value?: unknown, options?: Options): Promise<unknown>;
  setImmediate(value?: unknown, options?: Options): Promise<unknown>;
  setInterval(ms?: number, value?: unknown, options?: Options): AsyncGenerator<unknown>;
  readonly scheduler: { wait(ms: number, options?: Options): Promise<void>; yield(): Promise<void> };
}

export function simulatedPromises(clock: Clock): TimerPromises {
  const wait = (ms: number, options?: Options): Promise<void> => pause(clock, ms, options?.signal, abortError);
  const delayOf = (ms: unknown): number => Math.max(1, Number(ms) || 0);
  return {
    setTimeout: (ms, value, options) => wait(delayOf(ms), options).then(() => value),
    setImmediate: (value, options) => wait(0, options).then(() => value),
    // As in Node, a slow consumer gets the ticks that it has missed.
    async *setInterval(ms, value, options) {
      for (let dueMs = clock.monotonicMs() + delayOf(ms); ; dueMs += delayOf(ms)) {
        await wait(Math.max(0, dueMs - clock.monotonicMs()), options);
        yield value;
      }
    },
    scheduler: { wait: (ms, options) => wait(delayOf(ms), options), yield: () => wait(0) },
  };
}

function abortError(signal: AbortSignal): Error {
  return Object.assign(new Error("The operation was aborted", { cause: signal.reason }), { name: "AbortError", code: "ABORT_ERR" });
}

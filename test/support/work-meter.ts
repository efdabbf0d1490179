/**
 * How much a member does before it gives way, as an amount that is the same on every machine: how
 * often the most frequent piece of its code runs between two timers or calls of `setImmediate`,
 * which cut all long work into slices. V8 counts that. Time is not asked: at each look at the clock a slice is
 * over.
 */
import { Session } from "node:inspector";
import { realTimers } from "../../src/base/system/timers.ts";
import type { EtcdConfig } from "../../src/index.ts";

interface Range {
  readonly startOffset: number;
  readonly count: number;
}

interface Coverage {
  readonly result: readonly {
    readonly url: string;
    readonly functions: readonly { readonly functionName: string; readonly ranges: readonly Range[] }[];
  }[];
}

export interface Work {
  readonly count: number;
  /** File and function. */
  readonly where: string;
}

/** More than a slice is long. */
const LOOK_MS = 5;

const NONE: Work = { count: 0, where: "" };

export class WorkMeter {
  readonly #session = new Session();
  #looks = 0;
  #most = NONE;
  #measuring = false;

  constructor() {
    this.#session.connect();
  }

  /** For the member that is to be measured. */
  readonly clock: NonNullable<EtcdConfig["clock"]> = {
    monotonicMs: () => {
      if (this.#measuring) this.#looks += 1;
      return performance.now() + this.#looks * LOOK_MS;
    },
    wallMs: () => Date.now(),
    timer: (ms, fn) => {
      const timer = setTimeout(() => {
        this.#take();
        fn();
      }, ms);
      return { cancel: () => clearTimeout(timer) };
    },
  };

  /** The most that was done at a time until `work` was over. */
  async during(work: () => Promise<unknown>): Promise<Work> {
    this.#ask("Profiler.enable");
    this.#ask("Profiler.startPreciseCoverage", { callCount: true, detailed: true });
    this.#most = NONE;
    this.#measuring = true;
    const { setImmediate } = realTimers;
    const counting = (fn: () => void): NodeJS.Immediate =>
      setImmediate(() => {
        this.#take();
        fn();
      });
    realTimers.setImmediate = counting as typeof setImmediate;
    try {
      await work();
      this.#take();
      return this.#most;
    } finally {
      realTimers.setImmediate = setImmediate;
      this.#measuring = false;
      this.#ask("Profiler.stopPreciseCoverage");
      this.#ask("Profiler.disable");
    }
  }

  close(): void {
    this.#session.disconnect();
  }

  #take(): void {
    if (!this.#measuring) return;
    const { result } = this.#ask("Profiler.takePreciseCoverage") as Coverage;
    for (const { url, functions } of result) {
      const file = url.split("/src/")[1];
      if (file === undefined || url.includes("node_modules")) continue;
      for (const { functionName, ranges } of functions) {
        for (const { count } of ranges) if (count > this.#most.count) this.#most = { count, where: `${file} ${functionName}` };
      }
    }
  }

  /** The inspector of one's own thread answers at once. */
  #ask(method: string, parameters: object = {}): unknown {
    let answer: unknown;
    this.#session.post(method, parameters, (error: Error | null, result?: object) => {
      if (error !== null) throw error;
      answer = result;
    });
    return answer;
  }
}

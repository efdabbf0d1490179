/** How many calls may work at a time, altogether and for one caller. The others wait in order, and too many are refused. */
import { abortError } from "../../api/rpc-errors.ts";
import { addAbortListener, type Ending, removeAbortListener } from "../../base/abort-listeners.ts";
import { EtcdError, GrpcCode } from "../../base/errors.ts";

export interface GateLimits {
  readonly running: number;
  readonly perCaller: number;
  readonly waiting: number;
}

interface Waiter {
  readonly caller: string;
  readonly enter: () => void;
}

export class Gate {
  readonly #limits: GateLimits;
  readonly #running = new Map<string, number>();
  #runningCount = 0;
  readonly #waiting: Waiter[] = [];

  constructor(limits: GateLimits) {
    this.#limits = limits;
  }

  /** Runs `work` when it is its turn. @throws console-busy; the signal's reason when it is aborted before */
  async pass<Result>(caller: string, signal: Ending | undefined, work: () => Promise<Result>): Promise<Result> {
    if (this.#mayRun(caller)) this.#begin(caller);
    else await this.#wait(caller, signal);
    try {
      return await work();
    } finally {
      this.#end(caller);
    }
  }

  #mayRun(caller: string): boolean {
    return this.#runningCount < this.#limits.running && (this.#running.get(caller) ?? 0) < this.#limits.perCaller;
  }

  #begin(caller: string): void {
    this.#runningCount += 1;
    this.#running.set(caller, (this.#running.get(caller) ?? 0) + 1);
  }

  #wait(caller: string, signal: Ending | undefined): Promise<void> {
    if (signal?.aborted === true) throw abortError(signal);
    if (this.#waiting.length >= this.#limits.waiting)
      throw new EtcdError("console-busy", GrpcCode.ResourceExhausted, "too many people ask the console at the same time; try again");
    return new Promise((resolve, reject) => {
      const leave = (): void => {
        this.#waiting.splice(this.#waiting.indexOf(waiter), 1);
        reject(abortError(signal as Ending));
      };
      const waiter: Waiter = {
        caller,
        enter: () => {
          removeAbortListener(signal, leave);
          resolve();
        },
      };
      this.#waiting.push(waiter);
      addAbortListener(signal, leave);
    });
  }

  #end(caller: string): void {
    this.#runningCount -= 1;
    const left = (this.#running.get(caller) ?? 0) - 1;
    if (left > 0) this.#running.set(caller, left);
    else this.#running.delete(caller);
    const at = this.#waiting.findIndex((waiter) => this.#mayRun(waiter.caller));
    const [next] = at < 0 ? [] : this.#waiting.splice(at, 1);
    if (next === undefined) return;
    this.#begin(next.caller);
    next.enter();
  }
}

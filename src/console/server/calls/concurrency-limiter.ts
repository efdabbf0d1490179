/**
 * Limits concurrent calls, in total and per caller. Excess calls wait in a bounded FIFO queue and
 * are rejected when it is full.
 */
import { abortError } from "../../../api/rpc-errors.ts";
import { type AnySignal, addAbortListener, removeAbortListener } from "../../../base/async/abort-listeners.ts";
import { EtcdError, GrpcCode } from "../../../base/errors.ts";

export interface ConcurrencyLimits {
  readonly running: number;
  readonly perCaller: number;
  readonly waiting: number;
}

interface Waiter {
  readonly caller: string;
  readonly enter: () => void;
}

export class ConcurrencyLimiter {
  readonly #limits: ConcurrencyLimits;
  readonly #running = new Map<string, number>();
  #runningCount = 0;
  readonly #waiting: Waiter[] = [];

  constructor(limits: ConcurrencyLimits) {
    this.#limits = limits;
  }

  /**
   * Runs `work` once a slot is free.
   * @throws console-busy, or the signal's reason if it is aborted while waiting
   */
  async pass<Result>(caller: string, signal: AnySignal | undefined, work: () => Promise<Result>): Promise<Result> {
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

  #wait(caller: string, signal: AnySignal | undefined): Promise<void> {
    if (signal?.aborted === true) throw abortError(signal);
    if (this.#waiting.length >= this.#limits.waiting)
      throw new EtcdError("console-busy", GrpcCode.ResourceExhausted, "too many concurrent console requests; try again");
    return new Promise((resolve, reject) => {
      const leave = (): void => {
        this.#waiting.splice(this.#waiting.indexOf(waiter), 1);
        reject(abortError(signal as AnySignal));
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

/**
 * Schedules console work at a lower priority than client requests. All console calls together run
 * one time slice per event-loop iteration, however many there are. While the member is busy, the
 * scheduler also pauses after each slice.
 */
import { abortError } from "../../../api/rpc-errors.ts";
import { type AnySignal, signalOf } from "../../../base/async/abort-listeners.ts";
import { EtcdError, GrpcCode } from "../../../base/errors.ts";
import { Flow } from "../../../base/scheduler/flow.ts";
import { Gate, type GateParts } from "../../../base/scheduler/gate.ts";
import type { ServiceCore } from "../../../server/services/core.ts";
import type { ConsoleContext } from "../console.contract.ts";

/**
 * The member counts as busy if other work, or lack of CPU time, took this much of an iteration.
 * That is about the time to read one request, whose processing then follows.
 */
const BUSY_MS = 0.06;
/** The pause after each slice on a busy member. */
const PAUSE_MS = 2;

export class LowPriorityScheduler {
  readonly #core: Pick<ServiceCore, "clock" | "yieldNow">;
  readonly #waiting: (() => void)[] = [];
  #isRunning = false;
  /**
   * When console work was last known to run. The final slice of a call does not report its end, so
   * its time counts as other work.
   */
  #sinceMs = 0;

  constructor(core: Pick<ServiceCore, "clock" | "yieldNow">) {
    this.#core = core;
  }

  /** Resolves when the caller may run its next slice. Callers are served in FIFO order. */
  next(): Promise<void> {
    this.#sinceMs = this.#core.clock.monotonicMs();
    return new Promise((resolve) => {
      this.#waiting.push(resolve);
      if (!this.#isRunning) void this.#run();
    });
  }

  async #run(): Promise<void> {
    const { clock } = this.#core;
    this.#isRunning = true;
    // Yield once more after the last waiter, which has yet to run its slice and may request
    // another.
    for (await this.#core.yieldNow(); this.#waiting.length > 0; await this.#core.yieldNow()) {
      if (clock.monotonicMs() - this.#sinceMs > BUSY_MS) await this.#pause();
      this.#sinceMs = clock.monotonicMs();
      this.#waiting.shift()?.();
    }
    this.#isRunning = false;
  }

  #pause(): Promise<void> {
    return new Promise((resolve) => void this.#core.clock.timer(PAUSE_MS, resolve));
  }
}

/**
 * Returns a function that runs up to `running` calls concurrently. Further calls wait, and their
 * callers take turns. It rejects with console-busy if `waiting` calls already wait.
 */
export function gated({ clock, ledger }: GateParts, { running, waiting }: { readonly running: number; readonly waiting: number }) {
  // Without an observer, the console's waits stay out of the clients' queue metrics.
  const gate = new Gate({ clock, ledger, observer: undefined }, "scan", { capacity: running, keepsOrder: true });
  return async <Result>(context: ConsoleContext, work: () => Promise<Result>): Promise<Result> => {
    const flow = new Flow(context.caller);
    if (!gate.tryEnter(flow)) {
      if (gate.waiting >= waiting)
        throw new EtcdError("console-busy", GrpcCode.ResourceExhausted, "too many concurrent console requests; try again");
      const signal = signalOf(context);
      await gate.enter(flow, signal).catch(() => Promise.reject(abortError(signal as AnySignal)));
    }
    try {
      return await work();
    } finally {
      gate.leave();
    }
  };
}

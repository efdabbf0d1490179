/**
 * Decides how long `advance` waits in real time for the program's handlers and health checks.
 *
 * From outside, a handler that waits for real I/O looks like one that never ends, or that waits for
 * the test or for the virtual clock. So each call gets a limited wait. The limit halves whenever a
 * call exceeds it, which bounds the real time that all such calls cost together.
 */

const WAIT_MS_MAX = 2000;
/** A test may repair its mock between two calls of `advance`, so each one raises the limit. */
const RESTORED_SPAN_SHARE = 1 / 100;

interface Call {
  readonly name: string;
  readonly limitMs: number;
  waitedMs: number;
}

export class RunningHandlers {
  readonly #calls = new Set<Call>();
  /** The limit for the next call of each name. */
  readonly #limitsMs = new Map<string, number>();

  /** Whether `advance` should wait for a call. */
  get areAwaited(): boolean {
    return this.#calls.size > 0;
  }

  /** Calls with the same `name` share a limit. */
  track(work: Promise<unknown>, name: string): void {
    const call = { name, limitMs: this.#limitsMs.get(name) ?? WAIT_MS_MAX, waitedMs: 0 };
    this.#calls.add(call);
    const onEnded = (): void => {
      if (this.#calls.delete(call)) this.#raiseLimit(name, 2 * call.waitedMs);
    };
    work.then(onEnded, onEnded);
  }

  onAdvance(spanMs: number): void {
    for (const name of this.#limitsMs.keys()) this.#raiseLimit(name, spanMs * RESTORED_SPAN_SHARE);
  }

  onWaited(realMs: number): void {
    for (const call of this.#calls) {
      call.waitedMs += realMs;
      if (call.waitedMs < call.limitMs) continue;
      this.#calls.delete(call);
      this.#limitsMs.set(call.name, call.limitMs / 2);
    }
  }

  #raiseLimit(name: string, ms: number): void {
    const limitMs = this.#limitsMs.get(name);
    if (limitMs !== undefined && limitMs < ms) this.#limitsMs.set(name, Math.min(ms, WAIT_MS_MAX));
  }
}

/**
 * Node runs only two system lookups at a time, and cannot cancel one. If the name server is silent
 * about two dead peers, their lookups would block the application's. So ours run one at a time.
 *
 * A dead peer must not delay a live one either. A lookup that has to wait therefore finds out,
 * without a thread, whether it would be prompt. If so, it leaves the queue.
 */
import type { Clock } from "../clock.ts";

const WAIT_MS = 100;

export class LookupQueue {
  readonly #clock: Pick<Clock, "timer">;
  #last: Promise<unknown> = Promise.resolve();

  constructor(clock: Pick<Clock, "timer">) {
    this.#clock = clock;
  }

  /** Callers bound the queue, by sharing the lookups of one name. `isPrompt` must not reject. */
  run<Value>(lookUp: () => Promise<Value>, isPrompt: () => Promise<boolean>): Promise<Value> {
    return new Promise((resolve, reject) => {
      let running: Promise<void> | undefined;
      const start = (): Promise<void> => {
        timer.cancel();
        running ??= Promise.resolve().then(lookUp).then(resolve, reject);
        return running;
      };
      const timer = this.#clock.timer(WAIT_MS, () => void isPrompt().then((mayPass) => (mayPass ? start() : undefined)));
      this.#last = this.#last.then(start);
    });
  }
}

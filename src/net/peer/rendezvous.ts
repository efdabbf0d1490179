import { randomUUID } from "node:crypto";
import { addAbortListener, removeAbortListener } from "../../base/async/abort-listeners.ts";
import type { Clock } from "../../base/clock.ts";

/** Matches incoming connections with the dials that wait for them, by a single-use token. */
export class Rendezvous<T> {
  readonly #clock: Clock;
  readonly #waiting = new Map<string, (arrived: T) => void>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** `invite` sends the token to the peer. */
  wait(timeoutMs: number, signal: AbortSignal, invite: (token: string) => void): Promise<T> {
    return new Promise((resolve, reject) => {
      signal.throwIfAborted();
      const token = randomUUID();
      const settle = (act: () => void): void => {
        this.#waiting.delete(token);
        timer.cancel();
        removeAbortListener(signal, onAbort);
        act();
      };
      const onAbort = (): void => settle(() => reject(signal.reason));
      const timer = this.#clock.timer(timeoutMs, () =>
        settle(() => reject(new Error(`the peer did not dial back within ${timeoutMs} ms`))),
      );
      addAbortListener(signal, onAbort);
      this.#waiting.set(token, (arrived) => settle(() => resolve(arrived)));
      invite(token);
    });
  }

  /** Undefined if no dial waits for that token. */
  receiverOf(token: string): ((arrived: T) => void) | undefined {
    return this.#waiting.get(token);
  }
}

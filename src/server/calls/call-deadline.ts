import { abortError, rpcError } from "../../api/rpc-errors.ts";
import { type AnySignal, addAbortListener, removeAbortListener } from "../../base/async/abort-listeners.ts";
import { LightAbort } from "../../base/async/light-abort.ts";
import type { Clock, Timer } from "../../base/clock.ts";

/**
 * A signal for work done on a caller's behalf. It aborts when the call ends, or after `timeoutMs`
 * with etcd's timeout error. `done` releases the timer and the listener.
 */
export class CallDeadline extends LightAbort {
  readonly token: string | undefined;
  readonly #caller: AnySignal | undefined;
  readonly #timer: Timer;
  readonly #onCallerGone = (): void => this.abort(abortError(this.#caller as AnySignal));

  constructor(clock: Clock, timeoutMs: number, caller: AnySignal | undefined, token?: string) {
    super();
    this.token = token;
    this.#caller = caller;
    this.#timer = clock.timer(timeoutMs, () => this.abort(rpcError("timeout")));
    if (this.#caller?.aborted === true) this.#onCallerGone();
    else addAbortListener(this.#caller, this.#onCallerGone);
  }

  done(): void {
    this.#timer.cancel();
    removeAbortListener(this.#caller, this.#onCallerGone);
  }
}

import { abortError } from "../../api/rpc-errors.ts";
import { type AnySignal, addAbortListener, removeAbortListener } from "../../base/async/abort-listeners.ts";
import { LightAbort } from "../../base/async/light-abort.ts";

/**
 * Ends a wait that depends on the current leader: with the call, or as soon as the leader changes.
 * A stalled leader never responds, so the call must not wait for it until its deadline.
 */
export class LeaderBound extends LightAbort {
  readonly token: string | undefined;
  readonly #call: AnySignal | undefined;
  readonly #tenure: AnySignal;
  readonly #onEnd = (): void => this.abort(abortError(this.#call?.aborted === true ? this.#call : this.#tenure));

  /** @param tenure see `Leadership.tenure` */
  constructor(call: AnySignal | undefined, tenure: AnySignal, token?: string) {
    super();
    this.token = token;
    this.#call = call;
    this.#tenure = tenure;
    if (call?.aborted === true || tenure.aborted) this.#onEnd();
    addAbortListener(call, this.#onEnd);
    addAbortListener(tenure, this.#onEnd);
  }

  done(): void {
    removeAbortListener(this.#call, this.#onEnd);
    removeAbortListener(this.#tenure, this.#onEnd);
  }
}

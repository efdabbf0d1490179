import { abortError } from "../../api/rpc-errors.ts";
import { addAbortListener, type Ending, removeAbortListener } from "../../base/async/abort-listeners.ts";
import { LightAbort } from "../../base/async/light-abort.ts";

/**
 * Ends a wait that depends on the current leader: with the call, or as soon as the leader changes.
 * A stalled leader never responds, so the call must not wait for it until its deadline.
 */
export class LeaderBound extends LightAbort {
  readonly token: string | undefined;
  readonly #call: Ending | undefined;
  readonly #tenure: Ending;
  readonly #onEnd = (): void => this.abort(abortError(this.#call?.aborted === true ? this.#call : this.#tenure));

  /** @param tenure see `Leadership.tenure` */
  constructor(call: Ending | undefined, tenure: Ending, token?: string) {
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

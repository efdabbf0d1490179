/** The context of a call from another thread. */
import type { Carried } from "../../base/async/byte-pool.ts";
import { LightAbort } from "../../base/async/light-abort.ts";
import type { Flow } from "../../base/scheduler/flow.ts";
import type { CallContext } from "../../server/index.ts";

/** The parts of a context that cross as text. */
export type ContextFacts = Pick<CallContext, "token" | "requireLeader" | "commonName">;

const NO_FACTS: ContextFacts = {};

/** Its response is encoded, and it cannot be cancelled. */
export class CrossedCall implements CallContext {
  readonly token: string | undefined;
  readonly requireLeader: boolean | undefined;
  readonly commonName: string | undefined;
  readonly deadlineMs: number;
  readonly flow: Flow | undefined;
  form: "wire" | "pieces" = "wire";
  /** Time spent in deliberate queueing. */
  waitedMs = 0;
  /** The pool's bytes for the response. */
  private carried: Carried | undefined;

  constructor({ token, requireLeader, commonName }: ContextFacts = NO_FACTS, deadlineMs = 0, flow?: Flow) {
    this.flow = flow;
    this.token = token;
    this.requireLeader = requireLeader;
    this.commonName = commonName;
    this.deadlineMs = deadlineMs;
  }

  carry(bytes: Carried): void {
    this.carried?.release();
    this.carried = bytes;
  }

  /** The caller must release the bytes. */
  takeCarried(): Carried | undefined {
    const { carried } = this;
    this.carried = undefined;
    return carried;
  }

  onWaited(milliseconds: number): void {
    this.waitedMs += milliseconds;
  }
}

/** One that its caller may cancel. */
export class CancelableCall extends CrossedCall {
  readonly lightSignal = new LightAbort();

  get signal(): AbortSignal {
    return this.lightSignal.signal;
  }
}

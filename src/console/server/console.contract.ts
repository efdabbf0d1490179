/**
 * The interface between the console's HTTP layer, its calls and its recorder. The requests and
 * responses are defined in `src/console/ui/contract.ts`.
 */

import { LightAbort } from "../../base/async/light-abort.ts";
import type { CallContext } from "../../server/calls/services.contract.ts";
import type { SeriesResponse } from "../ui/contract.ts";

export interface ConsoleContext extends CallContext {
  /** The client's IP address. Used for concurrency limits, never for authorization. */
  readonly caller: string;
  /**
   * The newest revision that the client has seen. A cached response may be returned if it is not
   * older. If absent, the response must be fresh.
   */
  readonly seen?: number | undefined;
}

/** The caller's identity, without the cancellation signal. */
export type Caller = Pick<ConsoleContext, "token" | "commonName" | "caller" | "seen">;

/**
 * The context of a cancellable call. It creates an AbortSignal only on demand, because each one
 * leaves garbage that only a full collection frees.
 */
export class RunningCall extends LightAbort implements ConsoleContext {
  readonly token: string | undefined;
  readonly commonName: string | undefined;
  readonly caller: string;
  readonly seen: number | undefined;

  constructor({ token, commonName, caller, seen }: Caller) {
    super();
    this.token = token;
    this.commonName = commonName;
    this.caller = caller;
    this.seen = seen;
  }
}

/** History that the member records while it runs. It survives in-process restarts of the server. */
export interface ConsoleMemory {
  /** When `revision` was written, by this machine's clock. Undefined if it was not recorded. */
  timeOf(revision: number): number | undefined;
  /** The revision that was current at `time`. */
  revisionAt(time: number): number | undefined;
  readonly oldest: { readonly revision: number; readonly time: number } | undefined;
  readonly newest: { readonly revision: number; readonly time: number } | undefined;
  /** Returns all series if `names` is undefined. Unknown names are ignored. */
  series(after: number, names?: readonly unknown[]): Pick<SeriesResponse, "everyMs" | "times" | "series">;
}

export interface ConsoleService {
  /**
   * Handles one call. `request` is parsed JSON and is validated here.
   * @throws EtcdError; "console-unknown-call" if there is no such call
   */
  call(name: string, request: unknown, context: ConsoleContext): Promise<object>;
}

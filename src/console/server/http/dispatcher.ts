/** Dispatches the console's own calls. */
import { abortError, rpcError } from "../../../api/index.ts";
import { nextTurn } from "../../../base/system/next-turn.ts";
import type { AboutResponse, WritesResponse } from "../../ui/contract.ts";
import type { ConsoleContext, RunningCall } from "../console.contract.ts";
import type { ConsoleWrites } from "./audit-log.ts";
import type { ConsoleParts } from "./gate.ts";

/** The call deadline. A call works for a fraction of a second, so a longer one is blocked. */
const CALL_MS = 10_000;

export class CallDispatcher {
  readonly #parts: ConsoleParts;
  readonly #writes: ConsoleWrites;
  #lastSlot = Promise.resolve();

  constructor(parts: ConsoleParts, writes: ConsoleWrites) {
    this.#parts = parts;
    this.#writes = writes;
  }

  /**
   * Resolves to the JSON response, in an event-loop iteration reserved for sending it.
   * @throws EtcdError
   */
  async dispatch(name: string, request: unknown, call: RunningCall): Promise<string> {
    const deadline = this.#parts.clock.timer(CALL_MS, () => call.abort(rpcError("timeout")));
    try {
      await this.#nextSlot();
      if (call.aborted) throw call.reason;
      const result = await this.#resultOf(name, request, call);
      await this.#nextSlot();
      return name === "about" ? JSON.stringify({ ...result, ...this.#port }) : textOf(result);
    } catch (error) {
      throw call.aborted ? abortError(call) : this.#parts.gateway.asEtcdError(error);
    } finally {
      deadline.cancel();
    }
  }

  /** Identifies the caller. Never rejects: on failure it returns no user. */
  async whoIs(context: ConsoleContext): Promise<Partial<AboutResponse["auth"]>> {
    try {
      const about = (await (await this.#parts.service()).call("about", {}, context)) as AboutResponse;
      return about.auth;
    } catch (error) {
      this.#parts.logger.debug({ error: String(error) }, "failed to identify the console's caller");
      return {};
    }
  }

  /** Fields that the server does not know, or that would be stale in a cached response. */
  get #port(): Pick<AboutResponse, "readOnly" | "openToPages" | "now"> {
    const { mode, anyOrigin, authEnabled, clock } = this.#parts;
    return { readOnly: mode === "read-only", openToPages: anyOrigin && !authEnabled(), now: clock.wallMs() };
  }

  async #resultOf(name: string, request: unknown, context: ConsoleContext): Promise<object> {
    if (name === "writes") return this.#writesOf(context);
    return (await this.#parts.service()).call(name, request, context);
  }

  async #writesOf(context: ConsoleContext): Promise<WritesResponse> {
    const { user, isRoot = false } = await this.whoIs(context);
    return { writes: isRoot || user !== undefined ? this.#writes.by(user, isRoot) : [] };
  }

  /**
   * Starts and finishes calls one at a time, letting other requests run in between. It waits twice
   * because the first wait can end in the iteration that read the call.
   */
  #nextSlot(): Promise<void> {
    this.#lastSlot = this.#lastSlot.then(nextTurn).then(nextTurn);
    return this.#lastSlot;
  }
}

/**
 * Caches the JSON on the response object, so a shared response is serialized once. In a WeakMap,
 * the text would survive young-generation collections.
 */
const TEXT = Symbol("text");

function textOf(result: { [TEXT]?: string }): string {
  result[TEXT] ??= JSON.stringify(result);
  return result[TEXT];
}

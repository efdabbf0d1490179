/** Answers the console's own calls, whether they have come as requests or over a page's socket. */
import { abortError, rpcError } from "../../../api/index.ts";
import type { EtcdError } from "../../../base/errors.ts";
import { nextTurn } from "../../../base/next-turn-system.ts";
import type { AboutAnswer, ErrorAnswer, WritesAnswer } from "../../../console/contract.ts";
import type { ConsoleContext, RunningCall } from "../../../server/console/console.contract.ts";
import type { ConsoleParts } from "./door.ts";
import type { Tickets } from "./tickets.ts";
import type { ConsoleWrites } from "./writes.ts";

/** A request is a few keys. Values are written by `call/`, which has the gateway's limits. */
export const REQUEST_BYTES_MAX = 64 * 1024;
/** Every call works for a fraction of a second. What takes longer waits for somebody. */
const CALL_MS = 10_000;

export function errorAnswerOf({ grpcCode, message, reason }: EtcdError): ErrorAnswer {
  return { code: grpcCode, message, reason };
}

export class Answering {
  readonly #parts: ConsoleParts;
  readonly #tickets: Tickets;
  readonly #writes: ConsoleWrites;
  #lastTurn = Promise.resolve();

  constructor(parts: ConsoleParts, tickets: Tickets, writes: ConsoleWrites) {
    this.#parts = parts;
    this.#tickets = tickets;
    this.#writes = writes;
  }

  /** The answer as JSON, in a turn of its own in which to send it. @throws EtcdError */
  async answer(name: string, request: unknown, call: RunningCall): Promise<string> {
    const deadline = this.#parts.clock.timer(CALL_MS, () => call.abort(rpcError("timeout")));
    try {
      await this.#ownTurn();
      if (call.aborted) throw call.reason;
      const answered = await this.#answerOf(name, request, call);
      await this.#ownTurn();
      return name === "about" ? JSON.stringify({ ...answered, ...this.#port }) : textOf(answered);
    } catch (error) {
      throw call.aborted ? abortError(call) : this.#parts.gateway.asEtcdError(error);
    } finally {
      deadline.cancel();
    }
  }

  /** Never rejects: who cannot be told has no name. */
  async whoIs(context: ConsoleContext): Promise<Partial<AboutAnswer["auth"]>> {
    try {
      const about = (await (await this.#parts.service()).call("about", {}, context)) as AboutAnswer;
      return about.auth;
    } catch (error) {
      this.#parts.logger.debug({ error: String(error) }, "the console does not know who calls");
      return {};
    }
  }

  /** What the member's side does not know, or has told somebody else a moment ago. */
  get #port(): Pick<AboutAnswer, "readOnly" | "openToPages" | "now"> {
    const { mode, anyOrigin, authEnabled, clock } = this.#parts;
    return { readOnly: mode === "read-only", openToPages: anyOrigin && !authEnabled(), now: clock.wallMs() };
  }

  async #answerOf(name: string, request: unknown, context: ConsoleContext): Promise<object> {
    if (name === "ticket") return this.#tickets.give(context);
    if (name === "writes") return this.#writesOf(context);
    return (await this.#parts.service()).call(name, request, context);
  }

  async #writesOf(context: ConsoleContext): Promise<WritesAnswer> {
    const { user, isRoot = false } = await this.whoIs(context);
    return { writes: isRoot || user !== undefined ? this.#writes.by(user, isRoot) : [] };
  }

  /** Calls are begun and answered one at a time, with the requests of others in between. The first wait may end in the turn in which the call was read. */
  #ownTurn(): Promise<void> {
    this.#lastTurn = this.#lastTurn.then(nextTurn).then(nextTurn);
    return this.#lastTurn;
  }
}

/** An answer that several people get is written once. The text hangs on it: in a WeakMap it would outlive the collections of the young generation. */
const TEXT = Symbol("text");

function textOf(answered: { [TEXT]?: string }): string {
  answered[TEXT] ??= JSON.stringify(answered);
  return answered[TEXT];
}

/** Reports responses that failed for their size. A client such as the API server only retries. */
import type { OversizedResponse } from "../../api/diagnostics.contract.ts";
import { utf8Text } from "../../base/bytes/bytes.ts";
import type { Clock } from "../../base/clock.ts";
import { EtcdError } from "../../base/errors.ts";
import type { Logger } from "../../base/logger.ts";
import type { AnyRead } from "../../mvcc/index.ts";
import type { CallContext } from "../calls/services.contract.ts";

const LOG_INTERVAL_MS = 10_000;
const REPORTED_MS = 15 * 60_000;
const LOGGED_KEY_BYTES_MAX = 200;

export class OversizedResponses {
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #logger: Logger;
  #last: { readonly atMs: number; readonly error: string } | undefined;
  #count = 0;
  #loggedMs = Number.NEGATIVE_INFINITY;

  constructor(clock: Pick<Clock, "monotonicMs">, logger: Logger) {
    this.#clock = clock;
    this.#logger = logger;
  }

  /** Undefined if there was none in the last 15 minutes. */
  get recent(): OversizedResponse | undefined {
    const last = this.#last;
    return last === undefined || this.#clock.monotonicMs() - last.atMs > REPORTED_MS
      ? undefined
      : { count: this.#count, error: last.error };
  }

  /** Ignores other errors. */
  note(error: unknown, request: AnyRead, context: CallContext): void {
    if (!EtcdError.is(error) || error.reason !== "answer-too-large") return;
    const atMs = this.#clock.monotonicMs();
    this.#count = (this.recent?.count ?? 0) + 1;
    this.#last = { atMs, error: error.message };
    if (atMs - this.#loggedMs < LOG_INTERVAL_MS) return;
    this.#loggedMs = atMs;
    this.#logger.warn(
      {
        error: error.message,
        client: context.flow?.client,
        key: utf8Text(firstRangeKey(request)?.subarray(0, LOGGED_KEY_BYTES_MAX) ?? new Uint8Array()),
      },
      "a response is too large to send; read fewer keys at a time, or give the member more memory",
    );
  }
}

function firstRangeKey(request: AnyRead): Uint8Array | undefined {
  if (!("compare" in request)) return request.key;
  const parts = [...request.success, ...request.failure].map((op) => op.requestRange ?? op.requestDeleteRange);
  return parts.find((part) => part !== undefined)?.key;
}

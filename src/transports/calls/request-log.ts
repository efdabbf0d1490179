/**
 * Writes etcd's "request stats" log line: the client, the request and its duration. Operators use
 * it to find expensive callers.
 */
import {
  type DeleteRangeResponse,
  EncodedRange,
  KvService,
  type RangeResponse,
  type TxnRequest,
  type TxnResponse,
} from "../../api/index.ts";
import type { Clock } from "../../base/clock.ts";
import type { Logger } from "../../base/logger.ts";
import { formatDurationMs } from "../../base/text/go-duration.ts";
import { requestContent } from "./request-content.ts";

export interface RequestLogOptions {
  readonly logger: Logger;
  readonly clock: Clock;
  /** Requests that take longer are logged as warnings. */
  readonly slowMs: number;
  /** Logs every request, at debug level. */
  readonly all: boolean;
}

/** A finished unary call. */
export interface EndedRequest {
  readonly path: string;
  /** `address:port` of the client; "" when it is not known. */
  readonly remote: string;
  readonly request: object;
  /** Undefined if the call failed or the client did not wait for the response. */
  readonly response: object | undefined;
  readonly requestBytes: number;
  readonly responseBytes: number;
}

export class RequestLog {
  readonly #options: RequestLogOptions;
  /** Faster requests are not logged. */
  readonly #fromMs: number;

  constructor(options: RequestLogOptions) {
    this.#options = options;
    this.#fromMs = options.all ? Number.NEGATIVE_INFINITY : options.slowMs;
  }

  /** Whether a request that started at `startedMs` and ends now should be logged. */
  wants(startedMs: number): boolean {
    return this.#options.clock.monotonicMs() - startedMs > this.#fromMs;
  }

  ended(call: EndedRequest, startedMs: number): void {
    const { logger, clock, all } = this.#options;
    const tookMs = clock.monotonicMs() - startedMs;
    const { path, remote, requestBytes, responseBytes } = call;
    const known = countsOf(call);
    // Like etcd, log -1 for request types that are not inspected.
    const fields = {
      "start time": `${new Date(clock.wallMs() - tookMs).toISOString().slice(0, -1)}000Z`,
      "time spent": formatDurationMs(tookMs),
      remote,
      "response type": path,
      "request count": known?.requests ?? -1,
      "request size": known === undefined ? -1 : requestBytes,
      "response count": known?.responses ?? -1,
      "response size": known === undefined ? -1 : responseBytes,
      "request content": requestContent(path, call.request),
    };
    if (all) logger.debug(fields, "request stats");
    else logger.warn(fields, "request stats");
  }
}

/**
 * Counts the requested operations and the key-values returned or deleted. Undefined for requests
 * without keys.
 */
function countsOf({ path, request, response }: EndedRequest): { requests: number; responses: number } | undefined {
  switch (path) {
    case KvService.range.path:
      return { requests: 0, responses: pairsOf(response as RangeResponse | undefined) };
    case KvService.put.path:
      return { requests: 1, responses: 0 };
    case KvService.deleteRange.path:
      return { requests: 0, responses: (response as DeleteRangeResponse | undefined)?.deleted ?? 0 };
    case KvService.txn.path: {
      const { success, failure } = request as TxnRequest;
      const { succeeded } = (response as TxnResponse | undefined) ?? { succeeded: false };
      return { requests: response === undefined ? 0 : (succeeded ? success : failure).length, responses: 0 };
    }
    default:
      return undefined;
  }
}

function pairsOf(response: RangeResponse | undefined): number {
  return response instanceof EncodedRange ? response.length : (response?.kvs.length ?? 0);
}

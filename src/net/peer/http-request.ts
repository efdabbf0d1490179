import type * as http from "node:http";
import { addAbortListener, removeAbortListener } from "../../base/async/abort-listeners.ts";
import { concatBytes, utf8Text } from "../../base/bytes/bytes.ts";
import type { Clock } from "../../base/clock.ts";
import type { TlsIdentity } from "../tls/index.ts";
import { PeerRefusedError } from "./errors.ts";
import type { PeerEndpoint } from "./handshake.ts";
import { openRequest, withEndpoint } from "./open-request.ts";
import { responseTimer } from "./response-timer.ts";

const REFUSAL_BYTES_MAX = 4096;

export interface PeerHttpRequest {
  /** The peer's URL, without a path. */
  readonly url: string;
  readonly method: "GET" | "POST";
  readonly path: string;
  /** Whether it may be sent twice. Default: only a GET. */
  readonly isRepeatable?: boolean;
  readonly headers?: Readonly<Record<string, string>> | undefined;
  readonly body?: Uint8Array | undefined;
  /** Writes the body, and ends it, once the request is open. What it throws fails the request. */
  readonly write?: ((request: http.ClientRequest) => Promise<void>) | undefined;
  readonly clock: Clock;
  /** Timeout for the response headers. Default: until `signal` aborts. */
  readonly timeoutMs?: number | undefined;
  /** Also aborts the response body. */
  readonly signal: AbortSignal;
  readonly tls?: TlsIdentity | undefined;
  readonly localAddress?: string | undefined;
  /** Supplies the TLS connection. Default: the request has its own. */
  readonly agent?: http.Agent | undefined;
}

/**
 * Sends one request and resolves with the response headers. The caller must read or destroy the
 * body. Rejects with the platform's error if the peer is unreachable, or with the signal's reason.
 */
export function requestPeer(options: PeerHttpRequest): Promise<http.IncomingMessage> {
  // A repeated POST could carry a proposal twice.
  return withEndpoint(options, options.isRepeatable ?? options.method === "GET", (endpoint) => send(endpoint, options));
}

function send(endpoint: PeerEndpoint, options: PeerHttpRequest): Promise<http.IncomingMessage> {
  const { signal, body, write } = options;
  if (signal.aborted) return Promise.reject(signal.reason);
  return new Promise((resolve, reject) => {
    const headers = { ...options.headers, ...(body === undefined ? {} : { "Content-Length": String(body.length) }) };
    const request = openRequest(endpoint, options, { method: options.method, path: options.path, headers }, (error) => fail(error));
    const fail = (error: unknown): void => {
      timer?.cancel();
      request.destroy();
      reject(error);
    };
    const onAbort = (): void => fail(signal.reason);
    const { timeoutMs } = options;
    const timer = timeoutMs === undefined ? undefined : responseTimer(request, endpoint, { clock: options.clock, timeoutMs }, fail);
    addAbortListener(signal, onAbort);
    request.once("close", () => removeAbortListener(signal, onAbort));
    request.once("response", (response) => {
      timer?.cancel();
      response.on("error", () => undefined);
      resolve(response);
    });
    if (write === undefined) request.end(body);
    else write(request).catch(fail);
  });
}

/** The rest of a response. Rejects when it breaks off, or is longer than `bytesMax`. */
export async function readAnswer(response: http.IncomingMessage, bytesMax: number): Promise<Uint8Array> {
  const pieces: Uint8Array[] = [];
  let bytes = 0;
  for await (const piece of response as AsyncIterable<Uint8Array>) {
    pieces.push(piece);
    bytes += piece.length;
    if (bytes > bytesMax) throw new Error("the answer is too long");
  }
  return concatBytes(pieces);
}

/** Builds the error for a rejected request. */
export async function refusedBy(response: http.IncomingMessage): Promise<PeerRefusedError> {
  const text = utf8Text(await readAnswer(response, REFUSAL_BYTES_MAX)).trim();
  return new PeerRefusedError(response.statusCode ?? 0, text, response.headers);
}

/** True for ECONNREFUSED: nothing listens at the address. */
export function isConnectionRefused(error: unknown): boolean {
  const { code, cause } = error as { code?: unknown; cause?: unknown };
  return code === "ECONNREFUSED" || (Error.isError(cause) && isConnectionRefused(cause));
}

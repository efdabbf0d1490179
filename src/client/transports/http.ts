/**
 * The HTTP/JSON transport. It uses `node-fetch.ts`, or the standard `fetch` in browsers and edge
 * runtimes. It is half duplex: each watch is one request with a streaming response, and each lease
 * keep-alive is a separate request.
 */

import * as api from "../../api/index.ts";
import { addAbortListener, removeAbortListener } from "../../base/async/abort-listeners.ts";
import { copyBytes, utf8Bytes } from "../../base/bytes/bytes.ts";
import { EtcdError } from "../../base/errors.ts";
import { BadAnswerError, canceledError, errorOfAnswer, InvalidUseError, UnavailableError, UnsentError } from "../errors.ts";
import { OptionNames } from "../option-names.ts";
import { lines } from "./lines.ts";
import { type ClosableFetch, nodeFetch } from "./node-fetch.ts";
import { type ClientTls, certificateErrorOf } from "./tls.ts";
import type { CallContext, Channel, Transport, WatchSession } from "./transport.ts";

/** The subset of `fetch` that the transport uses. */
export type Fetch = (
  url: string,
  init: { method: "POST"; headers: Record<string, string>; body: string; signal: AbortSignal; cache: "no-store" },
) => Promise<FetchResponse>;

interface FetchResponse {
  readonly status: number;
  readonly body: { getReader(): ByteReader } | null;
  arrayBuffer(): Promise<ArrayBuffer>;
}

export interface ByteReader {
  read(): Promise<{ done: false; value: Uint8Array } | { done: true; value?: Uint8Array | undefined }>;
  cancel(): Promise<void>;
}

declare const fetch: Fetch;

export interface HttpJsonOptions {
  /** Sends the requests, for example through a proxy. The `tls` option does not apply to it. */
  readonly fetch?: Fetch | undefined;
  /** Headers sent with every request. */
  readonly headers?: Readonly<Record<string, string>> | undefined;
  /** The maximum size of a streamed message in bytes. Default 16 MiB. */
  readonly messageBytesMax?: number | undefined;
}

const MESSAGE_BYTES_MAX = 16 * 1024 * 1024;

/**
 * Creates the HTTP/JSON transport. Endpoints are `http://` or `https://` URLs, optionally with a
 * path prefix that precedes `/v3`.
 */
export function httpJson(options: HttpJsonOptions = {}): Transport {
  new OptionNames<HttpJsonOptions>({ fetch: true, headers: true, messageBytesMax: true }).check("httpJson", options);
  return {
    local: false,
    connect: (endpoint, tls) => new HttpChannel(endpoint, options, tls),
  };
}

/**
 * Whether this is a cross-origin call from a browser. CORS then permits only the headers that the
 * server lists, and etcd lists `accept`, `content-type` and `authorization`. Without the timeout
 * header, the call's signal still enforces its deadline.
 */
function isCrossOrigin(endpoint: string): boolean {
  const { location } = globalThis as { location?: { readonly origin?: string } };
  return location?.origin !== undefined && new URL(endpoint).origin !== location.origin;
}

class HttpChannel implements Channel {
  readonly endpoint: string;
  readonly fullDuplex = false;
  readonly #base: string;
  readonly #options: HttpJsonOptions;
  readonly #messageBytesMax: number;
  readonly #node: ClosableFetch | undefined;
  readonly #crossOrigin: boolean;

  constructor(endpoint: string, options: HttpJsonOptions, tls: ClientTls | undefined) {
    if (!/^https?:\/\/[^/?#]+/.test(endpoint))
      throw new InvalidUseError(`an endpoint must be a URL such as http://127.0.0.1:2379, not ${endpoint}`);
    this.endpoint = endpoint;
    this.#base = endpoint.replace(/\/+$/, "");
    this.#crossOrigin = isCrossOrigin(endpoint);
    this.#options = options;
    this.#messageBytesMax = options.messageBytesMax ?? MESSAGE_BYTES_MAX;
    if (options.fetch !== undefined) return;
    this.#node = nodeFetch(endpoint, tls);
    if (this.#node === undefined && tls !== undefined && endpoint.startsWith("https:"))
      throw new InvalidUseError("the tls option is not supported in this runtime, which handles TLS itself");
  }

  async unary<Request extends object, Response extends object>(
    method: api.MethodDescriptor<Request, Response>,
    request: Request,
    context: CallContext,
  ): Promise<Response> {
    const { signal, release } = ownSignal(context.signal);
    try {
      const response = await this.#post(method, method.request.printJson(request), context, signal);
      const body = await this.#whole(response, signal);
      if (response.status !== 200) throw errorOfBody(response.status, body);
      return parse(method.response, body);
    } finally {
      release();
    }
  }

  async *stream<Request extends object, Response extends object>(
    method: api.MethodDescriptor<Request, Response>,
    request: Request,
    context: CallContext,
  ): AsyncGenerator<Response, void, undefined> {
    const { signal, release, abort } = ownSignal(context.signal);
    try {
      const response = await this.#post(method, method.request.printJson(request), context, signal);
      yield* this.#results(method.response, response, signal);
    } finally {
      // Abort the request if the consumer stops iterating early.
      abort();
      release();
    }
  }

  watch(context: CallContext): WatchSession {
    const open: OpenWatch = (request, signal) => this.stream(api.WatchService.watch, request, { ...context, signal, timeoutMs: undefined });
    return new HttpWatch(open, context.signal);
  }

  async keepAlive(request: api.LeaseKeepAliveRequest, context: CallContext): Promise<api.LeaseKeepAliveResponse> {
    let first: api.LeaseKeepAliveResponse | undefined;
    try {
      // The connection is reused only if the stream is read to its end.
      for await (const response of this.stream(api.LeaseService.leaseKeepAlive, request, context)) first ??= response;
    } catch (error) {
      if (first === undefined) throw error;
    }
    if (first === undefined) throw new BadAnswerError("the keep-alive stream ended without a response");
    return first;
  }

  /** Requests in flight were already aborted through their callers' signals. */
  close(): void {
    this.#node?.close();
  }

  async #post(
    method: Pick<api.MethodDescriptor<object, object>, "name" | "service" | "httpPaths">,
    body: string,
    context: CallContext,
    signal: AbortSignal,
  ): Promise<FetchResponse> {
    const path = method.httpPaths[0];
    if (path === undefined) throw api.unknownRpcMethod(method.name, method.service);
    const headers: Record<string, string> = { "content-type": "application/json", ...this.#options.headers };
    if (context.token !== undefined) headers.authorization = context.token;
    if (context.heartbeatMs !== undefined) headers.accept = `application/json; heartbeat=${Math.ceil(context.heartbeatMs)}`;
    if (!this.#crossOrigin) {
      if (context.requireLeader === true) headers["grpc-metadata-hasleader"] = "true";
      if (context.timeoutMs !== undefined) headers["grpc-timeout"] = `${Math.max(1, Math.ceil(context.timeoutMs))}m`;
    }
    const call = { method: "POST", headers, body, signal, cache: "no-store" } as const;
    try {
      // Look up the global `fetch` on each call, since the program may replace it.
      return await (this.#options.fetch ?? this.#node?.fetch ?? fetch)(this.#base + path, call);
    } catch (error) {
      throw this.#broken(error, signal);
    }
  }

  async #whole(response: FetchResponse, signal: AbortSignal): Promise<Uint8Array> {
    try {
      return new Uint8Array(await response.arrayBuffer());
    } catch (error) {
      throw this.#broken(error, signal);
    }
  }

  async *#results<Response extends object>(
    type: api.MessageType<Response>,
    response: FetchResponse,
    signal: AbortSignal,
  ): AsyncGenerator<Response, void, undefined> {
    const { body } = response;
    if (body === null) throw new BadAnswerError("the streaming response has no body");
    const reader = body.getReader();
    try {
      for await (const line of lines(reader, this.#messageBytesMax)) {
        if (response.status !== 200) throw errorOfBody(response.status, line);
        const result = resultIn(line);
        if (result === undefined) throw errorOfBody(response.status, line);
        yield parse(type, result);
      }
    } catch (error) {
      throw EtcdError.is(error) ? error : this.#broken(error, signal);
    }
    if (response.status !== 200) throw errorOfBody(response.status, new Uint8Array(0));
  }

  #broken(failure: unknown, signal: AbortSignal): EtcdError {
    const isUnsent = failure instanceof UnsentError;
    const error = isUnsent ? failure.cause : failure;
    if (EtcdError.is(error)) return error;
    if (signal.aborted) return canceledError(signal);
    const refused = certificateErrorOf(this.endpoint, error) ?? certificateErrorOf(this.endpoint, field(error, "cause"));
    if (refused !== undefined) return refused;
    const requestSent = !isUnsent && !reportsNoConnection(error);
    const message = `${this.endpoint} cannot be reached: ${describe(error)}`;
    return new UnavailableError({ endpoint: this.endpoint, requestSent, message }, { cause: error });
  }
}

type OpenWatch = (request: api.WatchRequest, signal: AbortSignal) => AsyncGenerator<api.WatchResponse, void, undefined>;

/** A watch session that supports a single create request. */
class HttpWatch implements WatchSession {
  hasHeartbeat = false;
  readonly #open: OpenWatch;
  #hasResponded = false;
  readonly #controller = new AbortController();
  readonly #release: () => void;
  #responses: AsyncGenerator<api.WatchResponse, void, undefined> | undefined;
  #waiting: (() => void) | undefined;
  #closed = false;

  constructor(open: OpenWatch, signal: AbortSignal | undefined) {
    this.#open = open;
    const onAbort = (): void => this.#controller.abort(signal?.reason);
    addAbortListener(signal, onAbort);
    this.#release = () => removeAbortListener(signal, onAbort);
    if (signal?.aborted === true) onAbort();
  }

  send(request: api.WatchRequest): void {
    if (request.createRequest === undefined || this.#responses !== undefined || this.#closed) return;
    this.#responses = this.#open(request, this.#controller.signal);
    this.#waiting?.();
  }

  async next(): Promise<readonly api.WatchResponse[] | undefined> {
    if (this.#responses === undefined && !this.#closed) {
      await new Promise<void>((resolve) => {
        this.#waiting = resolve;
      });
    }
    const responses = this.#responses;
    if (responses === undefined || this.#closed) return undefined;
    try {
      const { done, value } = await responses.next();
      if (done === true || this.#closed) return undefined;
      // An empty response before the creation confirms the heartbeat.
      if (!this.#hasResponded) this.hasHeartbeat = !value.created;
      this.#hasResponded = true;
      // A waiting watch still refers to its last response, whose pooled Buffers would keep a slab.
      for (const kv of value.events.flatMap(({ kv, prevKv }) => [kv, prevKv])) {
        if (kv !== undefined) [kv.key, kv.value] = [copyBytes(kv.key), copyBytes(kv.value)];
      }
      return [value];
    } catch (error) {
      if (this.#closed) return undefined;
      throw error;
    }
  }

  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#release();
    this.#controller.abort(new api.RpcError("canceled"));
    this.#waiting?.();
  }
}

/**
 * Derives a signal that follows the caller's and can also be aborted separately. This is safer than
 * passing on the caller's signal, which may be long-lived.
 */
function ownSignal(source: AbortSignal | undefined): { signal: AbortSignal; release: () => void; abort: () => void } {
  const controller = new AbortController();
  const onAbort = (): void => controller.abort(source?.reason);
  addAbortListener(source, onAbort);
  if (source?.aborted === true) onAbort();
  return {
    signal: controller.signal,
    release: () => removeAbortListener(source, onAbort),
    abort: () => controller.abort(new api.RpcError("canceled")),
  };
}

function parse<Message extends object>(type: api.MessageType<Message>, body: Uint8Array): Message {
  try {
    return api.parseJson(type, body);
  } catch (error) {
    throw new BadAnswerError(`the response is not a valid ${type.typeName}`, { cause: error });
  }
}

const RESULT = utf8Bytes('{"result":');
const SPACE = 0x20;
const CLOSE = 0x7d;

/** Unwraps a streamed `{"result": …}` line. Returns undefined for any other line. */
function resultIn(line: Uint8Array): Uint8Array | undefined {
  let from = 0;
  for (const byte of RESULT) {
    while (line[from] === SPACE) from += 1;
    if (line[from] !== byte) return undefined;
    from += 1;
  }
  let to = line.length;
  while (to > from && line[to - 1] !== CLOSE) to -= 1;
  return line.subarray(from, to - 1);
}

/** Parses an error body: `{"code":…,"message":…}`, optionally wrapped in `{"error":{…}}`. */
function errorOfBody(status: number, body: Uint8Array): EtcdError {
  const text = new TextDecoder().decode(body);
  let parsed: unknown;
  try {
    parsed = JSON.parse(text);
  } catch {
    parsed = undefined; // Not JSON, so a proxy or another server sent it.
  }
  const inner = field(parsed, "error");
  const fields = typeof inner === "object" ? inner : parsed;
  const code = field(fields, "code") ?? field(fields, "grpc_code");
  const message = field(fields, "message");
  if (typeof code === "number" && typeof message === "string") return errorOfAnswer(code, message);
  const what = `HTTP status ${status}: ${text.slice(0, 200)}`;
  // The proxy has no healthy backend, or the member is shutting down.
  if (status === 502 || status === 503 || status === 504) return new UnavailableError({ endpoint: "", requestSent: true, message: what });
  return new BadAnswerError(what);
}

declare const TextDecoder: new () => { decode(bytes: Uint8Array): string };

function field(object: unknown, name: string): unknown {
  return typeof object === "object" && object !== null ? (object as Readonly<Record<string, unknown>>)[name] : undefined;
}

/** The codes with which the `fetch` of Node or Bun reports that it could not connect. */
const NO_CONNECTION: ReadonlySet<unknown> = new Set([
  "ECONNREFUSED",
  "ENOTFOUND",
  "EAI_AGAIN",
  "EHOSTUNREACH",
  "ENETUNREACH",
  "EADDRNOTAVAIL",
  "UND_ERR_CONNECT_TIMEOUT",
  "ConnectionRefused",
]);

/** A standard `fetch` hides its socket, so only its error can show that nothing was sent. */
function reportsNoConnection(error: unknown): boolean {
  // Deno's errors have no code. This is its text for the lookup, TCP and the TLS handshake.
  if (describe(error).includes("client error (Connect)")) return true;
  const causes = [error, field(error, "cause"), ...((field(field(error, "cause"), "errors") as unknown[] | undefined) ?? [])];
  // An established connection can also fail with EHOSTUNREACH.
  return causes.some((cause) => NO_CONNECTION.has(field(cause, "code")) && !/^(read|write)$/.test(String(field(cause, "syscall"))));
}

function describe(error: unknown): string {
  const cause = field(error, "cause");
  const detail = field(cause, "message") ?? field(cause, "code");
  // A failed connection to several addresses has only a code.
  const text = String(field(error, "message") || field(error, "code") || error);
  return typeof detail === "string" && detail !== "" ? `${text} (${detail})` : text;
}

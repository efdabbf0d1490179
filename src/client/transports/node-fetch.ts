/**
 * A `fetch` on `node:http` and `node:https`, for Node and Bun. Their own `fetch` does not suit a
 * client that must survive failures:
 *
 * - It may choose HTTP/2, where an aborted call leaves its connection open. Every retry then uses
 *   the same dead connection. Here, an aborted call closes its connection.
 * - It ends a response after five quiet minutes, and etcd reports progress only every ten.
 * - It trusts other CAs than the gRPC transport, and accepts no certificates.
 */
import { addAbortListener } from "../../base/async/abort-listeners.ts";
import { concatBytes } from "../../base/bytes/bytes.ts";
import { parseHostUrl } from "../../base/net/host-url.ts";
import { builtin } from "../../base/system/builtin.ts";
import { portableClock, unfakedTimer } from "../clock.ts";
import { UnsentError } from "../errors.ts";
import type { ByteReader, Fetch } from "./http.ts";
import type { ClientTls } from "./tls.ts";

/**
 * The subset of `node:http` and `node:https` that is used. They are loaded at run time, so browser
 * bundlers never see an import.
 */
interface Http {
  readonly Agent: new (options: object) => Agent;
  request(url: string, options: object, onResponse: (response: Incoming) => void): Outgoing;
}
interface Agent {
  createConnection?: (where: { readonly host: string; readonly port: number }) => unknown;
  destroy(): void;
}
interface Outgoing {
  on(event: "error", listener: (error: unknown) => void): void;
  on(event: "socket", listener: (socket: Socket) => void): void;
  end(body: string): void;
  destroy(error: Error): void;
  setSocketKeepAlive(enable: boolean, idleMs: number): void;
}
interface Socket {
  readonly connecting: boolean;
  readonly encrypted?: boolean;
  once(event: string, listener: () => void): Socket;
}
interface Incoming extends AsyncIterable<Uint8Array> {
  readonly statusCode?: number;
  destroy(): void;
}

/** After this idle time, TCP checks whether the other end of a quiet response is still there. */
const TCP_KEEP_ALIVE_MS = 15_000;
/** A call with a later deadline then tries another endpoint. This includes the TLS handshake. */
const CONNECT_MS = 10_000;
/**
 * An unused connection is closed after `timeout`, before a server or a load balancer drops it.
 * Otherwise, each dead connection in the pool would fail one call. The pool is therefore no larger
 * than the last burst of calls. With Node's limit of 256, every larger burst would connect again.
 */
const POOL = { keepAlive: true, timeout: 4000, maxFreeSockets: Number.POSITIVE_INFINITY };

export interface ClosableFetch {
  readonly fetch: Fetch;
  /** Closes the keep-alive connections. */
  close(): void;
}

function runtimeVersions(): Readonly<Record<string, string | undefined>> {
  return builtin<{ readonly versions?: Readonly<Record<string, string>> }>("node:process")?.versions ?? {};
}

/**
 * Undefined in browsers and edge runtimes. Some of those imitate `node:http` on top of `fetch`, but
 * report no version of libuv.
 */
export function nodeFetch(endpoint: string, tls: ClientTls | undefined): ClosableFetch | undefined {
  const isSecure = endpoint.startsWith("https:");
  if (runtimeVersions().deno !== undefined && (tls === undefined || !isSecure)) return denoFetch();
  const http = runtimeVersions().uv ? builtin<Http>(isSecure ? "node:https" : "node:http") : undefined;
  if (http === undefined) return undefined;
  let agent: Promise<Agent> | undefined;
  let closed = false;
  const send: Fetch = async (url, { method, headers, body, signal }) => {
    agent ??= isSecure ? secureAgent(http, tls ?? {}) : Promise.resolve(new http.Agent(POOL));
    const connections = await agent;
    if (closed) connections.destroy();
    return new Promise((resolve, reject) => {
      const target = parseHostUrl(url);
      const request = http.request(
        target?.url.href ?? url,
        { hostname: target?.host, method, headers, signal, agent: connections },
        (response) => {
          resolve({
            status: response.statusCode ?? 0,
            body: { getReader: () => readerOf(response) },
            arrayBuffer: () => wholeOf(response),
          });
        },
      );
      let isSent = false;
      request.on("error", (cause) => reject(isSent ? cause : new UnsentError(String(cause), { cause })));
      // Deno reports no error for an aborted request.
      addAbortListener(signal, () => reject(signal.reason));
      request.on("socket", (socket) =>
        whenConnected(request, socket, () => {
          isSent = true;
          request.end(body);
        }),
      );
      request.setSocketKeepAlive(true, TCP_KEEP_ALIVE_MS);
    });
  };
  const close = (): void => {
    closed = true;
    void agent?.then((connections) => connections.destroy());
  };
  return { fetch: send, close };
}

declare const Deno: { createHttpClient?(options: object): { close(): void } };
declare const fetch: (url: string, init: object) => ReturnType<Fetch>;
declare const Blob: new (parts: string[]) => { stream(): unknown };

/** Deno's `node:https` needs a further permission, so it serves only for custom certificates. */
function denoFetch(): ClosableFetch | undefined {
  const client = Deno.createHttpClient?.({ http2: false, poolIdleTimeout: POOL.timeout });
  // If a reused connection breaks, Deno sends the request again, unless its body is a stream. A
  // write could then be applied twice.
  const send: Fetch = (url, init) => fetch(url, { ...init, client, body: new Blob([init.body]).stream(), duplex: "half" });
  return client && { fetch: send, close: () => client.close() };
}

/**
 * Calls `send` after the TLS handshake, if there is one. Fails the request if that takes too long.
 */
function whenConnected(request: Outgoing, socket: Socket, send: () => void): void {
  if (!socket.connecting) {
    send();
    return;
  }
  const timer = unfakedTimer(portableClock, CONNECT_MS, () => request.destroy(new Error(`no connection after ${CONNECT_MS} ms`)));
  const cancel = (): void => timer.cancel();
  const connected = socket.encrypted === true ? "secureConnect" : "connect";
  socket.once(connected, cancel).once(connected, send).once("close", cancel);
}

async function secureAgent(https: Http, tls: ClientTls): Promise<Agent> {
  const { serverName, ca, rejectUnauthorized, ...rest } =
    tls.secrets === undefined ? tls : (await import("../../net/tls/secret/client.ts")).withCertificates(tls);
  const given = Object.fromEntries(Object.entries(rest).filter(([, value]) => value !== undefined));
  const versions = runtimeVersions();
  if (versions.deno !== undefined || versions.bun !== undefined) {
    // Deno and Bun do not expose certificates as Node does, so they verify them natively.
    const trust = { ...(ca === undefined ? {} : { ca }), ...(rejectUnauthorized === undefined ? {} : { rejectUnauthorized }) };
    return new https.Agent({ ...POOL, ...given, ...trust, ...(serverName === undefined ? {} : { servername: serverName }) });
  }
  // Loaded on demand.
  const { connectSecurely } = await import("../../net/tls/connect.ts");
  const agent = new https.Agent(POOL);
  agent.createConnection = ({ host, port }) =>
    connectSecurely({
      ...{ ...given, host, port, ca, orRuntimes: true, clock: portableClock },
      ...{ verifiedHost: serverName ?? host, verifies: rejectUnauthorized !== false },
    });
  return agent;
}

function readerOf(response: Incoming): ByteReader {
  const chunks = response[Symbol.asyncIterator]();
  return {
    async read() {
      const { done, value } = await chunks.next();
      return done === true ? { done } : { done: false, value };
    },
    cancel() {
      response.destroy();
      return Promise.resolve();
    },
  };
}

async function wholeOf(response: Incoming): Promise<ArrayBuffer> {
  const chunks: Uint8Array[] = [];
  for await (const chunk of response) chunks.push(chunk);
  return new Uint8Array(concatBytes(chunks)).buffer;
}

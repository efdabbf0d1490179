/**
 * Keeps one TLS connection per peer URL, because a handshake costs far more CPU time than a join
 * request. Requests must be repeatable, and use the connection one after the other.
 *
 * A request continues after its caller's timeout, and its response is discarded. Overloaded
 * processes would otherwise spend all their time on handshakes that never finish.
 *
 * A dead connection must not hide a new process at its URL, which could found a second
 * cluster. A request uses a new connection if the pooled one fails or is silent for `hedgeMs`, or
 * if the URL's name has moved to another address.
 */
import type { Agent } from "node:http";
import type { Socket } from "node:net";
import { addAbortListener, removeAbortListener } from "../../base/async/abort-listeners.ts";
import { settlesWithin, unlessAborted } from "../../base/async/waiting.ts";
import type { Clock, Timer } from "../../base/clock.ts";
import { ipBytes } from "../../base/net/ip-address.ts";
import { lateBuiltin } from "../../base/system/builtin.ts";
import { sharedLookup } from "../../base/system/lookup.ts";
import { connectToPeer, type TlsIdentity, type TlsMaterial } from "../tls/index.ts";
import { type PeerEndpoint, parsePeerUrl } from "./handshake.ts";

/** Only a handshake checks whether a certificate has expired. */
export const CONNECTION_AGE_MS_MAX = 60_000;
export const CONNECTIONS_MAX = 64;
/** How long a request may continue after its caller has given up. */
export const LINGER_MS = 8000;
/** More silent connections than this indicate overload, which handshakes would make worse. */
export const HEDGES_PER_SECOND_MAX = 4;

interface Connection {
  /** Has only this socket, and unrefs it while it is idle. */
  readonly agent: Agent;
  readonly material: TlsMaterial;
  readonly openedMs: number;
  socket?: Socket;
  /** Resolves when the current request has ended. */
  busy?: Promise<void> | undefined;
}

interface PooledRequest<T> {
  readonly url: string;
  /** How long a pooled connection may be silent before a new one is tried as well. */
  readonly hedgeMs: number | undefined;
  /** Must abort at the caller's deadline. */
  readonly signal: AbortSignal;
  /** Sends the request and reads the whole response. */
  send(agent: Agent | undefined, signal: AbortSignal): Promise<T>;
}

export class ConnectionPool {
  readonly #clock: Clock;
  readonly #tls: TlsIdentity;
  readonly #closed: AbortSignal;
  /** By URL, oldest first. */
  readonly #connections = new Map<string, Connection>();
  #hedgedMs: readonly number[] = [];

  constructor(clock: Clock, tls: TlsIdentity, closed: AbortSignal) {
    this.#clock = clock;
    this.#tls = tls;
    this.#closed = closed;
    addAbortListener(closed, () => {
      for (const url of this.#connections.keys()) this.#remove(url);
    });
  }

  async request<T extends object>(request: PooledRequest<T>): Promise<T> {
    const { url, hedgeMs } = request;
    const endpoint = parsePeerUrl(url);
    if (endpoint === undefined) return request.send(undefined, request.signal);
    const over = new AbortController();
    const attempt = { ...request, signal: over.signal };
    const hedged = async (): Promise<T> => {
      const first = this.#sendOnPooled(endpoint, attempt).catch(() => undefined);
      const isSlow = hedgeMs !== undefined && !(await settlesWithin(this.#clock, hedgeMs, first));
      if (!isSlow || !this.#takeHedge()) return (await first) ?? this.#sendOnNew(endpoint, attempt);
      const second = this.#sendOnNew(endpoint, attempt);
      return Promise.race([second, first.then((late) => late ?? second)]);
    };
    return unlessAborted(hedged(), request.signal).finally(() => over.abort());
  }

  #takeHedge(): boolean {
    const nowMs = this.#clock.monotonicMs();
    const recent = this.#hedgedMs.filter((ms) => nowMs - ms < 1000);
    if (recent.length >= HEDGES_PER_SECOND_MAX) return false;
    this.#hedgedMs = [...recent, nowMs];
    return true;
  }

  /** Undefined if the pool has no usable connection. */
  async #sendOnPooled<T>(endpoint: PeerEndpoint, request: PooledRequest<T>): Promise<T | undefined> {
    const { url, signal } = request;
    const connection = this.#connections.get(url);
    if (!isConnected(connection)) return undefined;
    if (!(await unlessAborted(this.#isCurrent(connection, endpoint), signal))) {
      if (this.#connections.get(url) === connection) this.#remove(url);
      return undefined;
    }
    while (connection.busy !== undefined) await unlessAborted(connection.busy, signal);
    return isConnected(connection) ? this.#sendOn(connection, request) : undefined;
  }

  async #sendOnNew<T>(endpoint: PeerEndpoint, request: PooledRequest<T>): Promise<T> {
    const connection = this.#unconnected(endpoint);
    // A slow connection keeps its place until another one has responded.
    if (!isConnected(this.#connections.get(request.url))) this.#add(request.url, connection);
    return this.#sendOn(connection, request, () => this.#add(request.url, connection));
  }

  #sendOn<T>(connection: Connection, { url, signal, send }: PooledRequest<T>, onResponse?: () => void): Promise<T> {
    signal.throwIfAborted();
    this.#closed.throwIfAborted();
    const isPooled = (): boolean => this.#connections.get(url) === connection;
    const sending = new AbortController();
    const abort = (): void => sending.abort();
    let linger: Timer | undefined;
    const onAbandoned = (): void => {
      if (isPooled() && isConnected(connection)) linger = this.#clock.timer(LINGER_MS, abort);
      else abort();
    };
    addAbortListener(signal, onAbandoned);
    addAbortListener(this.#closed, abort);
    const response = send(connection.agent, sending.signal);
    connection.busy = response
      .then(onResponse, () => connection.agent.destroy())
      .then(() => {
        linger?.cancel();
        removeAbortListener(signal, onAbandoned);
        removeAbortListener(this.#closed, abort);
        connection.busy = undefined;
        if (!isPooled()) connection.agent.destroy();
      });
    return unlessAborted(connection.busy, signal).then(() => response);
  }

  #unconnected(endpoint: PeerEndpoint): Connection {
    const https = lateBuiltin<typeof import("node:https")>("node:https");
    const agent = new https.Agent({ keepAlive: true, maxSockets: 1, timeout: CONNECTION_AGE_MS_MAX });
    const connection: Connection = { agent, material: this.#tls.current(), openedMs: this.#clock.monotonicMs() };
    Object.assign(agent, {
      createConnection: () => {
        connection.socket = connectToPeer(this.#tls, endpoint, this.#clock);
        return connection.socket;
      },
    });
    return connection;
  }

  async #isCurrent({ socket, material, openedMs }: Connection, endpoint: PeerEndpoint): Promise<boolean> {
    if (socket === undefined || material !== this.#tls.current()) return false;
    if (this.#clock.monotonicMs() - openedMs >= CONNECTION_AGE_MS_MAX) return false;
    return "path" in endpoint || ipBytes(endpoint.host) !== undefined || resolvesTo(endpoint.host, socket);
  }

  #add(url: string, connection: Connection): void {
    if (this.#closed.aborted) return;
    this.#remove(url);
    this.#connections.set(url, connection);
    const [oldest = url] = this.#connections.keys();
    if (this.#connections.size > CONNECTIONS_MAX) this.#remove(oldest);
  }

  /** A busy connection is closed when its request has ended. */
  #remove(url: string): void {
    const connection = this.#connections.get(url);
    this.#connections.delete(url);
    if (connection?.busy === undefined) connection?.agent.destroy();
  }
}

/** By TCP. The TLS handshake may still be in progress. */
function isConnected(connection: Connection | undefined): connection is Connection {
  return connection?.socket?.writable === true && !connection.socket.connecting;
}

/** A new connection would try the first address of each family first. */
function resolvesTo(host: string, { remoteAddress, remoteFamily }: Socket): Promise<boolean> {
  const { ADDRCONFIG } = lateBuiltin<typeof import("node:dns")>("node:dns");
  return new Promise((resolve) =>
    sharedLookup(host, { all: true, hints: ADDRCONFIG }, (_error, found) => {
      const first = typeof found === "string" ? undefined : found.find(({ family }) => `IPv${family}` === remoteFamily);
      resolve(first !== undefined && first.address === remoteAddress);
    }),
  );
}

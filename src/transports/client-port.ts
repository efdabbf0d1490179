/**
 * A client listener that serves two protocols on one port. The first bytes of a connection
 * distinguish HTTP/2 with prior knowledge (gRPC) from HTTP/1 (the JSON API and the plain
 * endpoints), also over TLS. Connections are accepted immediately, but are not served until the
 * member is ready.
 */
import type { Socket } from "node:net";
import type { TLSSocket } from "node:tls";
import type { Clock, Timer } from "../base/clock.ts";
import { remoteAddressOf } from "../base/net/remote-address.ts";
import { NO_HANDSHAKE, SLOW_HANDSHAKE } from "../base/net/tls-reasons.ts";
import type { Scheduler } from "../base/scheduler/scheduler.ts";
import { systemScheduler } from "../base/system/scheduler.ts";
import { rejectPlaintext, TLS_HANDSHAKE, TlsAcceptor, type TlsIdentity, type TlsRefusal, type VerifiedPeer } from "../net/tls/index.ts";
import type { ConnectionLimit } from "./connection-limit.ts";
import { isLivenessProbe, respondAlive } from "./early-liveness.ts";
import { HandshakeQueue } from "./handshake-queue.ts";
import { type ListenAddress, Listener } from "./listener.ts";
import { readBuffered } from "./read-buffered.ts";

/** Information about a client connection. */
export interface PortPeer {
  /** `address:port`; empty for a socket file. */
  readonly remote?: string | undefined;
  /** The CommonName of the client's verified certificate, if one was requested. */
  readonly commonName?: string | undefined;
  /**
   * Disables the ping rate limit. On a TLS port that also serves HTTP/1, etcd serves gRPC through
   * Go's HTTP server, which has no such limit, and some clients depend on that.
   */
  readonly pingsFreely?: boolean;
}

export type SocketHandler = (socket: Socket, peer: PortPeer) => void;

export interface ClientPortOptions {
  readonly clock: Clock;
  /** The one of this event loop. Default: one of its own. */
  readonly scheduler?: Scheduler | undefined;
  readonly address: ListenAddress;
  /** Limits the number of connections. Further clients wait. */
  readonly connections: ConnectionLimit;
  /** Handles HTTP/1 connections. If undefined, they are rejected. */
  readonly http: SocketHandler | undefined;
  /** Handles HTTP/2 connections. If undefined, they are rejected. */
  readonly http2: SocketHandler | undefined;
  readonly onError: (error: Error) => void;
  /** Undefined: without TLS. */
  readonly tls?:
    | {
        readonly identity: TlsIdentity;
        readonly onRefused: (refusal: TlsRefusal) => void;
        /** Also serves plaintext clients, which are recognized by their first byte. */
        readonly optional?: boolean;
      }
    | undefined;
}

/**
 * How every HTTP/2 connection with prior knowledge begins (RFC 9113 section 3.4); three bytes are
 * enough to distinguish it from any HTTP/1 method.
 */
const HTTP2_PREFACE = Buffer.from("PRI * HTTP/2.0");
const SNIFF_BYTES = 3;
/**
 * Connection pools open connections long before using them, and etcd allows that. A connection that
 * has sent nothing for this long is closed only if the connection limit is reached.
 */
const FIRST_BYTES_MS = 30_000;
/**
 * Extra time if this process was paused meanwhile, because the client's bytes may not have been
 * read yet.
 */
const SECOND_CHANCE_MS = 1000;

export class ClientPort {
  readonly #options: ClientPortOptions;
  readonly #listener: Listener;
  readonly #sockets = new Set<Socket>();
  readonly #tls: TlsAcceptor | undefined;
  readonly #handshakes: HandshakeQueue;
  readonly #scheduler: Scheduler;
  #open = false;
  /** Each continues a connection that waits for {@link serve}. */
  readonly #waiting = new Map<Socket, () => void>();

  constructor(options: ClientPortOptions) {
    this.#options = options;
    const { tls, http, http2 } = options;
    if (tls !== undefined) {
      this.#tls = new TlsAcceptor({
        ...tls,
        clock: options.clock,
        // Prefer HTTP/2, which serves everything.
        protocols: [...(http2 === undefined ? [] : ["h2"]), ...(http === undefined ? [] : ["http/1.1"])],
        nextSlice: () => this.#handshakes.nextSlice(),
        onSecure: (socket, peer) => this.#secure(socket, peer),
      });
    }
    this.#scheduler = options.scheduler ?? systemScheduler(options.clock);
    this.#handshakes = new HandshakeQueue({
      clock: options.clock,
      scheduler: this.#scheduler,
      handshake: (socket, onOver) => {
        this.#sockets.delete(socket);
        this.#tls?.accept(socket, onOver);
      },
      onSilent: (socket) => {
        tls?.onRefused({ remoteAddress: remoteAddressOf(socket), serverName: "", reason: SLOW_HANDSHAKE });
        socket.destroy();
      },
    });
    this.#listener = new Listener((socket) => this.#accept(socket));
  }

  /** Binds. Connections wait until {@link serve}, except liveness probes without TLS. */
  async listen(): Promise<void> {
    const { address, connections, onError } = this.#options;
    await this.#listener.listen(address, onError);
    connections.add(this.#listener);
  }

  /** The port that was actually bound, or 0 for a Unix socket. */
  get port(): number {
    return this.#listener.port;
  }

  serve(): void {
    this.#open = true;
    const waiting = [...this.#waiting.values()];
    this.#waiting.clear();
    for (const resume of waiting) resume();
  }

  /**
   * Stops accepting and drops the connections that no protocol has taken. Those handed over belong
   * to their handlers.
   */
  async close(): Promise<void> {
    for (const socket of this.#sockets) socket.destroy();
    this.#tls?.close();
    this.#waiting.clear();
    this.#options.connections.remove(this.#listener);
    await this.#listener.close();
  }

  #accept(socket: Socket): void {
    const { connections } = this.#options;
    if (connections.full && !this.#listener.pausable) {
      socket.destroy();
      return;
    }
    this.#scheduler.onAccepted();
    connections.enter(socket);
    this.#keep(socket);
    // A client that has completed a handshake would send its writes, and could not retry them.
    if (this.#tls === undefined) this.#sniff(socket);
    else this.#whenOpen(socket, () => this.#beginTls(socket));
  }

  #whenOpen(socket: Socket, resume: () => void): void {
    if (this.#open) resume();
    else this.#waiting.set(socket, resume);
  }

  /** Tracks the socket until a protocol handler takes it. */
  #keep(socket: Socket): void {
    this.#sockets.add(socket);
    socket.once("close", () => {
      this.#sockets.delete(socket);
      this.#waiting.delete(socket);
    });
    socket.on("error", ignoreReset);
  }

  #beginTls(socket: Socket): void {
    if (socket.destroyed) return;
    const secure = (): void => this.#handshakes.add(socket);
    const { optional, identity, onRefused } = this.#options.tls ?? {};
    const reject = (): void => {
      onRefused?.({ remoteAddress: remoteAddressOf(socket), serverName: "", reason: NO_HANDSHAKE });
      // A socket resumes only after the removal of its "readable" listener has taken effect.
      process.nextTick(() => rejectPlaintext(socket, this.#options.clock));
    };
    if (optional !== true && identity?.isFromSecret !== true) secure();
    else this.#peek(socket, (head) => (head[0] === TLS_HANDSHAKE ? secure : optional === true ? () => this.#sniff(socket) : reject));
  }

  #secure(socket: TLSSocket, peer: VerifiedPeer | undefined): void {
    this.#keep(socket);
    const commonName = peer === undefined || peer.certificate.commonName === "" ? undefined : peer.certificate.commonName;
    // Some clients offer both protocols in ALPN and then speak HTTP/1 anyway.
    this.#sniff(socket, commonName);
  }

  #sniff(socket: Socket, commonName?: string): void {
    this.#peek(socket, (head) => {
      // Too few bytes to decide. Wait for more.
      if (head.byteLength < SNIFF_BYTES && HTTP2_PREFACE.subarray(0, head.byteLength).equals(head)) return undefined;
      const isHttp2 = head.subarray(0, SNIFF_BYTES).equals(HTTP2_PREFACE.subarray(0, SNIFF_BYTES));
      const { http, http2 } = this.#options;
      if (!this.#open && http !== undefined && isLivenessProbe(head)) return () => respondAlive(socket);
      return () => this.#whenOpen(socket, () => this.#dispatch(socket, isHttp2 ? http2 : http, commonName));
    });
  }

  /**
   * Passes the client's first bytes to `decide` until it returns an action. Then puts the bytes
   * back and runs the action.
   */
  #peek(socket: Socket, decide: (head: Buffer) => (() => void) | undefined): void {
    const { clock, connections } = this.#options;
    let timer: Timer;
    const checkAfter = (ms: number): void => {
      const dueMs = clock.monotonicMs() + ms;
      timer = clock.timer(ms, () => {
        if (!connections.full) checkAfter(FIRST_BYTES_MS);
        else if (clock.monotonicMs() - dueMs < SECOND_CHANCE_MS) socket.destroy();
        else checkAfter(SECOND_CHANCE_MS);
      });
    };
    checkAfter(FIRST_BYTES_MS);
    const onClose = (): void => timer.cancel();
    socket.once("close", onClose);
    let head = Buffer.alloc(0);
    const onReadable = (): void => {
      const more = readBuffered(socket);
      if (more === null) return;
      head = Buffer.concat([head, more]);
      const act = decide(head);
      if (act === undefined) return;
      socket.off("readable", onReadable);
      socket.off("close", onClose);
      timer.cancel();
      socket.unshift(head);
      act();
    };
    socket.on("readable", onReadable);
    // A socket that was accepted in the paused state begins to read with this.
    socket.read(0);
  }

  #dispatch(socket: Socket, handler: SocketHandler | undefined, commonName: string | undefined): void {
    this.#sockets.delete(socket);
    socket.off("error", ignoreReset);
    const { http } = this.#options;
    const secure = (socket as Partial<TLSSocket>).encrypted === true;
    if (handler === undefined) socket.destroy();
    else handler(socket, { commonName, remote: remoteAddressOf(socket), pingsFreely: secure && http !== undefined });
  }
}

/** A client that disconnects before sending anything is not worth logging. */
function ignoreReset(): void {
  // "close" follows and cleans up.
}

/**
 * An HTTP/2 connection to one gRPC server. It connects on demand, reconnects after a failure, and
 * closes if the server stops responding to pings.
 */

import { type ClientHttp2Session, type ClientHttp2Stream, connect, type Settings } from "node:http2";
import { connect as connectSocket, type Socket } from "node:net";
import type { Clock, Timer } from "../../base/clock.ts";
import { OUT_OF_SERVICE_SETTING } from "../../base/net/service-setting.ts";
import type { TlsOptions } from "../../base/net/tls-options.ts";
import { sharedLookup } from "../../base/system/lookup.ts";
import { type Address, authorityOf } from "./address.ts";
import { GrpcCall } from "./call.ts";
import type { Failure } from "./failure.ts";
import type { Codec } from "./framing.ts";
import { secureSocket } from "./secure-socket.ts";

/** The minimum keep-alive interval. Servers penalize more frequent pings. */
export const KEEPALIVE_MIN_MS = 10_000;

export interface ConnectionOptions {
  readonly clock: Clock;
  /** Used if the address is secure. */
  readonly tls?: TlsOptions | undefined;
  /** Opens the socket, instead of connecting to the address. It throws if there is no server. */
  readonly dial?: (() => Socket) | undefined;
  readonly connectTimeoutMs: number;
  /** The maximum size of a received message. */
  readonly messageBytesMax: number;
  /** Headers sent with every call. Names must be lowercase. */
  readonly headers: Readonly<Record<string, string>>;
  /**
   * Pings every `everyMs` and closes the connection after `timeoutMs` without a response. If
   * undefined, only {@link Connection.probe} pings. `whileCalling` suppresses pings while no call
   * is active, because servers penalize those.
   */
  readonly keepalive?: { readonly everyMs: number; readonly timeoutMs: number; readonly whileCalling?: boolean } | undefined;
  /** Converts a failure into the error that callers get. Called once per failure. */
  readonly failed: (failure: Failure) => Error;
}

export interface CallOptions {
  readonly signal?: AbortSignal | undefined;
  /**
   * The time remaining until the caller's deadline, after which the server may abandon the call.
   * Locally, only the signal ends the call.
   */
  readonly timeoutMs?: number | undefined;
  readonly headers?: Readonly<Record<string, string>> | undefined;
}

/**
 * The flow-control window of each stream and of the connection. It is large so that multi-megabyte
 * responses do not keep stalling.
 */
const WINDOW_BYTES = 4 * 1024 * 1024;
/**
 * Node rejects new streams above this session memory. Ordinary large values exceed its default of
 * 10.
 */
const SESSION_MEGABYTES_MAX = 4096;
/** `grpc-timeout` allows at most eight digits. */
const TIMEOUT_MS_MAX = 99_999_999;
/** The timeout of the ping that follows a timed-out call. */
const PROBE_MS = 3000;
/** The minimum interval between probes. Servers penalize pings more frequent than every 5 s. */
const PROBE_PAUSE_MS = 6000;

/** An established connection, on which the server has sent its SETTINGS. */
interface Established {
  readonly session: ClientHttp2Session;
  readonly socket: Socket;
}

export class Connection {
  readonly #address: Address;
  readonly #options: ConnectionOptions;
  #tls: TlsOptions;
  #established: Established | undefined;
  #connecting: Promise<void> | undefined;
  /** The close functions of all open connections, including those draining after GOAWAY. */
  readonly #ends = new Set<(failure?: Error) => void>();
  #closed = false;
  #wasOutOfService = false;
  /** The number of active calls. Counted only with `whileCalling`. */
  #calls = 0;
  #probedMs = Number.NEGATIVE_INFINITY;

  constructor(address: Address, options: ConnectionOptions) {
    this.#address = address;
    this.#options = options;
    this.#tls = options.tls ?? {};
  }

  /** Whether the connection is established and accepts calls. */
  get ready(): boolean {
    return this.#usable !== undefined;
  }

  /** The member has said that it cannot serve. It closes the connection when that changes. */
  get isOutOfService(): boolean {
    return this.#wasOutOfService && this.ready;
  }

  get #usable(): Established | undefined {
    const established = this.#established;
    return established === undefined || established.session.closed || established.session.destroyed ? undefined : established;
  }

  /** Connects, or rejects with the cause of the failure. Concurrent callers share one attempt. */
  connect(): Promise<void> {
    if (this.ready) return Promise.resolve();
    if (this.#tls.secrets !== undefined) return this.#issueCertificates().then(() => this.connect());
    if (this.#closed)
      return Promise.reject(this.#options.failed({ kind: "unreachable", timedOut: false, afterHandshake: false, cause: undefined }));
    this.#connecting ??= this.#open().finally(() => {
      this.#connecting = undefined;
    });
    return this.#connecting;
  }

  /**
   * Starts a call on the established connection. Call {@link connect} first. Without a connection,
   * this throws as if the server had rejected the stream.
   */
  call<Response>(path: string, response: Codec<Response>, options: CallOptions): GrpcCall<Response> {
    const { messageBytesMax, failed } = this.#options;
    return new GrpcCall(this.#request(path, options), { response, messageBytesMax, signal: options.signal, failed });
  }

  #request(path: string, { timeoutMs, headers }: CallOptions): ClientHttp2Stream {
    const { failed } = this.#options;
    const session = this.#usable?.session;
    if (session === undefined) throw failed({ kind: "refused", cause: undefined });
    const all: Record<string, string> = {
      ":method": "POST",
      ":scheme": this.#scheme,
      ":authority": authorityOf(this.#address),
      ":path": path,
      te: "trailers",
      "content-type": "application/grpc",
      ...this.#options.headers,
      ...headers,
    };
    if (timeoutMs !== undefined) all["grpc-timeout"] = `${Math.min(Math.max(1, Math.ceil(timeoutMs)), TIMEOUT_MS_MAX)}m`;
    try {
      const stream = session.request(all, { endStream: false });
      if (this.#options.keepalive?.whileCalling === true) this.#count(stream);
      return stream;
    } catch (error) {
      // The connection has just closed.
      throw failed({ kind: "refused", cause: error as Error });
    }
  }

  #count(stream: ClientHttp2Stream): void {
    this.#calls += 1;
    stream.once("close", () => {
      this.#calls -= 1;
    });
  }

  /** Pings the server after a call timed out. Without a response, the next call reconnects. */
  probe(): void {
    const established = this.#usable;
    const nowMs = this.#options.clock.monotonicMs();
    if (established === undefined || nowMs - this.#probedMs < PROBE_PAUSE_MS) return;
    this.#probedMs = nowMs;
    this.#ping(established, PROBE_MS);
  }

  close(): void {
    this.#closed = true;
    for (const end of [...this.#ends]) end();
  }

  get #scheme(): "http" | "https" {
    return this.#address.secure ? "https" : "http";
  }

  /** Sends a ping, and closes the connection if no bytes at all arrive for `withinMs`. */
  #ping({ session, socket }: Established, withinMs: number): void {
    const { clock } = this.#options;
    let bytesSeen = socket.bytesRead;
    let timer: Timer;
    const check = (): void => {
      // The ACK may be queued after a lot of data. Any incoming bytes show that the server is
      // alive.
      if (socket.bytesRead === bytesSeen) {
        session.destroy(new Error("keepalive ping failed to receive ACK within timeout"));
        return;
      }
      bytesSeen = socket.bytesRead;
      timer = clock.timer(withinMs, check);
    };
    timer = clock.timer(withinMs, check);
    const done = (): void => {
      timer.cancel();
      socket.off("close", done);
    };
    socket.once("close", done);
    session.ping(done);
  }

  #keepAlive(established: Established): void {
    const { clock, keepalive } = this.#options;
    if (keepalive === undefined) return;
    const { session } = established;
    const sendKeepAlive = (): void => {
      if (session.closed || session.destroyed) return;
      if (keepalive.whileCalling !== true || this.#calls > 0) this.#ping(established, keepalive.timeoutMs);
      timer = clock.timer(keepalive.everyMs, sendKeepAlive);
    };
    let timer = clock.timer(keepalive.everyMs, sendKeepAlive);
    session.once("close", () => timer.cancel());
  }

  async #issueCertificates(): Promise<void> {
    const { withCertificates } = await import("../tls/secret/client.ts");
    if (this.#tls.secrets !== undefined) this.#tls = withCertificates(this.#tls);
  }

  #open(): Promise<void> {
    const { clock, connectTimeoutMs, failed } = this.#options;
    return new Promise((resolve, reject) => {
      const socket = this.#dial() ?? this.#socket();
      const session = connect(`${this.#scheme}://${authorityOf(this.#address)}`, {
        createConnection: () => socket,
        settings: { enablePush: false, initialWindowSize: WINDOW_BYTES, customSettings: { [OUT_OF_SERVICE_SETTING]: 1 } },
        remoteCustomSettings: [OUT_OF_SERVICE_SETTING],
        maxSessionMemory: SESSION_MEGABYTES_MAX,
      });
      const established: Established = { session, socket };
      let isEstablished = false;
      let timedOut = false;
      let afterHandshake = false;
      socket.once("secureConnect", () => {
        afterHandshake = true;
      });
      const timer = clock.timer(connectTimeoutMs, () => {
        timedOut = true;
        end();
      });
      // Node's session does not always report that its socket closed, for example when the
      // certificate is rejected after the TLS handshake.
      const end = (cause?: Error): void => {
        if (!this.#ends.delete(end)) return;
        timer.cancel();
        if (this.#established === established) this.#established = undefined;
        if (!isEstablished) reject(failed({ kind: "unreachable", timedOut, afterHandshake, cause }));
        session.destroy(cause);
        socket.destroy();
      };
      this.#ends.add(end);
      socket.on("error", end);
      socket.on("close", () => end());
      session.on("error", end);
      session.once("close", () => end());
      // The server's SETTINGS frame confirms that it speaks HTTP/2.
      session.once("remoteSettings", ({ customSettings }: Settings) => {
        timer.cancel();
        if (session.destroyed) return;
        session.setLocalWindowSize(WINDOW_BYTES);
        isEstablished = true;
        this.#established = established;
        this.#wasOutOfService = customSettings?.[OUT_OF_SERVICE_SETTING] === 1;
        this.#keepAlive(established);
        resolve();
      });
      session.on("goaway", () => {
        // Active calls may finish on this connection. New calls need another one.
        if (this.#established === established) this.#established = undefined;
        session.close();
      });
    });
  }

  #dial(): Socket | undefined {
    const { dial, failed } = this.#options;
    try {
      return dial?.();
    } catch (cause) {
      throw failed({ kind: "unreachable", timedOut: false, afterHandshake: false, cause: cause as Error });
    }
  }

  #socket(): Socket {
    const { secure, host, port, path } = this.#address;
    if (secure) return secureSocket(this.#address, this.#tls, this.#options.clock, ["h2"]);
    return path === undefined ? connectSocket({ host, port, noDelay: true, lookup: sharedLookup }) : connectSocket({ path });
  }
}

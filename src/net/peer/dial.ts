import * as http from "node:http";
import type { Socket } from "node:net";
import type { Duplex } from "node:stream";
import { addAbortListener, removeAbortListener } from "../../base/async/abort-listeners.ts";
import type { Clock } from "../../base/clock.ts";
import type { TlsIdentity } from "../tls/index.ts";
import { PeerRefusedError } from "./errors.ts";
import { offers, type PeerEndpoint, remoteTlsError, senderOf } from "./handshake.ts";
import { openRequest, withEndpoint } from "./open-request.ts";
import { responseTimer } from "./response-timer.ts";

export interface DialOptions {
  readonly url: string;
  readonly path: string;
  /** The acceptable protocols, as in the Upgrade header. */
  readonly protocol: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly timeoutMs: number;
  readonly clock: Clock;
  readonly signal: AbortSignal;
  readonly tls: TlsIdentity | undefined;
  /** Where the connection comes from; default: the system's choice. */
  readonly localAddress: string | undefined;
}

export interface DialledConnection {
  readonly socket: Duplex;
  readonly route: "upgrade" | "tunnel" | "dial-back" | "dial-back-without-tls";
  /** The protocol that the peer chose. */
  readonly protocol: string;
  /** Bytes that came together with the 101. */
  readonly head: Uint8Array;
  /** Identifies the process that responded. */
  readonly instance: string | undefined;
}

const REFUSAL_TEXT_BYTES_MAX = 1024;
/**
 * An overloaded peer still pays for an abandoned TLS handshake, so an early retry slows it down.
 */
const TLS_TIMEOUT_FACTOR = 5;

/**
 * Opens a connection and upgrades it. Rejects with {@link PeerRefusedError} if the response is not
 * 101, with the platform's error if the peer is unreachable, and with the signal's reason if
 * aborted. Closes the socket when it rejects.
 */
export function dial(options: DialOptions): Promise<DialledConnection> {
  return withEndpoint(options, true, (endpoint) => upgrade(endpoint, options));
}

/** As {@link dial}, inside a connection that is already open. */
export function dialOver(socket: Duplex, options: DialOptions): Promise<DialledConnection> {
  const open: typeof openRequest = (_endpoint, _dialler, request, fail) =>
    http.request({ ...request, createConnection: () => socket }).on("error", fail);
  return upgrade({ secure: false, path: "" }, options, open).then(
    (dialled) => ({ ...dialled, route: "dial-back" }),
    (error: unknown) => {
      socket.destroy();
      throw error;
    },
  );
}

function upgrade(endpoint: PeerEndpoint, options: DialOptions, open: typeof openRequest = openRequest): Promise<DialledConnection> {
  const { signal } = options;
  if (signal.aborted) return Promise.reject(signal.reason);
  return new Promise<DialledConnection>((resolve, reject) => {
    const request = open(endpoint, options, { path: options.path, headers: { ...options.headers } }, (error) => fail(error));
    let settled = false;
    const settle = (act: () => void): void => {
      if (settled) return;
      settled = true;
      timer.cancel();
      removeAbortListener(signal, onAbort);
      act();
    };
    const fail = (error: unknown): void =>
      settle(() => {
        request.destroy();
        reject(error);
      });
    const onAbort = (): void => fail(signal.reason);
    const timer = responseTimer(request, endpoint, { ...options, tlsTimeoutMs: TLS_TIMEOUT_FACTOR * options.timeoutMs }, fail);
    addAbortListener(signal, onAbort);

    request.on("upgrade", (response, socket: Socket, head: Buffer) => {
      const protocol = response.headers.upgrade?.toLowerCase() ?? "";
      if (settled || !offers(options.protocol, protocol)) {
        socket.destroy();
        fail(new Error("upgraded to another protocol"));
        return;
      }
      settle(() => resolve({ socket, protocol, head, instance: senderOf(response.headers).instance, route: "upgrade" }));
    });
    request.on("response", (response) => {
      const pieces: Buffer[] = [];
      let bytes = 0;
      const refuse = (): void => {
        const text = Buffer.concat(pieces).subarray(0, REFUSAL_TEXT_BYTES_MAX).toString("utf8").trim();
        fail(remoteTlsError(response.statusCode, text) ?? new PeerRefusedError(response.statusCode ?? 0, text, response.headers));
      };
      response.on("data", (piece: Buffer) => {
        pieces.push(piece);
        bytes += piece.byteLength;
        if (bytes >= REFUSAL_TEXT_BYTES_MAX) refuse();
      });
      response.on("end", refuse);
      response.on("error", fail);
    });
    request.end();
  });
}

/** The TLS listener of a peer port. */
import type * as http from "node:http";
import * as net from "node:net";
import type { Clock, Timer } from "../../base/clock.ts";
import { remoteAddressOf } from "../../base/net/remote-address.ts";
import { NO_HANDSHAKE } from "../../base/net/tls-reasons.ts";
import { rejectPlaintext, TLS_HANDSHAKE, TlsAcceptor, type TlsIdentity, type TlsMaterial, type TlsRefusal } from "../tls/index.ts";
import { CONNECTION_AGE_MS_MAX } from "./connection-pool.ts";
import { BAD_CERTIFICATE_ANSWER } from "./handshake.ts";
import { JOIN_PATH } from "./join-requests.ts";

export const HEADERS_TIMEOUT_MS = 10_000;

export interface SecureListenerOptions {
  readonly clock: Clock;
  readonly identity: TlsIdentity;
  readonly allowsPlaintext: boolean;
  readonly settings: net.ServerOpts;
  onRefused(refusal: TlsRefusal): void;
  onServerName?(name: string): void;
}

interface Connection {
  readonly material: TlsMaterial;
  readonly openedMs: number;
  /** For the headers of the next request. */
  deadline: Timer;
  isUsed: boolean;
}

/**
 * Listens on behalf of `web`, and passes it the connections that are accepted. A connection stays
 * open only after a join request. Add the handlers of `web` after this call. They must ignore a
 * request whose socket is destroyed.
 */
export function secureListener(
  web: http.Server,
  { clock, identity, allowsPlaintext, settings, onRefused, onServerName }: SecureListenerOptions,
): net.Server {
  // Node enforces no header timeout for a server that does not listen itself. The deadline here
  // also limits the idle time between two requests.
  web.keepAliveTimeout = 0;
  const connections = new WeakMap<net.Socket, Connection>();
  web.on("upgrade", ({ socket }) => beginRequest(socket));
  web.on("request", ({ socket, url }, response) => {
    const connection = beginRequest(socket);
    if (connection === undefined || url !== JOIN_PATH || clock.monotonicMs() - connection.openedMs >= CONNECTION_AGE_MS_MAX) {
      response.setHeader("Connection", "close");
      return;
    }
    response.once("finish", () => {
      connection.deadline.cancel();
      if (!socket.destroyed) connection.deadline = clock.timer(HEADERS_TIMEOUT_MS, () => socket.destroy());
    });
  });

  function beginRequest(socket: net.Socket): Connection | undefined {
    const connection = connections.get(socket);
    if (connection === undefined) return undefined;
    connection.deadline.cancel();
    // The peer's certificate may have been revoked, so it must make a new handshake.
    if (connection.isUsed && connection.material !== identity.current()) socket.destroy();
    connection.isUsed = true;
    return connection;
  }

  function deadlineFor(socket: net.Socket): Timer {
    const deadline = clock.timer(HEADERS_TIMEOUT_MS, () => socket.destroy());
    socket.once("close", () => deadline.cancel());
    return deadline;
  }

  function serve(socket: net.Socket, material: TlsMaterial): void {
    const connection = { material, openedMs: clock.monotonicMs(), deadline: deadlineFor(socket), isUsed: false };
    connections.set(socket, connection);
    socket.once("close", () => connection.deadline.cancel());
    web.emit("connection", socket);
  }

  const acceptor = new TlsAcceptor({
    clock,
    identity,
    protocols: ["http/1.1"],
    onSecure: (socket, _peer, material) => serve(socket, material),
    onRefused,
    onServerName,
    farewell: BAD_CERTIFICATE_ANSWER,
  });
  if (identity.plaintext === undefined) return net.createServer(settings, (socket) => acceptor.accept(socket));
  return net.createServer(settings, (socket) => {
    const deadline = deadlineFor(socket);
    socket.on("error", () => socket.destroy());
    socket.once("data", (head: Buffer) => {
      deadline.cancel();
      socket.pause();
      socket.unshift(head);
      if (head[0] === TLS_HANDSHAKE) acceptor.accept(socket);
      else if (allowsPlaintext) {
        serve(socket, identity.current());
        socket.resume();
      } else {
        onRefused({ remoteAddress: remoteAddressOf(socket), serverName: "", reason: NO_HANDSHAKE });
        rejectPlaintext(socket, clock);
      }
    });
  });
}

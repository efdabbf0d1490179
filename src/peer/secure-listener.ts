/** The TLS listener of a peer port. */
import type * as http from "node:http";
import * as net from "node:net";
import type { Clock, Timer } from "../base/clock.ts";
import { remoteAddressOf } from "../base/net/remote-address.ts";
import { NO_HANDSHAKE } from "../base/net/tls-reasons.ts";
import { rejectPlaintext, TLS_HANDSHAKE, TlsAcceptor, type TlsIdentity, type TlsRefusal } from "../tls/index.ts";
import { BAD_CERTIFICATE_ANSWER } from "./handshake.ts";

export const HEADERS_TIMEOUT_MS = 10_000;

export interface SecureListenerOptions {
  readonly clock: Clock;
  readonly identity: TlsIdentity;
  readonly allowsPlaintext: boolean;
  readonly settings: net.ServerOpts;
  onRefused(refusal: TlsRefusal): void;
}

/** Listens on behalf of `web`, and passes it the connections that are accepted. */
export function secureListener(
  web: http.Server,
  { clock, identity, allowsPlaintext, settings, onRefused }: SecureListenerOptions,
): net.Server {
  // Node enforces no timeouts for a server that does not listen itself. With one request per
  // connection, one deadline suffices.
  web.maxRequestsPerSocket = 1;
  const awaited = new WeakMap<net.Socket, Timer>();
  web.on("request", (request) => awaited.get(request.socket)?.cancel());
  web.on("upgrade", (request) => awaited.get(request.socket)?.cancel());

  function deadlineFor(socket: net.Socket): Timer {
    const deadline = clock.timer(HEADERS_TIMEOUT_MS, () => socket.destroy());
    socket.once("close", () => deadline.cancel());
    return deadline;
  }

  function serve(socket: net.Socket): void {
    awaited.set(socket, deadlineFor(socket));
    web.emit("connection", socket);
  }

  const acceptor = new TlsAcceptor({
    clock,
    identity,
    protocols: ["http/1.1"],
    onSecure: serve,
    onRefused,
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
        serve(socket);
        socket.resume();
      } else {
        onRefused({ remoteAddress: remoteAddressOf(socket), serverName: "", reason: NO_HANDSHAKE });
        rejectPlaintext(socket, clock);
      }
    });
  });
}

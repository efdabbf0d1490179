/**
 * The loopback port on which the host of `joinCluster` serves the other processes of its data
 * directory. It speaks TLS with a pre-shared key, which is random for each start and is published
 * only in a private file of that directory.
 *
 * Invariant: no request crosses a connection unless both sides have the key. That keeps out other
 * users and web pages, and also a program that takes over the port of a dead host.
 *
 * A Unix socket would need fallbacks for long paths, for volumes without sockets, and for Windows.
 */
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import type { AddressInfo, Socket } from "node:net";
import { connect, createServer, type Server, type TLSSocket } from "node:tls";
import type { WorkerAccess } from "../handle/etcd-server.ts";

const HOST = "127.0.0.1";
const KEY_BYTES = 32;
/** TLS 1.3 would let a server present a certificate instead of the key. */
const KEY_ONLY = { ciphers: "PSK-AES128-GCM-SHA256", minVersion: "TLSv1.2", maxVersion: "TLSv1.2" } as const;
const HANDSHAKE_MS = 10_000;
const CONNECTIONS_MAX = 1024;

export interface WorkerPortHandlers {
  onGrpc(socket: Socket): void;
  onHttp(socket: Socket): void;
  onError(error: Error): void;
}

export class WorkerPort {
  readonly #key = randomBytes(KEY_BYTES);
  readonly #handlers: WorkerPortHandlers;
  readonly #server: Server;
  readonly #sockets = new Set<Socket>();

  constructor(handlers: WorkerPortHandlers) {
    this.#handlers = handlers;
    this.#server = createServer(
      { ...KEY_ONLY, pskCallback: () => this.#key, ALPNProtocols: ["h2", "http/1.1"], handshakeTimeout: HANDSHAKE_MS, noDelay: true },
      (socket) => (socket.alpnProtocol === "h2" ? handlers.onGrpc(socket) : handlers.onHttp(socket)),
    );
    this.#server.maxConnections = CONNECTIONS_MAX;
    // Node leaves the socket open after a handshake timeout.
    this.#server.on("tlsClientError", (_error, socket) => socket.destroy());
    this.#server.on("connection", (socket: Socket) => {
      this.#sockets.add(socket);
      socket.once("close", () => this.#sockets.delete(socket));
    });
  }

  /** @throws the system's error */
  async listen(): Promise<WorkerAccess> {
    // Without `exclusive`, the primary of `node:cluster` would own the socket.
    await once(this.#server.listen({ host: HOST, port: 0, exclusive: true }), "listening");
    this.#server.on("error", this.#handlers.onError);
    return { port: (this.#server.address() as AddressInfo).port, key: this.#key.toString("hex") };
  }

  /** Stops accepting immediately, and drops the connections that remain after `drained`. */
  async close(drained: Promise<unknown>): Promise<void> {
    const closed = new Promise((resolve) => this.#server.close(resolve));
    await Promise.allSettled([drained]);
    for (const socket of this.#sockets) socket.destroy();
    await closed;
  }
}

/** The socket holds back writes until the other side has proved that it has the key. */
export function dialWorkerPort({ port, key }: WorkerAccess, protocol: "h2" | "http/1.1"): TLSSocket {
  return connect({
    ...{ ...KEY_ONLY, host: HOST, port, ALPNProtocols: [protocol] },
    pskCallback: () => ({ identity: "worker", psk: Buffer.from(key, "hex") }),
    // There is no certificate, so there is no name to check and no CA to load.
    checkServerIdentity: () => undefined,
    ca: [],
  }).setNoDelay(true);
}

/**
 * A listening socket that can pause accepting. As with etcd, clients then wait in the kernel's
 * backlog, connected and at no cost to this process.
 *
 * Node has no public API for this, so it uses the underlying handle. If that handle was opened like
 * a connection's, `readStart` and `readStop` start and stop accepting. On a Node version without
 * this, all connections are accepted.
 */

import * as net from "node:net";
import { bindFirst, hostsToBind } from "../base/net/wildcard.ts";
import { rejectOn } from "../base/system/runtime.ts";
import { removeStaleSocket } from "../base/system/socket-file.ts";

export type ListenAddress =
  /**
   * `reusePort` sets SO_REUSEPORT. The host 0.0.0.0 includes
   * IPv6, unless `isIpv4Only` is set.
   */
  | {
      readonly kind: "tcp";
      readonly host: string;
      readonly port: number;
      readonly reusePort?: boolean | undefined;
      readonly isIpv4Only?: boolean;
    }
  | { readonly kind: "unix"; readonly path: string };

/** The listen backlog. The kernel has its own limit, usually the same. */
const BACKLOG = 4096;
/** UV_TCP_REUSEPORT of libuv. */
const REUSE_PORT = 2;

interface Handle {
  readonly fd: number;
  open(fd: number): number;
  readStart(): number;
  readStop(): number;
  close(): void;
}

/** An address in Node's internal form. For a Unix socket it is the path, -1 and -1. */
type Place = readonly [address: string, port: number, family: number];

/** Private Node APIs, present in all versions since 2012. */
interface NodeInside {
  /** Binds. Returns a number on failure. */
  _createServerHandle?(...rest: [...place: Place, fd: undefined, flags: number]): Handle | number;
}
interface ServerInside {
  _handle: Handle | null;
  /** Listens with `_handle`. */
  _listen2?(...rest: [...place: Place, backlog: number]): void;
}

export class Listener {
  readonly #server: net.Server;
  #handle: Handle | undefined;
  #paused = false;

  constructor(onConnection: (socket: net.Socket) => void) {
    this.#server = net.createServer({ noDelay: true, keepAlive: true, pauseOnConnect: true }, onConnection);
  }

  /** @throws the system error if the address cannot be bound. `onError` receives later errors. */
  async listen(address: ListenAddress, onError: (error: Error) => void): Promise<void> {
    rejectOn(["deno"], "a listen URL");
    if (address.kind === "unix") {
      await removeStaleSocket(address.path);
      await this.#listenAt(address);
    } else await bindFirst(hostsToBind(address), (host) => this.#listenAt({ ...address, host }), process.platform);
    this.#server.on("error", onError);
  }

  async #listenAt(address: ListenAddress): Promise<void> {
    if (await this.#listenWithOwnHandle(address)) return;
    const place = address.kind === "unix" ? { path: address.path } : { host: address.host, port: address.port };
    // Without `exclusive`, the workers of `node:cluster` would share one socket.
    await this.#listening(() => this.#server.listen({ ...place, backlog: BACKLOG, exclusive: true }));
  }

  /** The port that was actually bound, or 0 for a Unix socket. */
  get port(): number {
    const address = this.#server.address();
    return typeof address === "object" && address !== null ? address.port : 0;
  }

  /** False: accepting cannot be paused. */
  get pausable(): boolean {
    return this.#handle !== undefined;
  }

  pause(): void {
    if (this.#paused || this.#handle === undefined || !this.#server.listening) return;
    this.#paused = true;
    // `readStop` has an effect only after `readStart`.
    this.#handle.readStart();
    this.#handle.readStop();
  }

  resume(): void {
    if (!this.#paused || !this.#server.listening) return;
    this.#paused = false;
    this.#handle?.readStart();
  }

  /** Resolves when the last connection that was accepted has ended. */
  async close(): Promise<void> {
    if (!this.#server.listening) return;
    await new Promise<void>((resolve) => {
      this.#server.close(() => resolve());
    });
  }

  /** Returns false on failure. The caller then uses the public API, which reports the error. */
  async #listenWithOwnHandle(address: ListenAddress): Promise<boolean> {
    const server = this.#server as net.Server & ServerInside;
    if (server._listen2 === undefined) return false;
    const bound = await bind(address);
    if (bound === undefined) return false;
    server._handle = bound.handle;
    try {
      // When this fails the handle has been closed.
      await this.#listening(() => server._listen2?.(...bound.place, BACKLOG));
    } catch {
      return false;
    }
    this.#handle = bound.handle;
    return true;
  }

  #listening(listen: () => void): Promise<void> {
    return new Promise((resolve, reject) => {
      const settle = (error?: Error): void => {
        this.#server.off("error", settle);
        this.#server.off("listening", settle);
        if (error === undefined) resolve();
        else reject(error);
      };
      this.#server.once("error", settle);
      this.#server.once("listening", settle);
      listen();
    });
  }
}

async function bind(address: ListenAddress): Promise<{ readonly handle: Handle; readonly place: Place } | undefined> {
  const make = (net as NodeInside)._createServerHandle;
  // Workers of `node:cluster` share the primary's sockets.
  if (make === undefined || process.platform === "win32" || process.env.NODE_UNIQUE_ID !== undefined) return undefined;
  const place = await placeOf(address);
  if (place === undefined) return undefined;
  const handle = make(...place, undefined, address.kind === "tcp" && address.reusePort === true ? REUSE_PORT : 0);
  if (typeof handle === "number") return undefined;
  if (typeof handle.readStop === "function" && handle.open?.(handle.fd) === 0) return { handle, place };
  handle.close();
  return undefined;
}

async function placeOf(address: ListenAddress): Promise<Place | undefined> {
  if (address.kind === "unix") return [address.path, -1, -1];
  const { lookup } = await import("node:dns/promises");
  const found = await lookup(address.host).catch(() => undefined);
  return found && [found.address, address.port, found.family];
}

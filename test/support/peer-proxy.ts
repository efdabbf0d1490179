/**
 * Stands in front of a member's peer port and knows, from the requests on each connection, which
 * member dialled it: so every directed link can be cut, delayed or left half-open by itself. Where
 * members speak TLS it does so with both sides, because requests could not be read otherwise.
 *
 * A link is that on which one member talks to another. Who talks dials; only etcd's streams and
 * dial-backs are dialled by who listens.
 */
import { connect, createServer, type Server, type Socket } from "node:net";
import * as tls from "node:tls";
import type { Credentials } from "./requests.ts";
import { sleep } from "./waiting.ts";

/**
 * What a link does. "cut": connections are closed and refused. "silent": connections stay, nothing
 * gets through in either direction until the link is open again; then what was held back arrives,
 * as TCP sends it again. "mute": the same, but answers get through. "forgotten": connections stay,
 * and nothing gets through on them ever again, as when something on the way has lost track of them;
 * etcd does not notice that. With `delayMs` everything arrives later, in order.
 */
export interface LinkState {
  readonly kind: "open" | "cut" | "silent" | "mute" | "forgotten";
  readonly delayMs?: number;
}

const OPEN: LinkState = { kind: "open" };
const HEAD_BYTES_MAX = 65_536;
/** A stalled receiver must not make the proxy keep everything. */
const BUFFERED_MAX = 64 << 20;

/** How the links between members are, by their names. */
export class LinkStates {
  readonly #states = new Map<string, LinkState>();

  set(from: string, to: string, state: LinkState): void {
    this.#states.set(`${from} ${to}`, state);
  }

  get(from: string, to: string): LinkState {
    return this.#states.get(`${from} ${to}`) ?? OPEN;
  }
}

interface Connection {
  /** As the dialler said it; unknown until a request names it, which etcd's probes do not. */
  dialler: { readonly id: string; readonly listens: boolean } | undefined;
  forgotten: boolean;
  /** Sends what was held back, if that may pass now. */
  readonly flush: (() => void)[];
  readonly near: Socket;
  readonly far: Socket;
}

export interface PeerProxyOptions {
  readonly port: number;
  readonly target: number;
  /** Name of the member behind it. */
  readonly name: string;
  readonly states: LinkStates;
  /** Turns a member's hexadecimal id into its name. */
  readonly names: (id: string) => string | undefined;
  /** With them both sides must show a certificate of their authority. */
  readonly credentials: Credentials | undefined;
}

export class PeerProxy {
  readonly #options: PeerProxyOptions;
  readonly #server: Server;
  readonly #connections = new Set<Connection>();
  readonly #waiting = new Set<Socket>();

  constructor(options: PeerProxyOptions) {
    this.#options = options;
    const { credentials, port } = options;
    const accept = (socket: Socket): void => this.#accept(socket);
    this.#server = credentials === undefined ? createServer(accept) : tls.createServer({ ...credentials, requestCert: true }, accept);
    this.#server.listen(port, "127.0.0.1");
  }

  /** States have changed. */
  apply(): void {
    for (const connection of this.#connections) {
      if (this.#state(connection).kind === "cut") destroy(connection);
      for (const flush of connection.flush) flush();
    }
  }

  close(): void {
    this.#server.close();
    for (const socket of this.#waiting) socket.destroy();
    for (const connection of this.#connections) destroy(connection);
  }

  #accept(near: Socket): void {
    let head = Buffer.alloc(0);
    near.setNoDelay(true);
    this.#waiting.add(near);
    const drop = (): void => void near.destroy();
    const take = (bytes: Buffer): void => {
      head = Buffer.concat([head, bytes]);
      if (head.indexOf("\r\n\r\n") < 0) {
        if (head.length > HEAD_BYTES_MAX) near.destroy();
        return;
      }
      near.removeListener("data", take);
      near.removeListener("error", drop);
      near.pause();
      this.#waiting.delete(near);
      this.#connect(near, head);
    };
    near.on("data", take);
    near.on("error", drop);
    near.on("close", () => this.#waiting.delete(near));
  }

  /** Asked anew each time: members dial each other long before anybody knows their ids. */
  #state({ dialler }: Connection): LinkState {
    const { name, names, states } = this.#options;
    const other = dialler === undefined ? undefined : names(dialler.id.replace(/^0+/, ""));
    if (dialler === undefined || other === undefined) return OPEN;
    return dialler.listens ? states.get(name, other) : states.get(other, name);
  }

  #connect(near: Socket, head: Buffer): void {
    const { target, credentials } = this.#options;
    const to = { port: target, host: "127.0.0.1" };
    const far = credentials === undefined ? connect(to) : tls.connect({ ...to, ...credentials });
    far.setNoDelay(true);
    const connection: Connection = { dialler: diallerOf(head), forgotten: false, flush: [], near, far };
    this.#connections.add(connection);
    for (const socket of [near, far]) {
      socket.on("error", () => destroy(connection));
      socket.on("close", () => {
        this.#connections.delete(connection);
        destroy(connection);
      });
    }
    this.#pipe(connection, near, far, head);
    this.#pipe(connection, far, near);
    near.resume();
  }

  #pipe(connection: Connection, source: Socket, sink: Socket, first?: Buffer): void {
    const isRequest = source === connection.near;
    let last = Promise.resolve();
    let held: Buffer[] = [];
    const isBlocked = (): boolean => {
      const { kind } = this.#state(connection);
      connection.forgotten ||= kind === "forgotten";
      return connection.forgotten || kind === "silent" || (kind === "mute" && isRequest !== connection.dialler?.listens);
    };
    const pass = (bytes: Buffer): void => {
      if (isRequest && connection.dialler === undefined) connection.dialler = diallerOf(bytes);
      const { kind, delayMs = 0 } = this.#state(connection);
      if (kind === "cut") {
        destroy(connection);
      } else if (isBlocked()) {
        // Whoever talks notices nothing but that nobody takes it any more.
        held.push(bytes);
        source.pause();
      } else if (sink.writableLength > BUFFERED_MAX) {
        sink.destroy();
      } else if (delayMs === 0) {
        last = last.then(() => void sink.write(bytes));
      } else {
        const due = sleep(delayMs);
        last = last.then(() => due).then(() => void sink.write(bytes));
      }
    };
    connection.flush.push(() => {
      if (isBlocked() || held.length === 0) return;
      const pieces = held;
      held = [];
      for (const bytes of pieces) pass(bytes);
      source.resume();
    });
    source.on("data", pass);
    if (first !== undefined) pass(first);
  }
}

function destroy({ near, far }: Connection): void {
  near.destroy();
  far.destroy();
}

/** Looks for a request that says whose it is. */
function diallerOf(bytes: Buffer): Connection["dialler"] {
  const text = bytes.toString("latin1");
  const id = /^x-server-from: *([0-9a-f]+)/im.exec(text)?.[1];
  return id === undefined ? undefined : { id, listens: text.startsWith("GET /raft/stream/") || /^x-holdfast-dial-back:/im.test(text) };
}

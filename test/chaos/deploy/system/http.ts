/**
 * The part of `node:http` that the peer transport uses, on the model network. The real transport
 * runs on it, with its handshake, rejections, redialling and snapshots.
 */
import { EventEmitter } from "node:events";
import { isIPv4 } from "node:net";
import { TUNNEL_HEADER } from "../../../../src/net/peer/tunnel.ts";
import { currentContainer } from "./current.ts";
import { ModelSocket, systemError } from "./network.ts";

const PEER_PORT = 2380;
const SYN_RETRY_MS = 1000;
const NO_BYTES = Buffer.alloc(0);

type Headers = Record<string, string>;

interface RequestOptions {
  readonly host: string;
  readonly method?: string;
  readonly path: string;
  readonly headers: Headers;
}

export const createServer = (): ModelServer => new ModelServer();
export const request = (options: RequestOptions): ClientRequest => new ClientRequest(options);

export class ModelServer extends EventEmitter {
  readonly owner = currentContainer();

  listen(): this {
    const { host } = this.owner;
    const isTaken = host.listener !== undefined;
    host.listener ??= this;
    this.owner.after(0, () => (isTaken ? this.emit("error", systemError("EADDRINUSE", host.address)) : this.emit("listening")));
    return this;
  }

  address(): { port: number } {
    return { port: PEER_PORT };
  }

  close(onClosed: () => void): void {
    if (this.owner.host.listener === this) this.owner.host.listener = undefined;
    this.owner.after(0, onClosed);
  }

  serve(socket: ModelSocket, { method = "GET", path, headers }: RequestOptions, body: Uint8Array): void {
    if (socket.destroyed) return;
    this.emit("connection", socket);
    if (socket.destroyed) return;
    const message = Object.assign(new IncomingMessage(Object.entries(headers), body), { method, url: path, socket });
    if (message.headers.upgrade === undefined) this.emit("request", message, new ServerResponse(socket));
    else this.emit("upgrade", message, socket, NO_BYTES);
  }
}

class IncomingMessage extends EventEmitter {
  readonly headers: Headers = {};
  readonly body: Uint8Array;

  constructor(headers: readonly (readonly string[])[], body: Uint8Array) {
    super();
    for (const [name = "", value = ""] of headers) this.headers[name.toLowerCase()] = value;
    this.body = body;
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Uint8Array> {
    yield this.body;
  }
}

class ServerResponse extends EventEmitter {
  readonly #socket: ModelSocket;
  #head = "";

  constructor(socket: ModelSocket) {
    super();
    this.#socket = socket;
  }

  writeHead(status: number, headers: Headers): this {
    this.#head = [`HTTP/1.1 ${status}`, ...Object.entries(headers).map((header) => header.join(": "))].join("\r\n");
    return this;
  }

  end(body: string): void {
    if (this.#head.startsWith("HTTP/1.1 500")) currentContainer().world.fail(new Error(`the peer port responded with status 500: ${body}`));
    this.#socket.end(`${this.#head}\r\n\r\n${body}`);
  }
}

class ClientRequest extends EventEmitter {
  readonly #owner = currentContainer();
  readonly #socket = new ModelSocket(this.#owner);
  readonly #options: RequestOptions;
  #hasResponse = false;

  constructor(options: RequestOptions) {
    super();
    this.#options = options;
    this.#socket.once("data", (bytes: Buffer) => this.#onResponse(bytes));
    this.#socket.once("close", () => {
      if (!this.#hasResponse) this.#fail("ECONNRESET");
      this.emit("close");
    });
  }

  end(body: Uint8Array = NO_BYTES): void {
    const { world, host } = this.#owner;
    const name = this.#options.host;
    this.#owner.after(2 * world.network.latencyMs(), () => {
      const [address] = isIPv4(name) ? [name] : world.dns.resolve(name, host);
      this.emit("socket", this.#socket);
      this.#socket.emit("lookup");
      if (address === undefined) this.#fail("ENOTFOUND");
      else this.#connect(address, body);
    });
  }

  destroy(): void {
    this.#hasResponse = true;
    this.#socket.destroy();
  }

  #fail(code: string): void {
    this.destroy();
    this.emit("error", systemError(code, this.#options.host));
  }

  #connect(address: string, body: Uint8Array): void {
    if (this.#socket.destroyed) return;
    const { network } = this.#owner.world;
    const host = network.route(this.#owner.host, address);
    const server = host?.listener;
    // The model cannot stream a response, so its proxy passes no tunnel.
    const isTunnel = Object.keys(this.#options.headers).some((name) => name.toLowerCase() === TUNNEL_HEADER);
    if (isTunnel || (server === undefined && network.proxyStatus !== undefined)) {
      this.#onResponse(Buffer.from(`HTTP/1.1 ${network.proxyStatus ?? 502}\r\nLocation: /maintenance\r\n\r\nno healthy upstream`));
      this.#socket.destroy();
    } else if (host === undefined) this.#owner.after(SYN_RETRY_MS, () => this.#connect(address, body));
    else if (server === undefined) this.#fail("ECONNREFUSED");
    else {
      const accepted = this.#socket.connectTo(server.owner);
      server.owner.after(network.latencyMs(), () => server.serve(accepted, this.#options, body));
    }
  }

  /** The transport writes each response in one piece. */
  #onResponse(bytes: Buffer): void {
    this.#hasResponse = true;
    const headEnd = bytes.indexOf("\r\n\r\n");
    const [status = "", ...lines] = bytes.toString("latin1", 0, headEnd).split("\r\n");
    const headers = lines.map((line) => line.split(": "));
    const fields = { statusCode: Number(status.split(" ")[1]), socket: this.#socket };
    const response = Object.assign(new IncomingMessage(headers, bytes.subarray(headEnd + 4)), fields);
    if (response.statusCode === 101) {
      // The socket's new owner listens only after a promise has resolved.
      this.#socket.pause();
      this.#owner.after(0, () => this.#socket.resume());
      this.emit("upgrade", response, this.#socket, NO_BYTES);
      return;
    }
    this.emit("response", response);
    response.emit("data", response.body);
    response.emit("end");
  }
}

/** A TCP proxy that can be told to do harm, and whose own address stays when its target moves. */
import { type AddressInfo, connect, createServer, type Server, type Socket } from "node:net";

interface Pair {
  readonly client: Socket;
  readonly upstream: Socket;
  /** Nothing is read from either side, whatever happens to others. */
  abandoned: boolean;
}

/** Gives what is passed on in place of a piece; undefined ends the connection there. */
type Alter = (bytes: Buffer) => Buffer | undefined;

export class TcpProxy implements AsyncDisposable {
  readonly #server: Server;
  readonly #pairs = new Set<Pair>();
  #frozen = false;
  onClientBytes: Alter | undefined;
  onServerBytes: Alter | undefined;
  /** How many there were so far. */
  connections = 0;

  private constructor(server: Server) {
    this.#server = server;
  }

  /** @param target the URL to lead to, or who knows it; undefined: nobody is there now */
  static async to(target: string | (() => string | undefined)): Promise<TcpProxy> {
    const server = createServer({ allowHalfOpen: true });
    const proxy = new TcpProxy(server);
    server.on("connection", (client) => proxy.#accept(client, typeof target === "string" ? target : target()));
    await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
    return proxy;
  }

  get url(): string {
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  /** Nothing is read from either side any more, on any connection; nobody is told. */
  freeze(): void {
    this.#frozen = true;
    for (const pair of this.#pairs) pause(pair);
  }

  /** What was held back flows on. */
  thaw(): void {
    this.#frozen = false;
    for (const { client, upstream, abandoned } of this.#pairs) {
      if (abandoned) continue;
      client.resume();
      upstream.resume();
    }
  }

  /**
   * As when something on the way has lost track of them: connections that are there stay frozen for
   * ever, new ones are not.
   */
  abandon(): void {
    for (const pair of this.#pairs) {
      pair.abandoned = true;
      pause(pair);
    }
    this.#frozen = false;
  }

  /** Ends every connection; new ones are accepted. */
  cut(): void {
    for (const { client, upstream } of this.#pairs) {
      client.destroy();
      upstream.destroy();
    }
    this.#pairs.clear();
  }

  async close(): Promise<void> {
    const closed = new Promise((resolve) => this.#server.close(resolve));
    this.cut();
    await closed;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #accept(client: Socket, target: string | undefined): void {
    this.connections += 1;
    if (target === undefined) {
      client.on("error", () => client.destroy());
      client.destroy();
      return;
    }
    const { hostname: host, port } = new URL(target);
    const upstream = connect({ host, port: Number(port), allowHalfOpen: true });
    const pair: Pair = { client, upstream, abandoned: false };
    this.#pairs.add(pair);
    const end = (): void => {
      client.destroy();
      upstream.destroy();
      this.#pairs.delete(pair);
    };
    const pass = (from: Socket, to: Socket, alter: () => Alter | undefined): void => {
      from.on("error", end);
      from.on("close", end);
      from.on("end", () => to.end());
      from.on("data", (bytes: Buffer) => {
        const change = alter();
        const passed = change === undefined ? bytes : change(bytes);
        if (passed === undefined) end();
        else if (!to.write(passed)) {
          from.pause();
          to.once("drain", () => this.#frozen || pair.abandoned || from.resume());
        }
      });
    };
    pass(client, upstream, () => this.onClientBytes);
    pass(upstream, client, () => this.onServerBytes);
    if (this.#frozen) pause(pair);
  }
}

function pause({ client, upstream }: Pair): void {
  client.pause();
  upstream.pause();
}

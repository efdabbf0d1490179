/** A served app over stub services, and clients that show every byte. */

import { once } from "node:events";
import { type IncomingHttpHeaders, request } from "node:http";
import { connect, createServer, type Socket } from "node:net";
import type { Duplex } from "node:stream";
import { type Logger, silentLogger } from "../../../../src/base/logger.ts";
import { systemClock } from "../../../../src/base/system/clock.ts";
import { ServerMetrics } from "../../../../src/observability/metrics/metrics.ts";
import { buildHttpApp, buildMetricsApp, type HttpAppOptions } from "../../../../src/transports/http/http-app.ts";
import type { HttpApp } from "../../../../src/transports/http/http-server.ts";
import { relayedConnection } from "../../../../src/transports/http/relayed-connection.ts";
import { buildThreadApp } from "../../../../src/transports/http/thread-app.ts";
import { listening } from "../../../support/free-ports.ts";
import { type StubOverrides, type StubServices, StubWatch, stubServices } from "../../../support/stub-services.ts";
import { eventually } from "../../../support/waiting.ts";

/** Deadlines of calls are told up to this much too late. */
export const LATE_MS = 16;

export interface TestApp extends AsyncDisposable {
  readonly port: number;
  readonly app: HttpApp;
  /** The one behind it, where there is a relay. */
  readonly memberApp: HttpApp;
  readonly services: StubServices;
  readonly metrics: ServerMetrics;
  /** Watch sessions in the order in which they were opened. */
  readonly watches: StubWatch[];
  readonly bugs: unknown[];
  /** The connections that have crossed to the member's app, where there is a relay. */
  readonly relayed: Duplex[];
}

export interface TestAppOptions extends Partial<HttpAppOptions> {
  readonly overrides?: StubOverrides;
  /** The port is served as by a thread for clients, with the member's app behind it. */
  readonly relayed?: boolean;
}

export async function testApp(options: TestAppOptions = {}): Promise<TestApp> {
  const watches: StubWatch[] = [];
  const watch = {
    watch: (context: ConstructorParameters<typeof StubWatch>[0]): StubWatch => {
      const session = new StubWatch(context);
      watches.push(session);
      return session;
    },
  };
  const services = stubServices({ watch, ...options.overrides });
  const metrics = new ServerMetrics({ extensive: true });
  const bugs: unknown[] = [];
  const all: HttpAppOptions = {
    services,
    metrics,
    clock: systemClock({ unref: true }),
    logger: silentLogger,
    enableGateway: true,
    maxRequestBytes: 1_572_864,
    requestTimeoutMs: 7000,
    fatalError: () => undefined,
    cors: ["*"],
    hostWhitelist: ["*"],
    clientCertAuth: false,
    authEnabled: () => false,
    onBug: (error) => bugs.push(error),
    ...options,
  };
  const app = buildHttpApp(all);
  const seen = { memberApp: app, services, metrics, watches, bugs, relayed: [] as Duplex[] };
  if (options.relayed !== true) return { ...(await serveApp(app)), ...seen };
  const front = buildThreadApp(all, (connection, facts) => {
    const { client, server } = relayedConnection(facts, all.clock);
    seen.relayed.push(connection);
    app.handle(server);
    connection.pipe(client).pipe(connection);
    connection.once("close", () => client.destroy());
  });
  return { ...(await serveApp(front, app)), ...seen };
}

export async function testMetricsApp(): Promise<{ port: number; app: HttpApp } & AsyncDisposable> {
  const { health } = stubServices();
  const app = buildMetricsApp({
    health,
    metrics: new ServerMetrics(),
    clock: systemClock({ unref: true }),
    logger: silentLogger,
    requestTimeoutMs: 7000,
    fatalError: () => undefined,
  });
  return serveApp(app);
}

async function serveApp(app: HttpApp, behind?: HttpApp): Promise<{ port: number; app: HttpApp } & AsyncDisposable> {
  const server = createServer({ noDelay: true, pauseOnConnect: true }, (socket) => app.handle(socket));
  const port = await listening(server);
  return {
    port,
    app,
    [Symbol.asyncDispose]: async () => {
      server.close();
      await app.close({ graceMs: 0 });
      await behind?.close({ graceMs: 0 });
    },
  };
}

export interface Answer {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly rawHeaders: readonly string[];
  readonly trailers: Readonly<Record<string, string | undefined>>;
  readonly text: string;
}

export interface Ask {
  readonly method?: string;
  readonly path: string;
  readonly headers?: Record<string, string>;
  readonly body?: string | Uint8Array;
}

/** One request on a connection of its own. */
export function ask(port: number, { method = "POST", path, headers = {}, body }: Ask): Promise<Answer> {
  return new Promise((resolve, reject) => {
    const length = body === undefined ? {} : { "Content-Length": String(Buffer.byteLength(body)) };
    const req = request({ host: "127.0.0.1", port, method, path, headers: { ...length, ...headers }, agent: false }, (res) => {
      const chunks: Buffer[] = [];
      res.on("data", (chunk: Buffer) => chunks.push(chunk));
      res.on("error", reject);
      res.on("end", () => {
        const text = Buffer.concat(chunks).toString("utf8");
        resolve({ status: res.statusCode ?? 0, headers: res.headers, rawHeaders: res.rawHeaders, trailers: res.trailers, text });
      });
    });
    req.on("error", reject);
    req.end(body);
  });
}

/** A connection whose bytes are written and read as they are. */
export class RawClient implements AsyncDisposable {
  readonly socket: Socket;
  text = "";
  ended = false;
  closed = false;

  constructor(port: number) {
    this.socket = connect({ port, host: "127.0.0.1", allowHalfOpen: true });
    this.socket.on("data", (chunk) => {
      this.text += chunk.toString("latin1");
    });
    this.socket.on("end", () => {
      this.ended = true;
    });
    this.socket.on("close", () => {
      this.closed = true;
    });
    // Being cut off is what some tests want to see.
    this.socket.on("error", () => undefined);
  }

  write(text: string | Uint8Array): this {
    this.socket.write(text);
    return this;
  }

  /** A request with its head and, if there is one, its body. */
  request(line: string, body?: string, headers: Readonly<Record<string, string>> = {}): this {
    let head = `${line} HTTP/1.1\r\nHost: test\r\n`;
    for (const [name, value] of Object.entries(headers)) head += `${name}: ${value}\r\n`;
    if (body !== undefined) head += `Content-Length: ${Buffer.byteLength(body)}\r\n`;
    return this.write(`${head}\r\n${body ?? ""}`);
  }

  /** Opens a chunked upload. */
  open(line: string, headers: Readonly<Record<string, string>> = {}): this {
    return this.request(line, undefined, { "Transfer-Encoding": "chunked", ...headers });
  }

  chunk(text: string): this {
    return this.write(`${Buffer.byteLength(text).toString(16)}\r\n${text}\r\n`);
  }

  endChunks(): this {
    return this.write("0\r\n\r\n");
  }

  /** Waits until what came contains `text`. */
  async until(text: string | RegExp): Promise<string> {
    await eventually(
      () => (typeof text === "string" ? this.text.includes(text) : text.test(this.text)),
      () => `came: ${this.text.slice(0, 2000)}`,
    );
    return this.text;
  }

  async untilClosed(): Promise<void> {
    await eventually(
      () => this.ended || this.closed,
      () => `still open; came: ${this.text.slice(0, 500)}`,
    );
  }

  async [Symbol.asyncDispose](): Promise<void> {
    if (this.closed) return;
    const closed = once(this.socket, "close");
    this.socket.destroy();
    await closed;
  }
}

export { BusyClock, ManualClock } from "../../../support/manual-clock.ts";
export { eventually, settle } from "../../../support/waiting.ts";

/** Keeps what is logged. */
export function recordingLogger(): Logger & { readonly lines: { level: string; message: string; fields: object }[] } {
  const lines: { level: string; message: string; fields: object }[] = [];
  const at = (level: string) => (fields: object, message: string) => {
    lines.push({ level, message, fields });
  };
  const logger = { debug: at("debug"), info: at("info"), warn: at("warn"), error: at("error"), child: () => logger, lines };
  return logger;
}

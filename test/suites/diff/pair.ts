/**
 * The two servers that are compared: this one and a real etcd, as processes with fresh directories,
 * spoken to over the JSON API.
 */
import { Agent, request as httpRequest } from "node:http";
import { ProcessCluster } from "../../support/process-cluster.ts";
import type { ServerKind } from "../../support/server-process.ts";

export interface RawAnswer {
  readonly status: number;
  readonly contentType: string;
  readonly body: string;
}

const ANSWER_MS = 20_000;

export class ServerUnderTest {
  readonly label: string;
  readonly port: number;
  readonly #cluster: ProcessCluster;
  #agent = new Agent({ keepAlive: true, maxSockets: 16 });

  constructor(label: string, kind: ServerKind, port: number, flags: readonly string[]) {
    this.label = label;
    this.port = port;
    this.#cluster = new ProcessCluster({ kind, names: ["one"], portBase: port, flags: ["--unsafe-no-fsync", ...flags] });
  }

  async start(): Promise<void> {
    await this.#cluster.startAll();
  }

  /** True while the process lives. */
  get running(): boolean {
    return this.#cluster.first.isRunning;
  }

  get log(): string {
    return this.#cluster.output(this.#cluster.first).slice(-20_000);
  }

  async restart(): Promise<void> {
    // Connections of this life must not be used in the next.
    this.#agent.destroy();
    this.#agent = new Agent({ keepAlive: true, maxSockets: 16 });
    await this.#cluster.stopAll();
    await this.start();
  }

  async stop(): Promise<void> {
    this.#agent.destroy();
    await this.#cluster.stopAll();
    await this.#cluster.close();
  }

  send(path: string, body: string | undefined, method = "POST"): Promise<RawAnswer> {
    return new Promise((resolve, reject) => {
      const request = httpRequest(
        {
          host: "127.0.0.1",
          port: this.port,
          path,
          method,
          agent: this.#agent,
          headers: body === undefined ? {} : { "content-type": "application/json" },
        },
        (response) => {
          const chunks: Buffer[] = [];
          response.on("data", (chunk: Buffer) => chunks.push(chunk));
          response.on("end", () =>
            resolve({
              status: response.statusCode ?? 0,
              contentType: response.headers["content-type"] ?? "",
              body: Buffer.concat(chunks).toString("utf8"),
            }),
          );
          response.on("error", reject);
        },
      );
      request.setTimeout(ANSWER_MS, () => request.destroy(new Error(`${this.label} did not answer ${path} within ${ANSWER_MS} ms`)));
      request.on("error", (error) =>
        reject(new Error(`${this.label} ${method} ${path} ${body?.slice(0, 300) ?? ""}: ${error.message}`, { cause: error })),
      );
      request.end(body);
    });
  }

  /** Opens a watch with these requests and gathers its lines until closed. */
  watch(body: string): WatchLines {
    return new WatchLines(this.port, body);
  }
}

/** A watch over one HTTP request: its lines as they come. */
export class WatchLines {
  readonly lines: string[] = [];
  readonly #request: ReturnType<typeof httpRequest>;
  #rest = "";
  #closed = false;

  constructor(port: number, body: string) {
    this.#request = httpRequest({ host: "127.0.0.1", port, path: "/v3/watch", method: "POST", agent: false }, (response) => {
      response.setEncoding("utf8");
      response.on("data", (text: string) => {
        this.#rest += text;
        const parts = this.#rest.split("\n");
        this.#rest = parts.pop() ?? "";
        this.lines.push(...parts);
      });
      response.on("error", () => this.close());
    });
    this.#request.on("error", () => this.close());
    this.#request.end(body);
  }

  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#request.destroy();
  }
}

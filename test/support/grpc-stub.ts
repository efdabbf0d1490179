/**
 * A server of HTTP/2 that answers as it is told: for what clients do with answers that no member
 * gives.
 */
import { once } from "node:events";
import { createServer, type Http2Server, type IncomingHttpHeaders, type ServerHttp2Stream } from "node:http2";
import type { AddressInfo } from "node:net";

export type StubHandler = (stream: ServerHttp2Stream, headers: IncomingHttpHeaders) => void;

export class GrpcStub {
  readonly port: number;
  readonly #server: Http2Server;
  readonly #sessions = new Set<{ destroy(): void }>();

  private constructor(server: Http2Server, handler: StubHandler) {
    this.#server = server;
    this.port = (server.address() as AddressInfo).port;
    server.on("stream", (stream: ServerHttp2Stream, headers: IncomingHttpHeaders) => {
      stream.on("error", () => undefined);
      handler(stream, headers);
    });
    server.on("session", (session) => {
      this.#sessions.add(session);
      session.on("error", () => undefined);
      session.on("close", () => this.#sessions.delete(session));
    });
  }

  /** @param server one of `createSecureServer`, for TLS */
  static async start(handler: StubHandler, { server = createServer(), port = 0 } = {}): Promise<GrpcStub> {
    server.listen(port, "127.0.0.1");
    await once(server, "listening");
    return new GrpcStub(server, handler);
  }

  get url(): string {
    return `http://127.0.0.1:${this.port}`;
  }

  async close(): Promise<void> {
    for (const session of this.#sessions) session.destroy();
    await new Promise((resolve) => this.#server.close(resolve));
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}

/** A whole answer, or a refusal, as gRPC has it. */
export function answer(stream: ServerHttp2Stream, status: number, message = "", frame: Uint8Array = new Uint8Array(0)): void {
  stream.respond({ ":status": 200, "content-type": "application/grpc" }, { waitForTrailers: true });
  stream.on("wantTrailers", () => stream.sendTrailers({ "grpc-status": String(status), "grpc-message": message }));
  stream.end(frame);
}

/**
 * The client side of the ways to ask over the network, as lean as can be: prepared requests on
 * plain sockets, so that the load generator costs little, and the same for every server. Not
 * general clients: they know exactly what the benchmarks send.
 */

import { connect as connectSocket, type Socket } from "node:net";
import { connect as connectSecurely } from "node:tls";
import * as api from "../../../src/api/index.ts";
import type { Credentials } from "../../support/requests.ts";
import { Connection as GrpcConnection } from "../grpc-client.ts";
import type { Call } from "./operations.ts";

/** Called with false when the server refused, or the connection is gone. */
export type Done = (succeeded: boolean) => void;

export interface Connection {
  /** `request` comes from {@link Protocol.encode} and belongs to the connection until `done`. */
  send(request: Buffer, done: Done): void;
  close(): void;
}

export interface Protocol {
  /** How many callers share one connection. */
  readonly callersPerConnection: number;
  encode(call: Call, authority: string): Buffer;
  /** With credentials by TLS. */
  open(host: string, port: number, authority: string, method: Call["method"], credentials?: Credentials): Promise<Connection>;
}

export const PROTOCOLS = { json: jsonProtocol(), grpc: grpcProtocol() } satisfies Record<string, Protocol>;
export type ProtocolName = keyof typeof PROTOCOLS;

function messageOf(call: Call): { json: string; binary: Uint8Array } {
  switch (call.method) {
    case "put":
      return { json: api.PutRequest.printJson(call.request), binary: api.PutRequest.encode(call.request) };
    case "range":
      return { json: api.RangeRequest.printJson(call.request), binary: api.RangeRequest.encode(call.request) };
    case "txn":
      return { json: api.TxnRequest.printJson(call.request), binary: api.TxnRequest.encode(call.request) };
    default:
      return call satisfies never;
  }
}

function openSocket(host: string, port: number, protocol: "h2" | "http/1.1", credentials: Credentials | undefined): Promise<Socket> {
  return new Promise((resolve, reject) => {
    const plain = connectSocket({ host, port, noDelay: true });
    plain.once("error", reject);
    const socket = credentials === undefined ? plain : connectSecurely({ ...credentials, socket: plain, ALPNProtocols: [protocol] });
    socket.once("error", reject);
    socket.once(credentials === undefined ? "connect" : "secureConnect", () => {
      socket.removeListener("error", reject);
      resolve(socket);
    });
  });
}

// -- JSON over HTTP/1.1: one request at a time per connection --------------------------------------------------------------------------------

const HEAD_END = Buffer.from("\r\n\r\n");
const LAST_CHUNK = Buffer.from("\r\n0\r\n\r\n");

function jsonProtocol(): Protocol {
  return {
    callersPerConnection: 1,
    encode(call, authority) {
      const { json } = messageOf(call);
      return Buffer.from(
        `POST /v3/kv/${call.method} HTTP/1.1\r\nHost: ${authority}\r\nContent-Type: application/json\r\n` +
          `Content-Length: ${Buffer.byteLength(json)}\r\n\r\n${json}`,
      );
    },
    async open(host, port, _authority, _method, credentials) {
      return new HttpConnection(await openSocket(host, port, "http/1.1", credentials));
    },
  };
}

class HttpConnection implements Connection {
  readonly #socket: Socket;
  #done: Done | undefined;
  #pending: Buffer | undefined;

  constructor(socket: Socket) {
    this.#socket = socket;
    socket.on("data", (bytes: Buffer) => this.#take(bytes));
    socket.on("error", () => this.#finish(false));
    socket.on("close", () => this.#finish(false));
  }

  send(request: Buffer, done: Done): void {
    this.#done = done;
    if (this.#socket.destroyed) setImmediate(() => this.#finish(false));
    else this.#socket.write(request);
  }

  close(): void {
    this.#done = undefined;
    this.#socket.destroy();
  }

  #take(bytes: Buffer): void {
    const all = this.#pending === undefined ? bytes : Buffer.concat([this.#pending, bytes]);
    const headEnd = all.indexOf(HEAD_END);
    if (headEnd >= 0) {
      const head = all.toString("latin1", 0, headEnd);
      const length = /content-length: *(\d+)/i.exec(head)?.[1];
      // Go's server sends long answers in chunks; nothing follows the last one, because nothing
      // else was asked.
      if (length === undefined ? all.subarray(-LAST_CHUNK.length).equals(LAST_CHUNK) : all.length >= headEnd + 4 + Number(length)) {
        this.#pending = undefined;
        this.#finish(head.startsWith("HTTP/1.1 200"));
        return;
      }
    }
    this.#pending = all;
  }

  #finish(succeeded: boolean): void {
    const done = this.#done;
    this.#done = undefined;
    done?.(succeeded);
  }
}

function grpcProtocol(): Protocol {
  return {
    callersPerConnection: 16,
    encode: (call) => Buffer.from(messageOf(call).binary),
    async open(_host, _port, authority, method, credentials) {
      const connection = new GrpcConnection(`http://${authority}`, credentials);
      const path = { put: "KV/Put", range: "KV/Range", txn: "KV/Txn" }[method];
      return {
        send: (request, done) => void connection.call(path, request, () => true).then(done, () => done(false)),
        close: () => connection[Symbol.dispose](),
      };
    },
  };
}

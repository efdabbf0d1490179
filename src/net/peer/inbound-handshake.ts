/** One interface for the two ways in which a peer requests a connection: upgrade and tunnel. */

import * as http from "node:http";
import type { Duplex } from "node:stream";
import type { Clock } from "../../base/clock.ts";
import { headerText } from "./handshake.ts";
import type { TransportContext } from "./transport-context.ts";
import { acceptTunnel, PROTOCOL_HEADER } from "./tunnel.ts";

export const TEXT = "text/plain; charset=utf-8";

export interface Handshake {
  readonly request: http.IncomingMessage;
  /** With the offered protocols in `upgrade`. */
  readonly headers: http.IncomingHttpHeaders;
  /** Bytes that came after the request. */
  readonly head: Uint8Array;
  reject(response: PlainResponse): void;
  /** `urls` are those of the dialler. */
  accept(protocol: string, headers: Readonly<Record<string, string>>, urls: readonly string[]): Duplex;
}

export interface PlainResponse {
  readonly status: number;
  readonly headers: Record<string, string>;
  readonly body: string;
}

export function upgradeHandshake(clock: Clock, request: http.IncomingMessage, socket: Duplex, head: Uint8Array): Handshake {
  return {
    request,
    headers: request.headers,
    head,
    reject: (response) => writeResponse(clock, socket, response),
    accept: (protocol, headers) => {
      socket.write(responseHead(101, { Connection: "Upgrade", Upgrade: protocol, ...headers }));
      return socket;
    },
  };
}

export function tunnelHandshake(
  context: TransportContext,
  request: http.IncomingMessage,
  response: http.ServerResponse,
  token: string,
): Handshake {
  return {
    request,
    headers: { ...request.headers, upgrade: headerText(request.headers, PROTOCOL_HEADER) },
    head: new Uint8Array(0),
    reject: ({ status, headers, body }) => void response.writeHead(status, headers).end(body),
    accept: (protocol, headers, urls) =>
      acceptTunnel(context, response, { token, urls, headers: { ...headers, [PROTOCOL_HEADER]: protocol } }),
  };
}

function writeResponse(clock: Clock, socket: Duplex, { status, headers, body }: PlainResponse): void {
  const linger = clock.timer(2000, () => socket.destroy());
  socket.once("close", () => linger.cancel());
  socket.on("end", () => socket.destroy());
  socket.resume();
  socket.end(responseHead(status, { ...headers, "Content-Length": String(Buffer.byteLength(body)), Connection: "close" }) + body);
}

function responseHead(status: number, headers: Readonly<Record<string, string>>): string {
  const lines = Object.entries(headers).map(([name, value]) => `${name}: ${value}\r\n`);
  return `HTTP/1.1 ${status} ${http.STATUS_CODES[status] ?? ""}\r\n${lines.join("")}\r\n`;
}

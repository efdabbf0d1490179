/**
 * Carries a peer connection through an HTTP proxy that does not forward upgrades. Each direction is
 * the endless response to a GET, which is also what etcd's streams need from a proxy.
 *
 *     dialler                                    acceptor
 *     GET with the handshake and a token   --->
 *                                          <---  200, then the acceptor's frames
 *                                          <---  GET with the token
 *     200, then the dialler's frames       --->
 *
 * A streamed request body would save the second request, but proxies buffer and limit those.
 */

import type { IncomingMessage, ServerResponse } from "node:http";
import { Duplex } from "node:stream";
import { TLSSocket } from "node:tls";
import type { DialledConnection, DialOptions } from "./dial.ts";
import { headerText, offers, RAFT_PATH, senderOf } from "./handshake.ts";
import { refusedBy, requestPeer } from "./http-request.ts";
import type { Rendezvous } from "./rendezvous.ts";
import type { TransportContext } from "./transport-context.ts";

export const TUNNEL_HEADER = "x-holdfast-tunnel";
export const TUNNEL_RETURN_HEADER = "x-holdfast-tunnel-return";
/** Replaces `Upgrade`, in the request and in the response. */
export const PROTOCOL_HEADER = "x-holdfast-protocol";

const STREAM_HEADERS = {
  // Distinguishes a peer from any other server that responds with 200.
  [TUNNEL_HEADER]: "open",
  "Content-Type": "application/octet-stream",
  "Cache-Control": "no-store, no-transform",
  // Turns off nginx's response buffering.
  "X-Accel-Buffering": "no",
};

/** Two responses as one connection. */
class Tunnel extends Duplex {
  readonly #outgoing: ServerResponse;
  #incoming: IncomingMessage | undefined;

  constructor(outgoing: ServerResponse, headers: Readonly<Record<string, string>> = {}) {
    super();
    this.#outgoing = outgoing;
    outgoing.on("error", () => this.destroy());
    outgoing.once("close", () => {
      // After a graceful end, closing the other response could overtake the last bytes of this one.
      if (!this.writableEnded) this.destroy();
    });
    outgoing.writeHead(200, { ...STREAM_HEADERS, ...headers }).flushHeaders();
  }

  readFrom(incoming: IncomingMessage): void {
    if (this.destroyed) {
      incoming.destroy();
      return;
    }
    this.#incoming = incoming;
    incoming.on("data", (chunk: Buffer) => {
      if (!this.push(chunk)) incoming.pause();
    });
    incoming.once("close", () => this.push(null));
  }

  override _read(): void {
    this.#incoming?.resume();
  }

  override _writev(chunks: { chunk: Buffer }[], done: () => void): void {
    for (const [at, { chunk }] of chunks.entries()) this.#outgoing.write(chunk, at === chunks.length - 1 ? () => done() : undefined);
  }

  override _final(done: () => void): void {
    this.#outgoing.end(done);
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.#outgoing.destroy();
    this.#incoming?.destroy();
    done(error);
  }
}

/** As `dial`. The listener passes the acceptor's request to `returns`. */
export async function dialTunnel(options: DialOptions, returns: Rendezvous<ServerResponse>): Promise<DialledConnection> {
  const { Connection: _connection, Upgrade: _upgrade, ...handshake } = options.headers;
  const failed = new AbortController();
  const signal = AbortSignal.any([options.signal, failed.signal]);
  const headers: Record<string, string> = { ...handshake, [PROTOCOL_HEADER]: options.protocol };
  const returned = returns.wait(2 * options.timeoutMs, signal, (token) => {
    headers[TUNNEL_HEADER] = token;
  });
  const opening = returned.then((outgoing) => new Tunnel(outgoing));
  try {
    const [tunnel, incoming] = await Promise.all([opening, requestPeer({ ...options, method: "GET", headers, signal }).then(streamOf)]);
    const protocol = headerText(incoming.headers, PROTOCOL_HEADER) ?? "";
    if (!offers(options.protocol, protocol)) throw new Error("the response is not a peer tunnel");
    if (tunnel.destroyed) throw new Error("closed by the peer");
    tunnel.readFrom(incoming);
    return { socket: tunnel, protocol, head: new Uint8Array(0), instance: senderOf(incoming.headers).instance, route: "tunnel" };
  } catch (error) {
    failed.abort(error);
    (await opening.catch(() => undefined))?.destroy();
    throw error;
  }
}

/** Responds to a checked handshake, and requests the other direction at the dialler's `urls`. */
export function acceptTunnel(
  { clock, limits, tls, localAddress }: Pick<TransportContext, "clock" | "limits" | "tls" | "localAddress">,
  response: ServerResponse,
  accepted: { readonly token: string; readonly urls: readonly string[]; readonly headers: Readonly<Record<string, string>> },
): Duplex {
  const tunnel = new Tunnel(response, accepted.headers);
  const closed = new AbortController();
  tunnel.once("close", () => closed.abort(new Error("the tunnel is closed")));
  const headers = { [TUNNEL_RETURN_HEADER]: accepted.token };
  // The response carries Raft messages, so its sender must pass the revocation list like a dialler.
  const strict = tls && { ...tls, rejectsRevokedServers: true, current: () => tls.current() };
  const request = { path: RAFT_PATH, headers, clock, timeoutMs: limits.dialTimeoutMs, signal: closed.signal, tls: strict, localAddress };
  // A leftover plaintext URL must not carry the frames of a peer that has authenticated by TLS.
  const urls = accepted.urls.filter((url) => !(response.req.socket instanceof TLSSocket) || /^(https|unixs):/i.test(url));
  // Only the dialler knows the token, and it accepts it once.
  Promise.any([...new Set(urls)].map((url) => requestPeer({ ...request, url, method: "GET" }).then(streamOf))).then(
    (incoming) => tunnel.readFrom(incoming),
    () => tunnel.destroy(),
  );
  return tunnel;
}

async function streamOf(response: IncomingMessage): Promise<IncomingMessage> {
  if (response.statusCode !== 200) throw await refusedBy(response);
  if (response.headers[TUNNEL_HEADER] === undefined) {
    response.destroy();
    throw new Error("the response is not a peer tunnel");
  }
  return response;
}

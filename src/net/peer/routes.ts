/**
 * Opens a connection to a holdfast peer by the first route that works:
 *
 * 1. An HTTP upgrade at the peer's URL (dial.ts).
 * 2. A tunnel at that URL, if a proxy has dropped or rejected the upgrade (tunnel.ts).
 * 3. A connection that the peer opens on request, if its URLs are stale but it has dialled this
 *    member. The upgrade then runs inside that connection.
 * 4. The same, if the peer has moved to TLS and this member has no TLS settings yet. The request
 *    goes to the peer's listener (listener-token.ts).
 *
 * Invariant: every route passes the same handshake checks and carries the same frames. History
 * stamps and the detection of duplicates therefore do not depend on the route.
 *
 * Invariant: a process that advertises its recorded URLs dials back only for a token that its own
 * listener has received, and route 4 sends its token nowhere else. A clone at another address
 * therefore cannot take the place of an original that route 1, 2 or 4 reaches.
 */
import type { ServerResponse } from "node:http";
import type { Socket } from "node:net";
import type { Duplex } from "node:stream";
import { hexId, type MemberId } from "../../base/ids.ts";
import { type DialledConnection, type DialOptions, dial, dialOver } from "./dial.ts";
import { isOfEtcd, PeerRefusedError } from "./errors.ts";
import {
  ADDRESSEE_MISMATCH,
  DIAL_BACK_HEADER,
  DIALS_BACK_HEADER,
  dialHeaders,
  isBadCertificate,
  lacksTlsSettings,
  parsePeerUrl,
  RAFT_PATH,
  RAFT_PROTOCOL,
  senderHeaders,
} from "./handshake.ts";
import type { InboundStream } from "./inbound-stream.ts";
import { listenerTokenIn, sendListenerToken } from "./listener-token.ts";
import { Rendezvous } from "./rendezvous.ts";
import type { DialTarget, TransportContext } from "./transport-context.ts";
import { dialTunnel } from "./tunnel.ts";

/** Two for each of many peers: one for messages and one for a snapshot. */
const DIAL_BACKS_MAX = 128;

export interface RoutesOptions {
  /** Whether this member's recorded URLs are stale. */
  hasMoved(): boolean;
  urlsOf(peer: MemberId): readonly string[];
  connectedUrlOf(peer: MemberId): string | undefined;
  streamFrom(peer: MemberId): InboundStream | undefined;
  /** Serves a connection as if the peer port had accepted it. */
  serve(socket: Duplex): void;
}

export class Routes {
  readonly tunnelReturns: Rendezvous<ServerResponse>;
  readonly dialBacks: Rendezvous<Duplex>;
  readonly #context: TransportContext;
  readonly #options: RoutesOptions;
  /** The connections that this member has opened on request, or is opening. */
  readonly #dialledBack = new Set<AbortController>();

  constructor(context: TransportContext, options: RoutesOptions) {
    this.#context = context;
    this.#options = options;
    this.tunnelReturns = new Rendezvous(context.clock);
    this.dialBacks = new Rendezvous(context.clock);
  }

  /** Rejects as `dial` does. */
  async dial(target: DialTarget): Promise<DialledConnection> {
    const offers = this.#options.hasMoved() && this.#mayDialBack();
    const options = this.#dialOptions(target, offers ? { [DIALS_BACK_HEADER]: "1" } : {});
    // Only a peer that was already running shows by a failed dial that its URL is wrong.
    const stream = this.#options.streamFrom(target.peer);
    try {
      return await this.#dialUrl(options);
    } catch (error) {
      const isLastUrl = target.url === this.#options.urlsOf(target.peer).at(-1);
      if (stream === undefined || !isLastUrl || this.#isFromPeer(error)) throw error;
      const lacksTls = this.#context.tls === undefined && lacksTlsSettings(error);
      const socket = await (lacksTls ? this.#requestAtListener(options) : this.#requestInFrame(stream, options));
      if (socket === undefined) throw error;
      const dialled = await dialOver(socket, options);
      if (!lacksTls) return dialled;
      const fields = { "remote-peer-id": hexId(target.peer), url: target.url, error: (error as Error).message };
      this.#context.logger.warn(fields, "a peer uses TLS, but is connected in plaintext; give this member its peer TLS settings");
      return { ...dialled, route: "dial-back-without-tls" };
    }
  }

  /** Opens the connection that the peer at `url` has requested in a frame. */
  dialBack(peer: MemberId, url: string, token: string): void {
    if (this.#options.hasMoved()) this.#dialBack(peer, url, token);
  }

  /** Opens the connection that a plaintext peer has requested at this member's TLS listener. */
  onServerName(name: string): void {
    const request = listenerTokenIn(name);
    if (request === undefined || this.#context.tls?.plaintext === "rejected") return;
    const url = this.#options.connectedUrlOf(request.from);
    if (url !== undefined && parsePeerUrl(url)?.secure === false) this.#dialBack(request.from, url, request.token);
  }

  close(): void {
    for (const attempt of this.#dialledBack) attempt.abort(new Error("closed"));
  }

  /** Undefined if the peer does not dial back. */
  async #requestInFrame(stream: InboundStream, options: DialOptions): Promise<Duplex | undefined> {
    if (!stream.dialsBack) return undefined;
    // If the peer has exited, the first error must be reported without delay.
    const signal = AbortSignal.any([options.signal, stream.closed]);
    return this.dialBacks.wait(options.timeoutMs, signal, (token) => stream.requestDialBack(token)).catch(() => undefined);
  }

  /** Does not depend on the peer's stream, which a clone and its original keep taking from each other. */
  async #requestAtListener(options: DialOptions): Promise<Duplex | undefined> {
    const endpoint = parsePeerUrl(options.url);
    if (endpoint === undefined) return undefined;
    let handshake: Socket | undefined;
    return this.dialBacks
      .wait(options.timeoutMs, options.signal, (token) => {
        handshake = sendListenerToken(endpoint, { from: this.#context.identity.memberId, token }, options);
      })
      .catch(() => undefined)
      .finally(() => handshake?.destroy());
  }

  /** Only a listener checks the revocation list. */
  #mayDialBack(): boolean {
    return this.#context.tls?.current().revoked === undefined;
  }

  #dialBack(peer: MemberId, url: string, token: string): void {
    if (!this.#mayDialBack() || this.#dialledBack.size >= DIAL_BACKS_MAX) return;
    const attempt = new AbortController();
    this.#dialledBack.add(attempt);
    const target = { peer, url, path: RAFT_PATH, protocol: RAFT_PROTOCOL, stamp: undefined, signal: attempt.signal };
    this.#dialUrl(this.#dialOptions(target, { [DIAL_BACK_HEADER]: token })).then(
      ({ socket, head }) => {
        socket.once("close", () => this.#dialledBack.delete(attempt));
        if (head.length > 0) socket.unshift(head);
        this.#options.serve(socket);
      },
      (error: unknown) => {
        this.#dialledBack.delete(attempt);
        this.#context.logger.debug({ "remote-peer-id": hexId(peer), error: String(error) }, "failed to dial back");
      },
    );
  }

  #dialUrl(options: DialOptions): Promise<DialledConnection> {
    return dial(options).catch((error: unknown) =>
      isUpgradeLost(error) ? dialTunnel(options, this.tunnelReturns) : Promise.reject(error),
    );
  }

  #dialOptions({ peer, stamp, ...target }: DialTarget, more: Readonly<Record<string, string>>): DialOptions {
    const { identity, advertisedPeerUrls, instance, limits, clock, tls, localAddress } = this.#context;
    const headers = { ...dialHeaders(identity, peer, advertisedPeerUrls, target.protocol), ...senderHeaders(instance, stamp), ...more };
    return { ...target, headers, timeoutMs: limits.dialTimeoutMs, clock, tls, localAddress };
  }

  /** The URL is right, and the peer has rejected this member. */
  #isFromPeer(error: unknown): boolean {
    if (!(error instanceof PeerRefusedError)) return isBadCertificate(error);
    return error.clusterId === hexId(this.#context.identity.clusterId) && error.text !== ADDRESSEE_MISMATCH;
  }
}

/** A proxy has responded itself, or the peer has received a plain GET. */
function isUpgradeLost(error: unknown): boolean {
  if (!(error instanceof PeerRefusedError) || isOfEtcd(error)) return false;
  return error.clusterId === undefined ? error.text !== "starting" : error.status === 404 || error.status === 405;
}

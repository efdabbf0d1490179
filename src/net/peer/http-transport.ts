/**
 * The network peer transport: one HTTP server per listen URL, and one dialled connection to every
 * other member.
 *
 * - GET /members, /version: the member list, for joining members, and the version.
 * - POST /members/join: the join protocol (join-requests.ts).
 * - etcd's other peer endpoints: etcd/endpoints.ts.
 * - Upgrade on /raft/stream: raft messages and requests from dialler to acceptor (peer-link.ts,
 *   inbound-connections.ts, inbound-stream.ts).
 * - Upgrade on /raft/snapshot: a state snapshot (snapshot-send.ts, snapshot-accept.ts).
 * - The same two paths without an upgrade, behind a proxy: routes.ts.
 *
 * A sender that is not a known member is accepted if it names the right cluster and was not
 * removed, because a joining member may be contacted by members that it does not know yet. Its URLs
 * are remembered, and dialled only when raft responds to it.
 */

import { once } from "node:events";
import * as http from "node:http";
import type * as net from "node:net";
import type { Duplex } from "node:stream";
import { assert } from "../../base/assert.ts";
import { settlesWithin } from "../../base/async/waiting.ts";
import { hexId, type MemberId } from "../../base/ids.ts";
import { bindFirst, hasIpv6Listener, hostsToBind } from "../../base/net/wildcard.ts";
import { removeStaleSocket } from "../../base/system/socket-file.ts";
import type { Message, SnapshotRequest } from "../../raft/index.ts";
import type { TlsRefusal } from "../tls/index.ts";
import { announcementIn } from "./announcements.ts";
import { PeerTransportClosedError, PeerUnavailableError, SnapshotInProgressError } from "./errors.ts";
import { EtcdEndpoints } from "./etcd/endpoints.ts";
import { sendSnapshotToEtcd } from "./etcd/snapshot-out.ts";
import { fetchVersion } from "./fetch-members.ts";
import { headerText, parsePeerUrl, protocolFor } from "./handshake.ts";
import { InboundConnections } from "./inbound-connections.ts";
import { type Handshake, type PlainResponse, TEXT, tunnelHandshake, upgradeHandshake } from "./inbound-handshake.ts";
import { serveJoinRequest } from "./join-requests.ts";
import { MemberLinks } from "./member-links.ts";
import { PeerLink } from "./peer-link.ts";
import { RejectionLog } from "./rejection-log.ts";
import { Routes } from "./routes.ts";
import { HEADERS_TIMEOUT_MS, secureListener } from "./secure-listener.ts";
import { sendSnapshot } from "./snapshot-send.ts";
import type {
  JoinHandlers,
  PeerAddress,
  PeerHandlers,
  PeerKind,
  PeerRequestKind,
  PeerRequestOptions,
  PeerTransport,
  SnapshotSource,
} from "./transport.ts";
import { type HttpPeerTransportOptions, resolveLimits, type TransportContext } from "./transport-context.ts";
import { TUNNEL_HEADER, TUNNEL_RETURN_HEADER } from "./tunnel.ts";

/** Longest wait for handlers to return when closing. */
const CLOSE_WAIT_MS = 5000;

export interface HttpPeerTransport extends PeerTransport {
  /**
   * Binds the listeners before `start`, for those who must know their ports first. Connections are
   * rejected with 503 until `start`.
   */
  bind(): Promise<void>;
  /**
   * The listen URLs with the ports that were really bound; empty before `bind` or `start` has
   * resolved.
   */
  boundUrls(): readonly string[];
}

export function createHttpPeerTransport(options: HttpPeerTransportOptions): HttpPeerTransport {
  return new HttpTransport(options);
}

class HttpTransport implements HttpPeerTransport {
  readonly takesEnding = true;
  readonly #options: HttpPeerTransportOptions;
  readonly #limits: ReturnType<typeof resolveLimits>;
  #handlers: PeerHandlers | undefined;
  #context: TransportContext | undefined;
  readonly #servers: net.Server[] = [];
  #boundUrls: readonly string[] = [];
  #bound: Promise<void> | undefined;
  /** The listener that is being bound: until then it cannot be closed. */
  #binding: Promise<string> | undefined;
  /** Every connection, of whatever kind, until it is closed. */
  readonly #sockets = new Set<Duplex>();
  #peers: readonly PeerAddress[] = [];
  #applicant: JoinHandlers | undefined;
  #links: MemberLinks | undefined;
  #routes: Routes | undefined;
  #etcd: EtcdEndpoints | undefined;
  #inbound: InboundConnections | undefined;
  readonly #snapshotsOut = new Map<MemberId, AbortController>();
  /** Handlers and sends under way, for `close` to wait for. */
  readonly #running = new Set<Promise<void>>();
  readonly #rejections: RejectionLog;
  #closing: Promise<void> | undefined;

  constructor(options: HttpPeerTransportOptions) {
    this.#options = options;
    this.#limits = resolveLimits(options.limits);
    this.#rejections = new RejectionLog(options.clock, options.logger);
  }

  takesLateProposals(): boolean {
    return this.#links?.takesLateProposals() ?? false;
  }

  kindOf(peer: MemberId): PeerKind | undefined {
    return this.#links?.kindOf(peer);
  }

  boundUrls(): readonly string[] {
    return this.#boundUrls;
  }

  async start(handlers: PeerHandlers): Promise<void> {
    assert(this.#handlers === undefined, "transport was started twice");
    this.#handlers = handlers;
    if (this.#closing !== undefined) throw new PeerTransportClosedError();
    const { clock, random, logger, observer, serverVersion, advertisedPeerUrls, tls, localAddress } = this.#options;
    const context: TransportContext = {
      clock,
      random,
      logger,
      observer: observer ?? {},
      identity: { clusterId: handlers.clusterId, memberId: handlers.memberId, serverVersion },
      limits: this.#limits,
      advertisedPeerUrls,
      tls,
      localAddress,
      track: (socket) => this.#track(socket),
      dial: (target) => routes.dial(target),
      dialBack: (peer, url, token) => routes.dialBack(peer, url, token),
      otherCluster: (peer, stamp) =>
        queueMicrotask(() => {
          if (this.#closing === undefined) handlers.onOtherCluster?.(peer, stamp);
        }),
      unreachable: (peer) =>
        queueMicrotask(() => {
          if (this.#closing === undefined) handlers.onUnreachable(peer);
        }),
      ended: (peer) =>
        queueMicrotask(() => {
          if (this.#closing === undefined) handlers.onEnded(peer);
        }),
      found: (peer, kind) => queueMicrotask(() => this.#found(peer, kind)),
      unsendable: (peer, index) =>
        queueMicrotask(() => {
          if (this.#closing === undefined) handlers.onUnsendable?.(peer, index);
        }),
      removed: (by, stamp) => this.#reportRemoved(by, stamp),
      duplicate: (finding) =>
        queueMicrotask(() => {
          if (this.#closing === undefined) handlers.onDuplicate?.(finding);
        }),
      stampFor: (peer) => handlers.stampFor?.(peer),
      instance: random.bits64().toString(16),
    };
    this.#context = context;
    const routes: Routes = new Routes(context, {
      hasMoved: () => handlers.dialsBack?.() === true,
      urlsOf: (peer) => this.#urlsOf(peer),
      connectedUrlOf: (peer) => {
        const link = this.#links?.get(peer);
        return link instanceof PeerLink ? link.connectedUrl : undefined;
      },
      streamFrom: (peer) => this.#inbound?.streamFrom(peer),
      serve: (socket) => this.#serveDialledBack(socket),
    });
    this.#routes = routes;
    const links = new MemberLinks(context, handlers);
    this.#links = links;
    this.#inbound = new InboundConnections({
      context,
      handlers,
      links,
      routes,
      rejections: this.#rejections,
      running: this.#running,
      remember: (task) => this.#remember(task),
      isClosing: () => this.#closing !== undefined,
    });
    this.#etcd = new EtcdEndpoints({
      context,
      handlers,
      links,
      logRejection: (request, text) => this.#rejections.warn(request, text),
    });
    await this.bind();
    if (this.#closing !== undefined) throw new PeerTransportClosedError();
    this.#reconcile();
  }

  serveApplicant(handlers: JoinHandlers): void {
    this.#applicant = handlers;
  }

  bind(): Promise<void> {
    this.#bound ??= this.#bind();
    return this.#bound;
  }

  async #bind(): Promise<void> {
    // What is bound after `close` would never be closed.
    if (this.#closing !== undefined) throw new PeerTransportClosedError();
    try {
      const bound: string[] = [];
      for (const url of this.#options.listenUrls) {
        const binding = this.#listen(url);
        this.#binding = binding;
        bound.push(await binding);
        if (this.#closing !== undefined) throw new PeerTransportClosedError();
      }
      this.#boundUrls = bound;
    } catch (error) {
      await this.close();
      throw error;
    }
  }

  setPeers(peers: readonly PeerAddress[]): void {
    this.#peers = peers.map(({ id, urls }) => ({ id, urls: [...urls] }));
    this.#reconcile();
  }

  send(messages: readonly Message[]): void {
    if (this.#closing !== undefined) return;
    for (const message of messages) {
      assert(message.type !== "snapshot", "snapshot message was sent without its state");
      this.#links?.linkTo(message.to)?.enqueue(message);
    }
  }

  async sendSnapshot(message: SnapshotRequest, source: SnapshotSource, signal: AbortSignal): Promise<void> {
    const peer = message.to;
    const context = this.#context;
    if (this.#closing !== undefined || context === undefined) throw new PeerTransportClosedError();
    if (this.#snapshotsOut.has(peer)) throw new SnapshotInProgressError(peer);
    if (this.#urlsOf(peer).length === 0) throw new PeerUnavailableError(peer, "it is not a known member");
    const controller = new AbortController();
    this.#snapshotsOut.set(peer, controller);
    const { clock, observer } = context;
    const startedMs = clock.monotonicMs();
    observer.snapshotSend?.(peer, { type: "started" });
    const combined = AbortSignal.any([signal, controller.signal]);
    const send = this.kindOf(peer) === "etcd" ? sendSnapshotToEtcd : sendSnapshot;
    const task = send(context, { peer, urls: () => this.#urlsOf(peer) }, message, source, combined);
    const done = this.#remember(task);
    try {
      await task;
      observer.snapshotSend?.(peer, { type: "succeeded", ms: clock.monotonicMs() - startedMs, bytes: source.info.sizeBytes });
    } catch (error) {
      observer.snapshotSend?.(peer, { type: "failed", ms: clock.monotonicMs() - startedMs });
      throw error;
    } finally {
      this.#snapshotsOut.delete(peer);
      await done;
    }
  }

  request(to: MemberId, kind: PeerRequestKind, body: Uint8Array, options: PeerRequestOptions): Promise<Uint8Array> {
    if (this.#closing !== undefined) return Promise.reject(new PeerTransportClosedError());
    const link = this.#links?.linkTo(to);
    if (link === undefined) return Promise.reject(new PeerUnavailableError(to, "it is not a known member"));
    return link.request(kind, body, options);
  }

  async fetchVersion(peer: MemberId, { signal }: { signal: AbortSignal }): Promise<string> {
    const { clock, tls } = this.#options;
    let failure: unknown;
    for (const url of this.#urlsOf(peer)) {
      try {
        return await fetchVersion(url, { clock, signal, timeoutMs: this.#limits.dialTimeoutMs, tls });
      } catch (error) {
        signal.throwIfAborted();
        failure = error;
      }
    }
    throw new PeerUnavailableError(peer, "it did not report its version", { cause: failure });
  }

  activeSince(peer: MemberId): number | undefined {
    return this.#links?.get(peer)?.connectedSinceMs;
  }

  lastHeardMs(peer: MemberId): number | undefined {
    return this.#links?.get(peer)?.lastHeardMs;
  }

  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #close(): Promise<void> {
    this.#links?.close();
    this.#routes?.close();
    for (const controller of this.#snapshotsOut.values()) controller.abort(new PeerTransportClosedError());
    this.#inbound?.close();
    const gone = [...this.#sockets].map((socket) => new Promise<void>((resolve) => socket.once("close", () => resolve())));
    for (const socket of this.#sockets) socket.destroy();
    await Promise.all(gone);
    if (this.#binding !== undefined) await Promise.allSettled([this.#binding]);
    await Promise.all(this.#servers.map((server) => closeServer(server)));
    if (!(await settlesWithin(this.#options.clock, CLOSE_WAIT_MS, Promise.allSettled([...this.#running]))))
      this.#options.logger.warn({ count: this.#running.size }, "peer handlers did not return while closing");
  }

  #remember(task: Promise<unknown>): Promise<void> {
    const settled = task.then(
      () => undefined,
      () => undefined,
    );
    this.#running.add(settled);
    return settled.then(() => {
      this.#running.delete(settled);
    });
  }

  #reportRemoved(by: MemberId, stamp: string | undefined): void {
    queueMicrotask(() => {
      if (this.#closing === undefined) this.#handlers?.onRemoved(by, stamp);
    });
  }

  /** Makes the links fit the members. Before `start` there is nothing to do. */
  #reconcile(): void {
    if (this.#links === undefined || this.#closing !== undefined) return;
    for (const id of this.#links.setPeers(this.#peers)) {
      this.#snapshotsOut.get(id)?.abort(new PeerUnavailableError(id, "it is no longer a member"));
    }
    this.#inbound?.disconnectRemoved();
  }

  #found(peer: MemberId, kind: PeerKind): void {
    if (this.#closing === undefined) this.#links?.found(peer, kind);
  }

  #urlsOf(peer: MemberId): readonly string[] {
    return this.#links?.urlsOf(peer) ?? [];
  }

  #track(socket: Duplex): void {
    if (this.#closing !== undefined) {
      socket.destroy();
      return;
    }
    this.#sockets.add(socket);
    socket.once("close", () => this.#sockets.delete(socket));
  }

  async #listen(url: string): Promise<string> {
    const endpoint = parsePeerUrl(url);
    if (endpoint === undefined) throw new Error(`not a peer URL: ${url}`);
    const settings: http.ServerOptions = {
      headersTimeout: HEADERS_TIMEOUT_MS,
      // A snapshot can take long, so body readers enforce an idle timeout instead.
      requestTimeout: 0,
      keepAliveTimeout: 5000,
      connectionsCheckingInterval: 2000,
      keepAlive: true,
      keepAliveInitialDelay: 30_000,
    };
    const web = http.createServer(settings);
    const { tls, clock } = this.#options;
    let server: net.Server = web;
    if (endpoint.secure || tls?.plaintext !== undefined) {
      assert(tls !== undefined, "TLS listener has no certificate");
      const allowsPlaintext = !endpoint.secure && tls.plaintext === "allowed";
      server = secureListener(web, {
        clock,
        identity: tls,
        allowsPlaintext,
        settings,
        onRefused: (refusal) => this.#refusedTls(refusal),
        onServerName: (name) => this.#routes?.onServerName(name),
      });
    }
    server.maxConnections = this.#limits.connectionsMax;
    web.on("request", (request, response) => this.#answer(request, response));
    web.on("upgrade", (request, socket, head) => this.#upgrade(request, socket, head));
    server.on("connection", (socket) => this.#track(socket));
    web.on("clientError", (_error, socket) => this.#badRequest(socket));
    this.#servers.push(server);
    const listenAt = async (place: net.ListenOptions): Promise<void> => {
      // Without `exclusive`, the workers of `node:cluster` would share one socket.
      await once(server.listen({ ...place, exclusive: true }), "listening");
      server.on("error", (error) => this.#options.logger.error({ error: error.message, url }, "peer listener failed"));
    };
    if ("path" in endpoint) {
      await removeStaleSocket(endpoint.path);
      await listenAt({ path: endpoint.path });
      return url;
    }
    const place = { port: endpoint.port, reusePort: this.#options.reusePort === true };
    const places = this.#options.listenUrls.map(parsePeerUrl).filter((one) => one !== undefined && "host" in one);
    const hosts = hostsToBind({ host: endpoint.host, isIpv4Only: hasIpv6Listener(places, endpoint.port) });
    await bindFirst(hosts, (host) => listenAt({ ...place, host }), process.platform);
    const address = server.address();
    assert(address !== null && typeof address === "object", "bound TCP listener has no address");
    const bound = new URL(url);
    bound.port = String(address.port);
    // The URL class leaves out a scheme's default port; a port is always named here.
    return `${bound.protocol}//${bound.hostname}:${address.port}`;
  }

  #refusedTls({ remoteAddress, serverName, reason }: TlsRefusal): void {
    if (this.#closing !== undefined) return;
    this.#context?.observer.receiveFailed?.(undefined);
    if (!this.#rejections.shouldLog(`${remoteAddress.replace(/:\d+$/, "")} ${reason}`)) return;
    const fields = { "remote-addr": remoteAddress, "server-name": serverName, error: reason };
    this.#options.logger.warn(fields, "rejected connection on peer endpoint");
  }

  #badRequest(socket: Duplex): void {
    this.#context?.observer.receiveFailed?.(undefined);
    if (socket.writable) socket.end("HTTP/1.1 400 Bad Request\r\nConnection: close\r\n\r\n");
    socket.destroy();
  }

  #answer(request: http.IncomingMessage, response: http.ServerResponse): void {
    // No peer sends this header. A web page does, and could reach a loopback port from a browser.
    if (request.headers.origin !== undefined) request.socket.destroy();
    if (request.socket.destroyed) return;
    if (this.#closing === undefined && this.#serveTunnel(request, response)) return;
    if (this.#closing === undefined && this.#etcd?.serve(request, response) === true) return;
    const joining = this.#closing === undefined ? (this.#handlers ?? this.#applicant) : undefined;
    if (serveJoinRequest({ clock: this.#options.clock, limits: this.#limits }, joining, request, response)) return;
    const { status, headers, body } = this.#takeAnnouncement(request) ?? this.#plain(request.method, request.url);
    // A body is of no use here; closing spares reading it.
    const hasBody = request.headers["content-length"] !== undefined || request.headers["transfer-encoding"] !== undefined;
    if (hasBody) response.shouldKeepAlive = false;
    response.writeHead(status, headers);
    response.end(body);
    if (hasBody) response.once("finish", () => request.socket.destroy());
  }

  /** Passes an announcement on. Returns the rejection of a removed member. */
  #takeAnnouncement(request: http.IncomingMessage): PlainResponse | undefined {
    const handlers = this.#handlers;
    const sender = announcementIn(request);
    if (sender === undefined || handlers?.isSpared?.(sender.memberId) === true) return undefined;
    if (sender.clusterId === handlers?.clusterId && handlers.isRemoved(sender.memberId)) {
      return { status: 410, headers: { "X-Etcd-Cluster-Id": hexId(handlers.clusterId) }, body: "removed member\n" };
    }
    (handlers ?? this.#applicant)?.onContact?.(sender);
    return undefined;
  }

  /** The endpoints without an upgrade. */
  #plain(method: string | undefined, url: string | undefined): PlainResponse {
    const handlers = this.#handlers;
    // Bound, but this member does not know yet who it is.
    if (handlers === undefined) return { status: 503, headers: { "Content-Type": TEXT }, body: "starting\n" };
    const headers: Record<string, string> = { "X-Etcd-Cluster-Id": hexId(handlers.clusterId) };
    const path = (url ?? "").split("?", 1)[0];
    if (path !== "/members" && path !== "/version") {
      return { status: 404, headers: { ...headers, "Content-Type": TEXT }, body: "404 page not found\n" };
    }
    if (method !== "GET") return { status: 405, headers: { ...headers, "Content-Type": TEXT, Allow: "GET" }, body: "Method Not Allowed\n" };
    try {
      if (path === "/members") headers["X-Raft-Index"] = String(handlers.appliedIndex());
      if (path === "/members" && handlers.hasBackup?.() === true) headers["X-Holdfast-Backup"] = "true";
      const body = path === "/members" ? handlers.membersJson() : handlers.versionJson();
      return { status: 200, headers: { ...headers, "Content-Type": "application/json" }, body };
    } catch (error) {
      this.#options.logger.error({ error: String(error), path }, "failed to answer on the peer port");
      return { status: 500, headers: { ...headers, "Content-Type": TEXT }, body: "Internal Server Error\n" };
    }
  }

  /** Expects one upgrade on a connection that this member has opened for a peer. */
  #serveDialledBack(socket: Duplex): void {
    const deadline = this.#options.clock.timer(HEADERS_TIMEOUT_MS, () => socket.destroy());
    socket.once("close", () => deadline.cancel());
    const web = http.createServer(() => socket.destroy());
    web.on("upgrade", (request, _socket, head) => {
      deadline.cancel();
      this.#upgrade(request, socket, head);
    });
    web.emit("connection", socket);
    this.#track(socket);
  }

  /** False for a request that is no part of a tunnel. */
  #serveTunnel(request: http.IncomingMessage, response: http.ServerResponse): boolean {
    const context = this.#context;
    const receiver = this.#routes?.tunnelReturns.receiverOf(headerText(request.headers, TUNNEL_RETURN_HEADER) ?? "");
    if (receiver !== undefined) {
      receiver(response);
      return true;
    }
    const token = headerText(request.headers, TUNNEL_HEADER);
    if (token === undefined || context === undefined) return false;
    this.#handshake(tunnelHandshake(context, request, response, token));
    return true;
  }

  #upgrade(request: http.IncomingMessage, socket: Duplex, head: Uint8Array): void {
    socket.on("error", () => socket.destroy());
    if (socket.destroyed) return;
    this.#track(socket);
    if (this.#closing !== undefined) return;
    this.#handshake(upgradeHandshake(this.#options.clock, request, socket, head));
  }

  #handshake(handshake: Handshake): void {
    try {
      const response = this.#admit(handshake);
      if (response !== undefined) handshake.reject(response);
    } catch (error) {
      this.#options.logger.error({ error: String(error) }, "failed to accept a peer connection");
      handshake.request.socket.destroy();
    }
  }

  /** Accepts the connection, or returns its rejection. */
  #admit(handshake: Handshake): PlainResponse | undefined {
    const { request } = handshake;
    const inbound = this.#inbound;
    if (inbound === undefined) return this.#takeAnnouncement(request) ?? this.#plain(request.method, request.url);
    const path = (request.url ?? "").split("?", 1)[0];
    const protocol = protocolFor(path);
    // An Upgrade header alone (h2c of some clients) does not change what the plain endpoints return.
    if (protocol === undefined || request.method !== "GET") return this.#plain(request.method, request.url);
    return inbound.admit(handshake, path, protocol);
  }
}

function closeServer(server: net.Server): Promise<void> {
  return new Promise((resolve) => {
    // The error says that it was not listening (yet); it does not matter then.
    server.close(() => resolve());
    if (server instanceof http.Server) server.closeAllConnections();
  });
}

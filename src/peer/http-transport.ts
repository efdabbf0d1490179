/**
 * The network peer transport: one HTTP server per listen URL, and one dialled connection to every
 * other member.
 *
 * - GET /members, /version: the member list, for joining members, and the version.
 * - POST /members/join, /members/standby: the join protocol (join-requests.ts).
 * - etcd's other peer endpoints: etcd/endpoints.ts.
 * - Upgrade on /raft/stream: raft messages and requests from dialler to acceptor (peer-link.ts,
 *   inbound-stream.ts).
 * - Upgrade on /raft/snapshot: a state snapshot (snapshot-send.ts, snapshot-accept.ts).
 *
 * A sender that is not a known member is accepted if it names the right cluster and was not
 * removed, because a joining member may be contacted by members that it does not know yet. Its URLs
 * are remembered, and dialled only when raft responds to it.
 */

import * as http from "node:http";
import type * as net from "node:net";
import type { Socket } from "node:net";
import type { Duplex } from "node:stream";
import { assert } from "../base/assert.ts";
import { settlesWithin } from "../base/async/waiting.ts";
import { hexId, type MemberId } from "../base/ids.ts";
import { removeStaleSocket } from "../base/system/socket-file.ts";
import type { Message, SnapshotRequest } from "../raft/index.ts";
import type { TlsRefusal } from "../tls/index.ts";
import { announcementIn } from "./announcements.ts";
import { PeerFrameError, PeerTransportClosedError, PeerUnavailableError, SnapshotInProgressError } from "./errors.ts";
import { EtcdEndpoints } from "./etcd/endpoints.ts";
import { sendSnapshotToEtcd } from "./etcd/snapshot-out.ts";
import { fetchVersion } from "./fetch-members.ts";
import { FramedSocket } from "./framed-socket.ts";
import {
  ADDRESSEE_MISMATCH,
  checkHandshake,
  DUPLICATE_STATUS,
  headerText,
  INSTANCE_HEADER,
  parseMemberId,
  parsePeerUrl,
  protocolFor,
  RAFT_PATH,
  senderOf,
} from "./handshake.ts";
import { InboundStream } from "./inbound-stream.ts";
import { serveJoinRequest } from "./join-requests.ts";
import { MemberLinks } from "./member-links.ts";
import { PeerLink } from "./peer-link.ts";
import { HEADERS_TIMEOUT_MS, secureListener } from "./secure-listener.ts";
import { SnapshotAcceptor } from "./snapshot-accept.ts";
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

/** Connections from peers of each kind. */
const STREAMS_MAX = 64;
const SNAPSHOT_STREAMS_MAX = 8;
/** Longest wait for handlers to return when closing. */
const CLOSE_WAIT_MS = 5000;
const REFUSAL_LOG_INTERVAL_MS = 5000;
/** The number of distinct rejections whose last log time is remembered. */
const REFUSALS_MAX = 32;

interface Sender {
  readonly from: MemberId;
  readonly stamp: string | undefined;
}

interface PlainResponse {
  readonly status: number;
  readonly headers: Record<string, string>;
  readonly body: string;
}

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
  readonly #sockets = new Set<Socket>();
  #peers: readonly PeerAddress[] = [];
  #applicant: JoinHandlers | undefined;
  #links: MemberLinks | undefined;
  #etcd: EtcdEndpoints | undefined;
  readonly #streams = new Map<MemberId, InboundStream>();
  readonly #snapshotsIn = new Map<MemberId, SnapshotAcceptor>();
  readonly #snapshotsOut = new Map<MemberId, AbortController>();
  /** Handlers and sends under way, for `close` to wait for. */
  readonly #running = new Set<Promise<void>>();
  /** When each rejection was last logged. */
  readonly #refusalsLogged = new Map<string, number>();
  /** The peers that reported this member as removed. */
  readonly #removedBy = new Set<MemberId>();
  #closing: Promise<void> | undefined;

  constructor(options: HttpPeerTransportOptions) {
    this.#options = options;
    this.#limits = resolveLimits(options.limits);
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
      removed: (by) => this.#reportRemoved(by),
      duplicate: (finding) =>
        queueMicrotask(() => {
          if (this.#closing === undefined) handlers.onDuplicate?.(finding);
        }),
      stampFor: (peer) => handlers.stampFor?.(peer),
      instance: random.bits64().toString(16),
    };
    this.#context = context;
    const links = new MemberLinks(context, handlers);
    this.#links = links;
    this.#etcd = new EtcdEndpoints({ context, handlers, links });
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
    for (const controller of this.#snapshotsOut.values()) controller.abort(new PeerTransportClosedError());
    for (const stream of [...this.#streams.values()]) stream.destroy(new PeerTransportClosedError());
    for (const acceptor of [...this.#snapshotsIn.values()]) acceptor.destroy(new PeerTransportClosedError());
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

  #reportRemoved(by: MemberId): void {
    if (this.#removedBy.has(by) || this.#closing !== undefined) return;
    this.#removedBy.add(by);
    this.#options.logger.warn({}, "a peer reports that this member was removed from the cluster");
    queueMicrotask(() => {
      if (this.#closing === undefined) this.#handlers?.onRemoved(by);
    });
  }

  /** Makes the links fit the members. Before `start` there is nothing to do. */
  #reconcile(): void {
    const handlers = this.#handlers;
    if (this.#links === undefined || handlers === undefined || this.#closing !== undefined) return;
    for (const id of this.#links.setPeers(this.#peers)) {
      this.#snapshotsOut.get(id)?.abort(new PeerUnavailableError(id, "it is no longer a member"));
    }
    for (const [id, stream] of this.#streams) {
      if (handlers.isRemoved(id)) stream.destroy(new Error("the sender was removed"));
    }
  }

  #found(peer: MemberId, kind: PeerKind): void {
    if (this.#closing === undefined) this.#links?.found(peer, kind);
  }

  #urlsOf(peer: MemberId): readonly string[] {
    return this.#links?.urlsOf(peer) ?? [];
  }

  #track(socket: Socket): void {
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
      server = secureListener(web, { clock, identity: tls, allowsPlaintext, settings, onRefused: (refusal) => this.#refusedTls(refusal) });
    }
    server.maxConnections = this.#limits.connectionsMax;
    web.on("request", (request, response) => this.#answer(request, response));
    web.on("upgrade", (request, socket, head) => {
      try {
        this.#upgrade(request, socket as Socket, head);
      } catch (error) {
        this.#options.logger.error({ error: String(error) }, "failed to accept a peer connection");
        socket.destroy();
      }
    });
    server.on("connection", (socket) => this.#track(socket));
    web.on("clientError", (_error, socket) => this.#badRequest(socket));
    this.#servers.push(server);
    const path = "path" in endpoint ? endpoint.path : undefined;
    if (path !== undefined) await removeStaleSocket(path);
    const reuse = { reusePort: this.#options.reusePort === true };
    await new Promise<void>((resolve, reject) => {
      const failed = (error: Error): void => reject(error);
      server.once("error", failed);
      const place = "path" in endpoint ? { path: endpoint.path } : { port: endpoint.port, host: endpoint.host, ...reuse };
      // Without `exclusive`, the workers of `node:cluster` would share one socket.
      server.listen({ ...place, exclusive: true }, () => {
        server.removeListener("error", failed);
        server.on("error", (error) => this.#options.logger.error({ error: error.message, url }, "peer listener failed"));
        resolve();
      });
    });
    if (path !== undefined) return url;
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
    if (!this.#isNews(`${remoteAddress.replace(/:\d+$/, "")} ${reason}`)) return;
    const fields = { "remote-addr": remoteAddress, "server-name": serverName, error: reason };
    this.#options.logger.warn(fields, "rejected connection on peer endpoint");
  }

  #badRequest(socket: Duplex): void {
    this.#context?.observer.receiveFailed?.(undefined);
    if (socket.writable) socket.end("HTTP/1.1 400 Bad Request\r\nConnection: close\r\n\r\n");
    socket.destroy();
  }

  #answer(request: http.IncomingMessage, response: http.ServerResponse): void {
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
    if (sender === undefined) return undefined;
    if (sender.clusterId === handlers?.clusterId && handlers.isRemoved(sender.memberId)) {
      return { status: 410, headers: { "X-Etcd-Cluster-Id": hexId(handlers.clusterId) }, body: "removed member\n" };
    }
    (handlers ?? this.#applicant)?.onContact?.(sender, request.url === "/members" ? "announcement" : "dial");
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
      const body = path === "/members" ? handlers.membersJson() : handlers.versionJson();
      return { status: 200, headers: { ...headers, "Content-Type": "application/json" }, body };
    } catch (error) {
      this.#options.logger.error({ error: String(error), path }, "failed to answer on the peer port");
      return { status: 500, headers: { ...headers, "Content-Type": TEXT }, body: "Internal Server Error\n" };
    }
  }

  #upgrade(request: http.IncomingMessage, socket: Socket, head: Uint8Array): void {
    const context = this.#context;
    const handlers = this.#handlers;
    // Until it is a framed socket, an error ends it quietly.
    const swallow = (): void => {
      socket.destroy();
    };
    socket.on("error", swallow);
    this.#track(socket);
    if (this.#closing !== undefined) return;
    if (context === undefined || handlers === undefined) {
      this.#takeAnnouncement(request);
      const { status, headers, body } = this.#plain(request.method, request.url);
      this.#writeResponse(socket, status, headers, body);
      return;
    }
    const path = (request.url ?? "").split("?", 1)[0];
    const protocol = protocolFor(path, request.headers);
    if (protocol === undefined || request.method !== "GET") {
      // An Upgrade header alone (h2c of some clients) does not change what the plain endpoints
      // answer.
      const { status, headers, body } = this.#plain(request.method, request.url);
      this.#writeResponse(socket, status, headers, body);
      return;
    }
    const outcome = checkHandshake(request.headers, protocol, context.identity, (id) => handlers.isRemoved(id));
    if (!outcome.ok) {
      context.observer.receiveFailed?.(undefined);
      this.#warnRefused(context, request, outcome.text);
      const sender = outcome.text === ADDRESSEE_MISMATCH ? parseMemberId(headerText(request.headers, "x-server-from")) : undefined;
      if (sender !== undefined) handlers.onMisaddressed?.(sender, senderOf(request.headers).stamp);
      this.#refuse(socket, outcome.status, outcome.text);
      return;
    }
    const { from } = outcome;
    const { instance, stamp } = senderOf(request.headers);
    if (this.#rejectDuplicate(from, instance, socket)) return;
    if (path === RAFT_PATH || outcome.takesLateProposals) this.#links?.noteLateProposals(from, outcome.takesLateProposals);
    const streams = path === RAFT_PATH ? this.#streams : this.#snapshotsIn;
    const streamsMax = path === RAFT_PATH ? STREAMS_MAX : SNAPSHOT_STREAMS_MAX;
    if (streams.size >= streamsMax && !streams.has(from)) {
      this.#refuse(socket, 503, "too many peer connections");
      return;
    }
    socket.write(
      `HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: ${protocol}\r\n` +
        `X-Etcd-Cluster-Id: ${hexId(context.identity.clusterId)}\r\nX-Server-Version: ${context.identity.serverVersion}\r\n` +
        `${INSTANCE_HEADER}: ${context.instance}\r\n\r\n`,
    );
    this.#links?.found(from, "holdfast");
    this.#links?.learn(from, outcome.peerUrls);
    handlers.onStamp?.(from, stamp);
    if (path === RAFT_PATH) this.#acceptStream(context, handlers, { from, stamp }, socket, head);
    else this.#acceptSnapshot(context, handlers, { from, stamp }, socket, head);
    socket.removeListener("error", swallow);
  }

  /**
   * A copy of a member must not take over the connections of the original. True when the request
   * was answered.
   */
  #rejectDuplicate(from: MemberId, instance: string | undefined, socket: Socket): boolean {
    const link = this.#links?.get(from);
    const verdict = link instanceof PeerLink ? link.judgeDialler(instance) : "member";
    if (verdict === "member") return false;
    if (verdict === "unsure") {
      this.#refuse(socket, 503, "checking another process with this member id");
      return true;
    }
    const address = `${socket.remoteAddress}:${socket.remotePort}`;
    const urls = this.#urlsOf(from).join(",");
    if (this.#isNews(`${socket.remoteAddress} ${hexId(from)} duplicate`)) {
      this.#options.logger.error(
        { "remote-peer-id": hexId(from), "duplicate-address": address, "member-peer-urls": urls },
        "rejected a second process that runs as this peer; stop the duplicate",
      );
    }
    this.#refuse(socket, DUPLICATE_STATUS, `the member runs at ${urls}, and this process connected from ${address}`);
    return true;
  }

  #acceptStream(context: TransportContext, handlers: PeerHandlers, { from, stamp }: Sender, socket: Socket, head: Uint8Array): void {
    // The sender has reconnected, so it has abandoned its older connection.
    this.#streams.get(from)?.destroy(new Error("replaced by a newer connection"));
    const connection: FramedSocket = new FramedSocket(socket, head, {
      clock: context.clock,
      frameBytesMax: this.#limits.frameBytesMax,
      handlers: {
        onFrame: (kind, content) => stream.receive(kind, content),
        onClose: (reason) => {
          stream.ended();
          if (this.#streams.get(from) === stream) this.#streams.delete(from);
          this.#endedInbound(context, from, reason);
        },
      },
    });
    const stream = new InboundStream(context, handlers, from, connection, this.#running, stamp);
    this.#streams.set(from, stream);
    context.logger.info({ "remote-peer-id": hexId(from) }, "accepted connection of remote peer");
  }

  #acceptSnapshot(context: TransportContext, handlers: PeerHandlers, { from, stamp }: Sender, socket: Socket, head: Uint8Array): void {
    const older = this.#snapshotsIn.get(from);
    older?.destroy(new Error("replaced by a newer connection"));
    const ready = async (): Promise<void> => {
      // The older stream's bytes must be stored before the newer one reads their count.
      if (older !== undefined && !(await settlesWithin(this.#options.clock, this.#limits.snapshotSilenceMs, older.finished)))
        throw new SnapshotInProgressError(from);
    };
    const connection: FramedSocket = new FramedSocket(socket, head, {
      clock: context.clock,
      frameBytesMax: this.#limits.frameBytesMax,
      handlers: {
        onFrame: (kind, content) => {
          acceptor.receive(kind, content);
        },
        onClose: (reason) => {
          acceptor.ended(reason);
          void this.#remember(acceptor.finished).then(() => {
            if (this.#snapshotsIn.get(from) === acceptor) this.#snapshotsIn.delete(from);
          });
          this.#endedInbound(context, from, reason);
        },
      },
    });
    const acceptor = new SnapshotAcceptor(context, handlers, from, connection, ready, stamp);
    this.#snapshotsIn.set(from, acceptor);
  }

  #endedInbound(context: TransportContext, from: MemberId, reason: Error | undefined): void {
    if (reason === undefined || this.#closing !== undefined) return;
    context.observer.receiveFailed?.(from);
    const fields = { "remote-peer-id": hexId(from), error: reason.message };
    if (reason instanceof PeerFrameError) context.logger.warn(fields, "closed a peer connection after a malformed frame");
    else context.logger.info(fields, "connection of remote peer ended");
  }

  /** A rejected member keeps retrying, so the warning is rate-limited per sender. */
  #warnRefused(context: TransportContext, request: http.IncomingMessage, text: string): void {
    const from = request.headers["x-server-from"];
    if (!this.#isNews(`${request.socket.remoteAddress} ${from} ${text}`)) return;
    context.logger.warn({ "remote-address": request.socket.remoteAddress, "remote-peer-id": from, text }, "rejected a peer connection");
  }

  #isNews(refusal: string): boolean {
    const now = this.#options.clock.monotonicMs();
    const last = this.#refusalsLogged.get(refusal);
    if (last !== undefined && now - last < REFUSAL_LOG_INTERVAL_MS) return false;
    if (this.#refusalsLogged.size >= REFUSALS_MAX) this.#refusalsLogged.clear();
    this.#refusalsLogged.set(refusal, now);
    return true;
  }

  #refuse(socket: Socket, status: number, text: string): void {
    const { identity } = this.#context ?? {};
    this.#writeResponse(
      socket,
      status,
      {
        "Content-Type": TEXT,
        "X-Etcd-Cluster-Id": identity === undefined ? "" : hexId(identity.clusterId),
        "X-Server-Version": identity?.serverVersion ?? "",
      },
      `${text}\n`,
    );
  }

  #writeResponse(socket: Socket, status: number, headers: Readonly<Record<string, string>>, body: string): void {
    const lines = [`HTTP/1.1 ${status} ${http.STATUS_CODES[status] ?? ""}`];
    for (const [name, value] of Object.entries(headers)) lines.push(`${name}: ${value}`);
    lines.push(`Content-Length: ${Buffer.byteLength(body)}`, "Connection: close", "", body);
    const linger = this.#options.clock.timer(2000, () => socket.destroy());
    socket.once("close", () => linger.cancel());
    socket.on("end", () => socket.destroy());
    socket.resume();
    socket.end(lines.join("\r\n"));
  }
}

const TEXT = "text/plain; charset=utf-8";

function closeServer(server: net.Server): Promise<void> {
  return new Promise((resolve) => {
    // The error says that it was not listening (yet); it does not matter then.
    server.close(() => resolve());
    if (server instanceof http.Server) server.closeAllConnections();
  });
}

/**
 * The HTTP endpoints that etcd members call (src/net/peer/protocol.md, "Peers that run
 * etcd"). The checks, their order and their texts are etcd's, with one exception: 403 and 410 make
 * an etcd member shut down permanently, so only removed members receive them.
 */
import type { IncomingMessage, ServerResponse } from "node:http";
import { hexId } from "../../../base/ids.ts";
import { ADDRESSEE_MISMATCH, LEFT_CLUSTER, parseMemberId, parsePeerUrls, RAFT_PROTOCOL } from "../handshake.ts";
import type { MemberLinks } from "../member-links.ts";
import type { PeerHandlers } from "../transport.ts";
import type { TransportContext } from "../transport-context.ts";
import { HttpRefusal, readBody, requireMethod } from "./bodies.ts";
import { OWN_FRAMES_HEADER, refusalByHeaders } from "./headers.ts";
import { decodeEtcdMessage, type EtcdMessage } from "./raft-message.ts";
import { answerRequest } from "./serve-requests.ts";
import { receiveSnapshot, type SnapshotsIn } from "./snapshot-in.ts";
import type { StreamKind } from "./streams.ts";

export interface EndpointPorts {
  readonly context: TransportContext;
  readonly handlers: PeerHandlers;
  readonly links: MemberLinks;
  logRejection(request: IncomingMessage, text: string): void;
}

const STREAM = /^\/raft\/stream\/([^/]*)\/([^/]*)$/;
/** The most request bodies read concurrently. */
const POSTS_MAX = 32;

export class EtcdEndpoints {
  readonly #ports: EndpointPorts;
  #posts = 0;
  readonly #snapshotsIn: SnapshotsIn = new Map();

  constructor(ports: EndpointPorts) {
    this.#ports = ports;
  }

  /** False for a path that is not one of these. */
  serve(request: IncomingMessage, response: ServerResponse): boolean {
    const path = (request.url ?? "").split("?", 1)[0] ?? "";
    const work = this.#workFor(path, request, response);
    if (work === undefined) return false;
    const { clusterId } = this.#ports.context.identity;
    response.setHeader("X-Etcd-Cluster-ID", hexId(clusterId));
    work().catch((error: unknown) => this.#fail(request, response, error));
    return true;
  }

  #workFor(path: string, request: IncomingMessage, response: ServerResponse): (() => Promise<void>) | undefined {
    const { handlers, context } = this.#ports;
    if (path.startsWith("/raft/stream/")) return async () => this.#stream(path, request, response);
    if (path === "/raft") return () => this.#post(request, response);
    if (path === "/raft/snapshot") return () => this.#snapshot(request, response);
    if (path === "/raft/probing") {
      return async () => {
        response.setHeader("Content-Type", "application/json");
        response.end(`${JSON.stringify({ OK: true, Now: new Date(context.clock.wallMs()).toISOString() })}\n`);
      };
    }
    return answerRequest(context, handlers, path, request, response);
  }

  #stream(path: string, request: IncomingMessage, response: ServerResponse): void {
    const { context, handlers, links } = this.#ports;
    requireMethod(request, response, "GET");
    response.setHeader("X-Server-Version", context.identity.serverVersion);
    this.#requireFit(request);
    const [, kind, id] = STREAM.exec(path) ?? [];
    if (kind !== "message" && kind !== "msgapp") throw new HttpRefusal(404, "invalid path");
    const from = parseMemberId(id);
    if (from === undefined || from === context.identity.memberId) throw new HttpRefusal(404, "invalid from");
    if (handlers.isSpared?.(from) === true) throw new HttpRefusal(412, LEFT_CLUSTER);
    if (handlers.isRemoved(from)) throw new HttpRefusal(410, "removed member");
    requireEtcd(request, response);
    links.learn(from, parsePeerUrls(headerOf(request, "x-peerurls")));
    if (!links.has(from)) throw new HttpRefusal(404, "error sender not found");
    if (headerOf(request, "x-raft-to") !== hexId(context.identity.memberId)) {
      this.#ports.logRejection(request, ADDRESSEE_MISMATCH);
      throw new HttpRefusal(412, ADDRESSEE_MISMATCH);
    }
    const link = links.etcdLinkTo(from);
    if (link === undefined) throw new HttpRefusal(404, "error sender not found");
    response.writeHead(200);
    response.flushHeaders();
    link.accept(kind satisfies StreamKind, response);
  }

  async #post(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { context } = this.#ports;
    requireMethod(request, response, "POST");
    this.#requireFit(request);
    requireEtcd(request, response);
    this.#learnFrom(request);
    if (this.#posts >= POSTS_MAX) throw new HttpRefusal(503, "too many messages at a time");
    this.#posts += 1;
    try {
      const body = await readBody(context, request, context.limits.frameBytesMax);
      const message = orRefuse(() => decodeEtcdMessage(body), "error unmarshalling raft message");
      this.#requireAddressed(message);
      this.#ports.links.etcdLinkTo(message.from)?.receive(message);
      response.writeHead(204).end();
    } finally {
      this.#posts -= 1;
    }
  }

  async #snapshot(request: IncomingMessage, response: ServerResponse): Promise<void> {
    requireMethod(request, response, "POST");
    this.#requireFit(request);
    requireEtcd(request, response);
    this.#learnFrom(request);
    const { context, handlers } = this.#ports;
    await receiveSnapshot({
      context,
      handlers,
      snapshotsIn: this.#snapshotsIn,
      request,
      check: (message) => this.#requireAddressed(message),
    });
    response.writeHead(204).end();
  }

  #requireFit(request: IncomingMessage): void {
    const text = refusalByHeaders(request.headers, this.#ports.context.identity);
    if (text !== undefined) throw new HttpRefusal(412, text);
  }

  #learnFrom(request: IncomingMessage): void {
    const from = parseMemberId(headerOf(request, "x-server-from"));
    if (from !== undefined && !this.#ports.handlers.isRemoved(from)) {
      this.#ports.links.learn(from, parsePeerUrls(headerOf(request, "x-peerurls")));
    }
  }

  #requireAddressed({ from, to }: EtcdMessage): void {
    const { handlers, context } = this.#ports;
    if (handlers.isSpared?.(from) === true) throw new HttpRefusal(412, LEFT_CLUSTER);
    if (handlers.isRemoved(from)) {
      throw new HttpRefusal(403, JSON.stringify({ message: "cannot process message from removed member" }), "application/json");
    }
    // etcd responds with 403 here, which shuts down a sender whose member list is stale.
    if (to !== context.identity.memberId) throw new HttpRefusal(412, "to field mismatch");
  }

  #fail(request: IncomingMessage, response: ServerResponse, error: unknown): void {
    const { context } = this.#ports;
    context.observer.receiveFailed?.(parseMemberId(headerOf(request, "x-server-from")));
    if (!(error instanceof HttpRefusal)) {
      context.logger.warn({ path: request.url, error: String(error) }, "failed to serve a request of a remote peer");
    }
    if (response.headersSent) {
      response.destroy();
      return;
    }
    const { status, text, contentType } = error instanceof HttpRefusal ? error : new HttpRefusal(500, "error processing raft message");
    // Close the connection to discard the unread part of the request.
    response.shouldKeepAlive = false;
    response.once("finish", () => request.socket.destroySoon());
    response.writeHead(status, { "Content-Type": contentType }).end(contentType === "application/json" ? text : `${text}\n`);
  }
}

/** Rejects a holdfast sender that has not yet learned that this member also runs holdfast. */
function requireEtcd(request: IncomingMessage, response: ServerResponse): void {
  if (headerOf(request, OWN_FRAMES_HEADER.toLowerCase()) === undefined) return;
  response.setHeader("Upgrade", RAFT_PROTOCOL);
  throw new HttpRefusal(426, "speak in frames");
}

function headerOf({ headers }: IncomingMessage, name: string): string | undefined {
  const value = headers[name];
  return typeof value === "string" ? value : undefined;
}

function orRefuse<T>(decode: () => T, text: string): T {
  try {
    return decode();
  } catch (error) {
    throw new HttpRefusal(400, text, undefined, { cause: error });
  }
}

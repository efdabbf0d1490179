/**
 * Checks the handshakes of peers, and owns the accepted connections: at most one raft stream and
 * one snapshot stream per peer.
 */

import type { Socket } from "node:net";
import type { Duplex } from "node:stream";
import { settlesWithin } from "../../base/async/waiting.ts";
import { hexId, type MemberId } from "../../base/ids.ts";
import { remoteAddressOf } from "../../base/net/remote-address.ts";
import { HOLDFAST_VERSION } from "../../base/system/build-info.ts";
import { PeerFrameError, PeerTransportClosedError, SnapshotInProgressError } from "./errors.ts";
import { FramedSocket } from "./framed-socket.ts";
import {
  ADDRESSEE_MISMATCH,
  CLUSTER_MISMATCH,
  checkHandshake,
  DIAL_BACK_HEADER,
  DIALS_BACK_HEADER,
  DUPLICATE_STATUS,
  headerText,
  INSTANCE_HEADER,
  parseMemberId,
  RAFT_PATH,
  RELEASE_HEADER,
  STAMP_HEADER,
  senderOf,
} from "./handshake.ts";
import { type Handshake, type PlainResponse, TEXT } from "./inbound-handshake.ts";
import { InboundStream } from "./inbound-stream.ts";
import type { MemberLinks } from "./member-links.ts";
import { PeerLink } from "./peer-link.ts";
import type { RejectionLog } from "./rejection-log.ts";
import type { Routes } from "./routes.ts";
import { SnapshotAcceptor } from "./snapshot-accept.ts";
import type { PeerHandlers } from "./transport.ts";
import type { TransportContext } from "./transport-context.ts";

/** Connections from peers of each kind. */
const STREAMS_MAX = 64;
const SNAPSHOT_STREAMS_MAX = 8;

interface Sender {
  readonly from: MemberId;
  readonly stamp: string | undefined;
  readonly dialsBack: boolean;
}

interface InboundParts {
  readonly context: TransportContext;
  readonly handlers: PeerHandlers;
  readonly links: MemberLinks;
  readonly routes: Routes;
  readonly rejections: RejectionLog;
  /** The tasks that the transport waits for when it closes. */
  readonly running: Set<Promise<void>>;
  /** Keeps `task` in `running` until it settles. */
  readonly remember: (task: Promise<unknown>) => Promise<void>;
  readonly isClosing: () => boolean;
}

export class InboundConnections {
  readonly #parts: InboundParts;
  readonly #streams = new Map<MemberId, InboundStream>();
  readonly #snapshots = new Map<MemberId, SnapshotAcceptor>();

  constructor(parts: InboundParts) {
    this.#parts = parts;
  }

  streamFrom(peer: MemberId): InboundStream | undefined {
    return this.#streams.get(peer);
  }

  disconnectRemoved(): void {
    for (const [id, stream] of this.#streams) {
      if (this.#parts.handlers.isRemoved(id)) stream.destroy(new Error("the sender was removed"));
    }
  }

  close(): void {
    for (const stream of [...this.#streams.values()]) stream.destroy(new PeerTransportClosedError());
    for (const acceptor of [...this.#snapshots.values()]) acceptor.destroy(new PeerTransportClosedError());
  }

  /** Accepts the connection, or returns its rejection. */
  admit({ request, headers, head, accept }: Handshake, path: string | undefined, protocol: string): PlainResponse | undefined {
    const { context, handlers, links, routes, rejections } = this.#parts;
    const { instance, stamp } = senderOf(headers);
    const outcome = checkHandshake(headers, protocol, context.identity, handlers);
    if (!outcome.ok) {
      context.observer.receiveFailed?.(undefined);
      rejections.warn(request, outcome.text);
      const sender = parseMemberId(headerText(headers, "x-server-from"));
      if (sender !== undefined && outcome.text === ADDRESSEE_MISMATCH) handlers.onMisaddressed?.(sender, stamp);
      const own =
        sender !== undefined && (outcome.text === CLUSTER_MISMATCH || outcome.status === 410) ? context.stampFor(sender) : undefined;
      return rejection(context, outcome.status, outcome.text, own === undefined ? {} : { [STAMP_HEADER]: own });
    }
    const { from } = outcome;
    const duplicate = this.#rejectDuplicate(from, instance, request.socket);
    if (duplicate !== undefined) return duplicate;
    const open = (): Duplex =>
      accept(protocol, { ...identityHeaders(context), [INSTANCE_HEADER]: context.instance }, [...links.urlsOf(from), ...outcome.peerUrls]);
    const token = headerText(headers, DIAL_BACK_HEADER);
    if (token !== undefined) {
      const receiver = routes.dialBacks.receiverOf(token);
      if (receiver === undefined) return rejection(context, 412, "no dial waits for this connection");
      receiver(open());
      return undefined;
    }
    if (path === RAFT_PATH) {
      const release = headerText(headers, RELEASE_HEADER.toLowerCase());
      context.logger.debug({ "remote-peer-id": hexId(from), "remote-release": release }, "accepted a connection from a peer");
    }
    const streams = path === RAFT_PATH ? this.#streams : this.#snapshots;
    const streamsMax = path === RAFT_PATH ? STREAMS_MAX : SNAPSHOT_STREAMS_MAX;
    if (streams.size >= streamsMax && !streams.has(from)) return rejection(context, 503, "too many peer connections");
    const socket = open();
    links.found(from, "holdfast");
    links.learn(from, outcome.peerUrls);
    handlers.onStamp?.(from, stamp);
    const sender = { from, stamp, dialsBack: headers[DIALS_BACK_HEADER] !== undefined };
    if (path === RAFT_PATH) this.#acceptStream(sender, socket, head);
    else this.#acceptSnapshot(sender, socket, head);
    return undefined;
  }

  /** A copy of a member must not take over the connections of the original. */
  #rejectDuplicate(from: MemberId, instance: string | undefined, socket: Socket): PlainResponse | undefined {
    const { context, links, rejections } = this.#parts;
    const link = links.get(from);
    const verdict = link instanceof PeerLink ? link.judgeDialler(instance) : "member";
    if (verdict === "member") return undefined;
    if (verdict === "unsure") return rejection(context, 503, "checking another process with this member id");
    const address = remoteAddressOf(socket);
    const urls = links.urlsOf(from).join(",");
    if (rejections.shouldLog(`${socket.remoteAddress} ${hexId(from)} duplicate`)) {
      context.logger.error(
        { "remote-peer-id": hexId(from), "duplicate-address": address, "member-peer-urls": urls },
        "rejected a second process that runs as this peer; stop the duplicate",
      );
    }
    return rejection(context, DUPLICATE_STATUS, `the member runs at ${urls}, and this process connected from ${address}`);
  }

  #acceptStream({ from, ...sender }: Sender, socket: Duplex, head: Uint8Array): void {
    const { context, handlers, running } = this.#parts;
    // The sender has reconnected, so it has abandoned its older connection.
    this.#streams.get(from)?.destroy(new Error("replaced by a newer connection"));
    const connection: FramedSocket = new FramedSocket(socket, head, {
      clock: context.clock,
      frameBytesMax: context.limits.frameBytesMax,
      handlers: {
        onFrame: (kind, content) => stream.receive(kind, content),
        onClose: (reason) => {
          stream.ended();
          if (this.#streams.get(from) === stream) this.#streams.delete(from);
          this.#endedInbound(from, reason);
        },
      },
    });
    const stream = new InboundStream(context, handlers, from, connection, running, sender);
    this.#streams.set(from, stream);
    context.logger.info({ "remote-peer-id": hexId(from) }, "accepted connection of remote peer");
  }

  #acceptSnapshot({ from, stamp }: Sender, socket: Duplex, head: Uint8Array): void {
    const { context, handlers, remember } = this.#parts;
    const older = this.#snapshots.get(from);
    older?.destroy(new Error("replaced by a newer connection"));
    const ready = async (): Promise<void> => {
      // The older stream's bytes must be stored before the newer one reads their count.
      if (older !== undefined && !(await settlesWithin(context.clock, context.limits.snapshotSilenceMs, older.finished)))
        throw new SnapshotInProgressError(from);
    };
    const connection: FramedSocket = new FramedSocket(socket, head, {
      clock: context.clock,
      frameBytesMax: context.limits.frameBytesMax,
      handlers: {
        onFrame: (kind, content) => {
          acceptor.receive(kind, content);
        },
        onClose: (reason) => {
          acceptor.ended(reason);
          void remember(acceptor.finished).then(() => {
            if (this.#snapshots.get(from) === acceptor) this.#snapshots.delete(from);
          });
          this.#endedInbound(from, reason);
        },
      },
    });
    const acceptor = new SnapshotAcceptor(context, handlers, from, connection, ready, stamp);
    this.#snapshots.set(from, acceptor);
  }

  #endedInbound(from: MemberId, reason: Error | undefined): void {
    const { context, isClosing } = this.#parts;
    if (reason === undefined || isClosing()) return;
    context.observer.receiveFailed?.(from);
    const fields = { "remote-peer-id": hexId(from), error: reason.message };
    if (reason instanceof PeerFrameError) context.logger.warn(fields, "closed a peer connection after a malformed frame");
    else context.logger.info(fields, "connection of remote peer ended");
  }
}

function identityHeaders({ identity }: TransportContext): Record<string, string> {
  return { "X-Etcd-Cluster-Id": hexId(identity.clusterId), "X-Server-Version": identity.serverVersion, [RELEASE_HEADER]: HOLDFAST_VERSION };
}

function rejection(context: TransportContext, status: number, text: string, more: Readonly<Record<string, string>> = {}): PlainResponse {
  return { status, headers: { "Content-Type": TEXT, ...identityHeaders(context), ...more }, body: `${text}\n` };
}

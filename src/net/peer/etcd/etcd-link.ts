/**
 * The link to a member that runs etcd (src/net/peer/protocol.md, "Peers that run etcd"). In
 * etcd's protocol the receiver dials. This member dials two streams to receive, and sends on two
 * streams that the peer dials. Until those exist, it sends messages by POST.
 */
import type { ServerResponse } from "node:http";
import { hexId, type MemberId } from "../../../base/ids.ts";
import type { Logger } from "../../../base/logger.ts";
import type { Message } from "../../../raft/index.ts";
import { PeerRefusedError } from "../errors.ts";
import { CLUSTER_MISMATCH, LOG_CONNECTED } from "../handshake.ts";
import { isConnectionRefused } from "../http-request.ts";
import type { MemberLink } from "../member-link.ts";
import type { PeerRequestKind, PeerRequestOptions } from "../transport.ts";
import type { TransportContext } from "../transport-context.ts";
import { AcceptedStream } from "./accepted-stream.ts";
import { DialledStream } from "./dialled-stream.ts";
import { Posts } from "./posts.ts";
import { Prober } from "./prober.ts";
import { type EtcdMessage, isSignOfLife } from "./raft-message.ts";
import { askEtcd } from "./requests.ts";
import type { StreamKind } from "./streams.ts";
import { Translator } from "./translator.ts";
import { UrlPicker } from "./url-picker.ts";

const WARN_INTERVAL_MS = 5000;

export class EtcdLink implements MemberLink {
  readonly id: MemberId;
  readonly kind = "etcd";
  readonly #context: TransportContext;
  readonly #logger: Logger;
  readonly #onMessage: (message: Message) => void;
  readonly #urls: UrlPicker;
  readonly #translator: Translator;
  readonly #posts: Posts;
  readonly #dialled: DialledStream[] = [];
  readonly #accepted = new Map<StreamKind, AcceptedStream>();
  #closed = false;
  #connectedSinceMs: number | undefined;
  #prober: Prober | undefined;
  /** True if the peer was reported unreachable and nothing has been sent since. */
  #reported = false;
  /**
   * Refused connection attempts since the connection was lost. Undefined once the peer's exit has
   * been reported, or if it was never connected.
   */
  #refusals: number | undefined;
  #lastWarnMs = Number.NEGATIVE_INFINITY;

  /** `onMessage` hears what is addressed to this member and comes from that one. */
  constructor(context: TransportContext, id: MemberId, urls: readonly string[], onMessage: (message: Message) => void) {
    this.id = id;
    this.#context = context;
    this.#logger = context.logger.child({ "remote-peer-id": hexId(id) });
    this.#onMessage = onMessage;
    this.#urls = new UrlPicker(urls);
    this.#translator = new Translator({
      onUnsendable: (index, problem) => {
        this.#logger.info({ index, problem }, "a member that runs etcd cannot accept a log entry; sending a snapshot instead");
        context.unsendable(id, index);
      },
    });
    this.#posts = new Posts(context, {
      peer: id,
      url: (failed) => this.#urls.pick(failed),
      onDone: () => {
        this.#reported = false;
      },
      onFailed: (error) => {
        this.#refused(error);
        this.#drop(1);
      },
    });
  }

  get urls(): readonly string[] {
    return this.#urls.urls;
  }

  get connectedSinceMs(): number | undefined {
    return this.#connectedSinceMs;
  }

  start(): void {
    if (this.#closed || this.#dialled.length > 0) return;
    for (const kind of ["message", "msgapp"] as const) {
      this.#dialled.push(
        new DialledStream(this.#context, {
          peer: this.id,
          kind,
          url: (failed) => this.#urls.pick(failed),
          onMessage: (message) => this.receive(message),
          onOpen: () => this.#up(),
          onDown: (error, wasOpen) => this.#down(error, wasOpen),
        }),
      );
    }
  }

  /** Its streams are dialled several times a second anyway. */
  kick(): void {}

  setUrls(urls: readonly string[]): void {
    if (urls.length !== this.urls.length || urls.some((url, i) => url !== this.urls[i])) this.#urls.urls = urls;
  }

  /** Accepts a stream that the peer dialled. The response headers are already sent. */
  accept(kind: StreamKind, response: ServerResponse): void {
    // The peer has reconnected, so it has abandoned the older stream.
    this.#accepted.get(kind)?.close();
    const stream = new AcceptedStream(this.#context, {
      peer: this.id,
      kind,
      response,
      translator: this.#translator,
      onClose: (lost) => {
        if (this.#accepted.get(kind) === stream) this.#accepted.delete(kind);
        if (lost > 0) this.#drop(lost);
        this.#checkDown();
      },
    });
    this.#accepted.set(kind, stream);
    this.#up();
  }

  enqueue(message: Message): void {
    if (this.#closed) return;
    const stream = (message.type === "append-request" ? this.#accepted.get("msgapp") : undefined) ?? this.#accepted.get("message");
    if (stream !== undefined) {
      if (!stream.push(message)) this.#drop(1);
      return;
    }
    const translated = this.#translator.toEtcd(message);
    if (translated !== undefined && !this.#posts.push(translated)) this.#drop(1);
  }

  request(kind: PeerRequestKind, body: Uint8Array, options: PeerRequestOptions): Promise<Uint8Array> {
    return askEtcd(this.#context, { peer: this.id, url: () => this.#urls.pick() }, kind, body, options);
  }

  /**
   * Handles a message from a stream or a POST. Throws for an invalid message or a fatal local
   * error.
   */
  receive(message: EtcdMessage): void {
    if (this.#closed || isSignOfLife(message)) return;
    const { observer, identity } = this.#context;
    // Its URL may belong to a replaced member now.
    if (message.from !== this.id || message.to !== identity.memberId) {
      observer.receiveFailed?.(this.id);
      return;
    }
    const translated = this.#translator.fromEtcd(message);
    observer.received?.(this.id, 0, 1);
    if (translated !== undefined) this.#onMessage(translated);
  }

  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    for (const stream of this.#dialled) stream.close();
    for (const stream of [...this.#accepted.values()]) stream.close();
    this.#posts.close();
    this.#setConnected(false);
  }

  #up(): void {
    this.#reported = false;
    this.#refusals = 0;
    this.#lastWarnMs = Number.NEGATIVE_INFINITY;
    this.#setConnected(true);
  }

  #down(error: unknown, wasOpen: boolean): void {
    if (this.#closed) return;
    const text = Error.isError(error) ? error.message : String(error);
    this.#warn(text.endsWith(CLUSTER_MISMATCH) ? CLUSTER_MISMATCH : text, "lost a stream of a remote peer or could not dial it");
    this.#refused(error);
    if (wasOpen) this.#checkDown();
  }

  #checkDown(): void {
    if (this.#closed || this.#accepted.size > 0 || this.#dialled.some((stream) => stream.open)) return;
    this.#setConnected(false);
    this.#drop(0);
  }

  #setConnected(connected: boolean): void {
    if (connected === (this.#connectedSinceMs !== undefined)) return;
    this.#connectedSinceMs = connected ? this.#context.clock.monotonicMs() : undefined;
    this.#context.observer.active?.(this.id, connected);
    this.#prober?.close();
    this.#prober = connected ? new Prober(this.#context, { peer: this.id, url: () => this.#urls.pick(), logger: this.#logger }) : undefined;
    if (connected) this.#logger.info({ runs: "etcd" }, LOG_CONNECTED);
  }

  #refused(error: unknown): void {
    const { identity } = this.#context;
    if (error instanceof PeerRefusedError) {
      const { status, text, clusterId } = error;
      // holdfast members do not serve etcd's streams to each other. A proxy's 404 names no cluster.
      const lacksPath = status === 404 && text === "404 page not found" && clusterId !== undefined;
      if (status === 426 || lacksPath) this.#context.found(this.id, "holdfast");
      else if (clusterId === hexId(identity.clusterId) && (status === 410 || (status === 403 && text.includes("removed member")))) {
        this.#context.removed(this.id);
      }
    } else if (this.#refusals !== undefined && this.#connectedSinceMs === undefined && isConnectionRefused(error)) {
      this.#refusals += 1;
      // Both streams try each URL.
      if (this.#refusals < 2 * this.urls.length) return;
      this.#refusals = undefined;
      this.#context.ended(this.id);
    }
  }

  #drop(count: number): void {
    for (let i = 0; i < count; i++) this.#context.observer.sendFailed?.(this.id);
    if (this.#reported || this.#closed) return;
    this.#reported = true;
    this.#context.unreachable(this.id);
  }

  /** A peer may be down for a while. Log immediately, then at intervals. */
  #warn(error: string, text: string): void {
    const now = this.#context.clock.monotonicMs();
    if (now - this.#lastWarnMs < WARN_INTERVAL_MS) return;
    this.#lastWarnMs = now;
    this.#logger.warn({ error }, text);
  }
}

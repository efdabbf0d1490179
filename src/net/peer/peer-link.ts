/**
 * The link to another holdfast member: a persistent connection that this member dials, a bounded
 * queue of raft messages, and the pending requests. The peer sends back only responses, pongs and
 * keep-alives.
 */

import { RpcError } from "../../api/rpc-errors.ts";
import { addAbortListener, removeAbortListener } from "../../base/async/abort-listeners.ts";
import { soon } from "../../base/async/waiting.ts";
import { transitBuffers } from "../../base/bytes/buffer-pool.ts";
import { utf8Bytes, utf8Text } from "../../base/bytes/bytes.ts";
import type { Timer } from "../../base/clock.ts";
import { PassingMap } from "../../base/collections/passing-map.ts";
import { hexId, type MemberId } from "../../base/ids.ts";
import type { Logger } from "../../base/logger.ts";
import type { Message } from "../../raft/index.ts";
import type { DialledConnection } from "./dial.ts";
import { isOfEtcd, PeerFrameError, PeerRefusedError, PeerTransportClosedError, PeerUnavailableError } from "./errors.ts";
import { FRAME_HEADER_BYTES, FrameKind, numberContent, numberFrame, sealFrame, smallFrame } from "./frame.ts";
import { FramedSocket } from "./framed-socket.ts";
import { CLUSTER_MISMATCH, DUPLICATE_STATUS, LOG_CONNECTED, RAFT_PATH, RAFT_PROTOCOL } from "./handshake.ts";
import { isConnectionRefused } from "./http-request.ts";
import type { MemberLink } from "./member-link.ts";
import { decodeError, encodeMessages, encodeMessagesIn, encodeRequest, messageBytesMax, messagesBytesMax } from "./message-codec.ts";
import { MessageQueue } from "./message-queue.ts";
import type { PeerRequestKind, PeerRequestOptions } from "./transport.ts";
import { REQUESTS_MAX, reconnectDelayMs, SOCKET_BUFFER_BYTES_MAX, type TransportContext } from "./transport-context.ts";

/** Encoded bytes per frame of messages. */
const FRAME_TARGET_BYTES = 1024 * 1024;
/** For a shorter frame, a piece of a slab costs less. */
const POOLED_FRAME_BYTES_MIN = 1024;
/** Bytes that may wait in the socket when another request is written. */
const REQUEST_BACKLOG_BYTES_MAX = 16 * 1024 * 1024;
const WARN_INTERVAL_MS = 5000;
/**
 * A dial pending for this long, far more than a round trip, may predate the peer becoming
 * reachable.
 */
const OLD_ATTEMPT_MS = 500;
/** A connection closed before this age may be closed every time, so redialling backs off. */
const STEADY_MS = 1000;
/** A peer that another process claims to be must respond to a ping within this time. */
const RIVAL_MS = 500;
/** The pause after dialling a starting peer over TLS, as a multiple of that dial's duration. */
const STARTING_RETRY_FACTOR = 20;
const STARTING_RETRY_MS_MAX = 5000;

type LinkState =
  /** Nothing to send yet (only for senders which are not members), or closed. */
  | "idle"
  | "dialling"
  | "connected"
  /** Between two attempts. */
  | "waiting";

interface PendingRequest {
  /** Until it is written; undefined afterwards. */
  frame: Uint8Array | undefined;
  resolve(body: Uint8Array): void;
  reject(error: unknown): void;
}

export class PeerLink implements MemberLink {
  readonly id: MemberId;
  readonly kind = "holdfast";
  readonly #context: TransportContext;
  readonly #logger: Logger;
  readonly #queue: MessageQueue;
  #urls: readonly string[];
  /** Index into `#urls` of the next attempt. */
  #urlAt = 0;
  #connectedUrl: string | undefined;
  #state: LinkState = "idle";
  #closed = false;
  #connection: FramedSocket | undefined;
  /** Aborts the attempt under way. */
  #attempt: AbortController | undefined;
  #dialledMs = 0;
  #retryTimer: Timer | undefined;
  #retries = 0;
  #tickTimer: Timer | undefined;
  #lastTickMs = 0;
  #connectedSinceMs: number | undefined;
  /** When data last arrived over a connection that has closed. */
  #heardBeforeMs: number | undefined;
  #flushScheduled = false;
  /** True if the peer was reported unreachable and nothing has been sent since. */
  #reported = false;
  /**
   * Refused connection attempts since the connection was lost. Undefined once the peer's exit has
   * been reported, or if it was never connected.
   */
  #refusals: number | undefined;
  #requestSequence = 0;
  readonly #requests = new PassingMap<number, PendingRequest>();
  #lastWarnMs = Number.NEGATIVE_INFINITY;
  /** The process at the other end of the connection. */
  #instance: string | undefined;
  /** The stamp that the other end has. */
  #sentStamp: string | undefined;
  /** The send time of the newest ping that got a response. */
  #answeredPingMs = Number.NEGATIVE_INFINITY;
  /** Another process claims to be this peer, since then. */
  #rival: { readonly instance: string | undefined; readonly sinceMs: number } | undefined;

  readonly #flushed = (): void => this.#pump();

  constructor(context: TransportContext, id: MemberId, urls: readonly string[]) {
    this.id = id;
    this.#context = context;
    this.#urls = urls;
    this.#logger = context.logger.child({ "remote-peer-id": hexId(id) });
    this.#queue = new MessageQueue(context.limits.queueMessagesMax, context.limits.queueBytesMax);
  }

  get urls(): readonly string[] {
    return this.#urls;
  }

  get connectedUrl(): string | undefined {
    return this.#connectedUrl;
  }

  get connectedSinceMs(): number | undefined {
    return this.#connectedSinceMs;
  }

  get lastHeardMs(): number | undefined {
    return this.#connection?.lastReceivedMs ?? this.#heardBeforeMs;
  }

  /** Begins to dial and never stops before `close`. */
  start(): void {
    if (this.#state === "idle") this.#dial();
  }

  /** The peer is known to be up: skips the backoff, and abandons a dial that appears lost. */
  kick(): void {
    if (this.#state === "dialling" && this.#context.clock.monotonicMs() - this.#dialledMs > OLD_ATTEMPT_MS) {
      this.#attempt?.abort(new Error("the peer connected while this dial was still pending"));
      return;
    }
    if (this.#state !== "waiting") return;
    this.#retryTimer?.cancel();
    this.#retries = 0;
    this.#dial();
  }

  /**
   * Judges a process that dials in as this peer. The real member is the one at the peer's URL. A
   * process is a duplicate only if another one responds there to a ping that was sent after it
   * first dialled, so a restarted member is never taken for one. "unsure": it should dial again.
   */
  judgeDialler(instance: string | undefined): "member" | "duplicate" | "unsure" {
    const connection = this.#connection;
    if (connection === undefined || this.#instance === undefined || instance === this.#instance) return "member";
    const now = this.#context.clock.monotonicMs();
    const rival = this.#rival;
    if (rival === undefined || rival.instance !== instance) {
      this.#rival = { instance, sinceMs: now };
      connection.write(numberFrame(FrameKind.ping, now));
      return "unsure";
    }
    if (this.#answeredPingMs >= rival.sinceMs) {
      this.#rival = undefined;
      return "duplicate";
    }
    if (now - rival.sinceMs < RIVAL_MS) return "unsure";
    connection.destroy(new Error("the peer is silent, and another process has taken its place"));
    return "member";
  }

  setUrls(urls: readonly string[]): void {
    if (urls.length === this.#urls.length && urls.every((url, i) => url === this.#urls[i])) return;
    this.#urls = urls;
    this.#urlAt = 0;
    if (this.#state === "connected" && this.#connectedUrl !== undefined && urls.includes(this.#connectedUrl)) return;
    if (this.#state === "connected") this.#connection?.destroy(new Error("the peer's URLs changed"));
    else if (this.#state === "dialling") this.#attempt?.abort(new Error("the peer's URLs changed"));
    this.kick();
  }

  enqueue(message: Message): void {
    if (this.#closed) return;
    if (this.#state === "idle") this.start();
    if (this.#state === "waiting") {
      this.#drop(1, undefined);
      return;
    }
    if (messageBytesMax(message) > this.#context.limits.frameBytesMax) {
      this.#drop(1, "message is larger than a frame may be");
      return;
    }
    if (!this.#queue.push(message)) {
      this.#drop(1, "queue is full");
      return;
    }
    if (this.#state === "connected" && !this.#flushScheduled) {
      // Messages sent in the same event-loop iteration share frames and a system call.
      this.#flushScheduled = true;
      soon(() => {
        this.#flushScheduled = false;
        this.#pump();
      });
    }
  }

  request(kind: PeerRequestKind, body: Uint8Array, options: PeerRequestOptions): Promise<Uint8Array> {
    const signal = options.lightSignal ?? options.signal;
    if (this.#closed) return Promise.reject(new PeerTransportClosedError());
    if (signal.aborted) return Promise.reject(signal.reason);
    if (this.#state === "idle") this.start();
    if (this.#state === "waiting") return Promise.reject(new PeerUnavailableError(this.id, "not connected"));
    const backlog = this.#connection?.bufferedBytes ?? 0;
    if (this.#requests.size >= REQUESTS_MAX || backlog > REQUEST_BACKLOG_BYTES_MAX)
      return Promise.reject(new RpcError("too-many-requests"));
    if (body.length > this.#context.limits.requestBytesMax) return Promise.reject(new RpcError("request-too-large"));
    const sequence = ++this.#requestSequence;
    const frame = sealFrame(encodeRequest(sequence, kind, body, FRAME_HEADER_BYTES), FrameKind.request);
    return new Promise<Uint8Array>((resolve, reject) => {
      const onAbort = (): void => {
        this.#connection?.write(numberFrame(FrameKind.cancel, sequence));
        settle();
        reject(signal.reason);
      };
      const settle = (): void => {
        this.#requests.delete(sequence);
        removeAbortListener(signal, onAbort);
      };
      addAbortListener(signal, onAbort);
      // While dialling it waits in the map and is written when the connection is there.
      this.#requests.set(sequence, {
        frame: this.#connection === undefined ? frame : undefined,
        resolve: (answer) => {
          settle();
          resolve(answer);
        },
        reject: (error) => {
          settle();
          reject(error);
        },
      });
      this.#sendStamp();
      this.#connection?.write(frame);
    });
  }

  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#retryTimer?.cancel();
    this.#attempt?.abort(new PeerTransportClosedError());
    this.#connection?.destroy();
    this.#state = "idle";
    this.#queue.clear();
    this.#failRequests(new PeerTransportClosedError());
  }

  #dial(): void {
    if (this.#closed) return;
    const { limits, clock } = this.#context;
    const url = this.#urls[this.#urlAt % Math.max(this.#urls.length, 1)];
    this.#urlAt++;
    if (url === undefined) {
      this.#retryLater(new Error("the peer has no URL"));
      return;
    }
    this.#state = "dialling";
    const attempt = new AbortController();
    this.#attempt = attempt;
    this.#dialledMs = clock.monotonicMs();
    this.#sentStamp = this.#context.stampFor(this.id);
    this.#context
      .dial({ peer: this.id, url, path: RAFT_PATH, protocol: RAFT_PROTOCOL, stamp: this.#sentStamp, signal: attempt.signal })
      .then(
        ({ socket, head, instance, route }) => {
          if (this.#closed) {
            socket.destroy();
            return;
          }
          this.#context.track(socket);
          const connection = new FramedSocket(socket, head, {
            clock,
            frameBytesMax: limits.frameBytesMax,
            handlers: {
              onFrame: (kind, content) => this.#receive(kind, content),
              onClose: (reason) => this.#lost(connection, reason),
            },
          });
          this.#instance = instance;
          this.#rival = undefined;
          this.#connected(connection, url, route);
        },
        (error: unknown) => {
          if (this.#closed) return;
          this.#refused(error);
          this.#retryLater(error, this.#delayIfStarting(error));
        },
      );
  }

  #connected(connection: FramedSocket, url: string, route: DialledConnection["route"]): void {
    const { clock, limits } = this.#context;
    this.#state = "connected";
    this.#connection = connection;
    this.#connectedUrl = url;
    this.#attempt = undefined;
    this.#retries = 0;
    this.#connectedSinceMs = clock.monotonicMs();
    this.#reported = false;
    this.#refusals = 0;
    this.#lastWarnMs = Number.NEGATIVE_INFINITY;
    this.#logger.info({ url, route }, LOG_CONNECTED);
    if (route === "dial-back")
      this.#logger.warn({ url }, 'a running peer is unreachable at its peer URL; if it has moved, run "member update"');
    this.#context.observer.active?.(this.id, true);
    this.#context.found(this.id, "holdfast");
    this.#sendStamp();
    for (const request of this.#requests.values()) {
      if (request.frame !== undefined) connection.write(request.frame);
      request.frame = undefined;
    }
    this.#lastTickMs = clock.monotonicMs();
    this.#tickTimer = clock.timer(limits.keepaliveMs, () => this.#tick(connection));
    connection.write(numberFrame(FrameKind.ping, clock.monotonicMs()));
    this.#pump();
  }

  /** Sends a ping and checks the read deadline. */
  #tick(connection: FramedSocket): void {
    if (connection !== this.#connection) return;
    const { clock, limits } = this.#context;
    const now = clock.monotonicMs();
    const stalled = now - this.#lastTickMs > 2 * limits.keepaliveMs;
    this.#lastTickMs = now;
    // After this process stalls, the peer's data may still be unread in the kernel. Allow one more
    // period.
    if (!stalled && now - connection.lastReceivedMs > limits.readDeadlineMs) {
      connection.destroy(new Error(`nothing received for ${limits.readDeadlineMs} ms`));
      return;
    }
    this.#sendStamp();
    connection.write(numberFrame(FrameKind.ping, now));
    this.#tickTimer = clock.timer(limits.keepaliveMs, () => this.#tick(connection));
  }

  #receive(kind: number, content: Uint8Array): void {
    this.#context.observer.received?.(this.id, FRAME_HEADER_BYTES + content.length, 0);
    switch (kind) {
      case FrameKind.alive:
        return;
      case FrameKind.dialBack:
        if (this.#connectedUrl !== undefined) this.#context.dialBack(this.id, this.#connectedUrl, utf8Text(content));
        return;
      case FrameKind.pong: {
        this.#answeredPingMs = numberContent(content, { counter: false });
        const ms = this.#context.clock.monotonicMs() - this.#answeredPingMs;
        if (ms >= 0) this.#context.observer.roundTrip?.(this.id, ms);
        return;
      }
      case FrameKind.response:
        // A response to a cancelled request is ignored.
        this.#requests.get(numberContent(content, { counter: true }))?.resolve(content.subarray(8));
        return;
      case FrameKind.failure: {
        const { sequence, error } = decodeError(content);
        this.#requests.get(sequence)?.reject(error);
        return;
      }
      default:
        throw new PeerFrameError(`unexpected kind ${kind}`);
    }
  }

  /** Sends the stamp ahead of any other frame, if it has changed. */
  #sendStamp(): void {
    if (this.#connection === undefined || this.#instance === undefined) return;
    const stamp = this.#context.stampFor(this.id);
    if (stamp === undefined || stamp === this.#sentStamp) return;
    this.#sentStamp = stamp;
    this.#connection.write(smallFrame(FrameKind.stamp, utf8Bytes(stamp)));
  }

  #pump(): void {
    const connection = this.#connection;
    if (connection === undefined) return;
    const { observer } = this.#context;
    this.#sendStamp();
    while (this.#queue.length > 0 && connection.open && connection.bufferedBytes < SOCKET_BUFFER_BYTES_MAX) {
      const messages = this.#queue.take(FRAME_TARGET_BYTES);
      const frameBytes = this.#writeMessages(connection, messages);
      observer.sent?.(this.id, frameBytes, messages.length);
    }
    if (this.#queue.length === 0) this.#reported = false;
  }

  /** Returns the length of the frame. */
  #writeMessages(connection: FramedSocket, messages: readonly Message[]): number {
    const bytesMax = FRAME_HEADER_BYTES + messagesBytesMax(messages);
    const memory = bytesMax < POOLED_FRAME_BYTES_MIN ? undefined : transitBuffers.take(bytesMax);
    const frame =
      memory === undefined ? encodeMessages(messages, FRAME_HEADER_BYTES) : encodeMessagesIn(memory.bytes, messages, FRAME_HEADER_BYTES);
    sealFrame(frame, FrameKind.messages);
    if (memory === undefined) connection.write(frame, this.#flushed);
    else connection.writeLent(frame, memory, this.#flushed);
    return frame.length;
  }

  #lost(connection: FramedSocket, reason: Error | undefined): void {
    if (connection !== this.#connection) return;
    this.#connection = undefined;
    this.#heardBeforeMs = connection.lastReceivedMs;
    const wasSteady = this.#context.clock.monotonicMs() - (this.#connectedSinceMs as number) > STEADY_MS;
    this.#connectedUrl = undefined;
    this.#connectedSinceMs = undefined;
    this.#tickTimer?.cancel();
    this.#context.observer.active?.(this.id, false);
    if (this.#closed) return;
    // Not because of the URL: the next attempt starts with the one that worked.
    this.#urlAt = Math.max(this.#urlAt - 1, 0);
    // Redial immediately, to detect whether the peer has exited.
    this.#retryLater(reason ?? new Error("closed by the peer"), wasSteady ? 0 : undefined);
  }

  /** Handshakes from all members slow a starting peer down. Its own dial ends this delay early. */
  #delayIfStarting(error: unknown): number | undefined {
    const { clock, limits, tls } = this.#context;
    if (tls === undefined || !(error instanceof PeerRefusedError) || error.text !== "starting") return undefined;
    return Math.min(STARTING_RETRY_MS_MAX, limits.reconnectMaxMs + STARTING_RETRY_FACTOR * (clock.monotonicMs() - this.#dialledMs));
  }

  #retryLater(error: unknown, afterMs?: number): void {
    const { clock } = this.#context;
    this.#attempt = undefined;
    this.#state = "waiting";
    this.#warn(error);
    this.#drop(this.#queue.clear(), undefined);
    this.#reportUnreachable();
    this.#failRequests(new PeerUnavailableError(this.id, "connection lost", { cause: error }));
    const delayMs = afterMs ?? reconnectDelayMs(this.#context, this.#retries);
    this.#retries += 1;
    this.#retryTimer = clock.timer(delayMs, () => this.#dial());
  }

  #refused(error: unknown): void {
    if (this.#refusals !== undefined && isConnectionRefused(error)) {
      this.#refusals += 1;
      if (this.#refusals >= this.#urls.length) {
        this.#refusals = undefined;
        this.#context.ended(this.id);
      }
    }
    if (!(error instanceof PeerRefusedError)) return;
    if (isOfEtcd(error)) this.#context.found(this.id, "etcd");
    if (error.text === CLUSTER_MISMATCH && error.stamp !== undefined) this.#context.otherCluster(this.id, error.stamp);
    if (error.clusterId !== hexId(this.#context.identity.clusterId)) return;
    if (error.status === 410) this.#context.removed(this.id, error.stamp);
    if (error.status === DUPLICATE_STATUS) this.#context.duplicate(`member ${hexId(this.id)} reports that ${error.text}`);
  }

  #failRequests(error: Error): void {
    for (const request of [...this.#requests.values()]) request.reject(error);
  }

  /** `why` is logged, once per episode. */
  #drop(count: number, why: string | undefined): void {
    if (count === 0) return;
    for (let i = 0; i < count; i++) this.#context.observer.sendFailed?.(this.id);
    if (why !== undefined && !this.#reported) {
      this.#logger.warn({ why, queued: this.#queue.length, bytes: this.#queue.bytes }, "dropped message to remote peer");
    }
    this.#reportUnreachable();
  }

  #reportUnreachable(): void {
    if (this.#reported) return;
    this.#reported = true;
    this.#context.unreachable(this.id);
  }

  /** A peer may be down for a while. Log immediately, then at intervals. */
  #warn(error: unknown): void {
    if (isOfEtcd(error)) return;
    const now = this.#context.clock.monotonicMs();
    if (now - this.#lastWarnMs < WARN_INTERVAL_MS) return;
    this.#lastWarnMs = now;
    const text = Error.isError(error) ? error.message : String(error);
    if (error instanceof PeerRefusedError && error.status === 412 && error.text === CLUSTER_MISMATCH) {
      this.#logger.warn(
        { "remote-peer-cluster-id": error.clusterId, error: CLUSTER_MISMATCH },
        "request sent was ignored by remote peer due to cluster ID mismatch",
      );
    } else {
      this.#logger.warn({ error: text }, "lost connection to remote peer or could not establish it");
    }
  }
}

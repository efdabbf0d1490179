/**
 * Streams a state snapshot to one member over a dedicated connection:
 *
 *     sender                                receiver
 *     offer (id, estimate, message)   --->
 *                                     <---  from (bytes it already holds)
 *     chunk, chunk, ...               --->
 *     end (the real size)             --->
 *                                     <---  done (stored and handed to raft), or failure
 *
 * Both sides send keep-alives meanwhile. A broken connection is redialled and resumes at the
 * receiver's offset. A failure reported by the receiver is final.
 *
 * Chunks may be compressed. The stream needs no digest, because the snapshot's own trailer has one.
 */
import { addAbortListener, removeAbortListener } from "../../base/async/abort-listeners.ts";
import { pauseUnlessAborted } from "../../base/async/waiting.ts";
import type { MemberId } from "../../base/ids.ts";
import type { SnapshotRequest } from "../../raft/index.ts";
import type { DialledConnection } from "./dial.ts";
import { PeerFrameError, PeerUnavailableError } from "./errors.ts";
import { FRAME_HEADER_BYTES, FrameKind, frameHeader, numberContent, numberFrame, sealFrame } from "./frame.ts";
import { FramedSocket } from "./framed-socket.ts";
import { SNAPSHOT_PATH, SNAPSHOT_PROTOCOL } from "./handshake.ts";
import { decodeError, encodeSnapshotOffer } from "./message-codec.ts";
import { chunksOf } from "./snapshot-chunks.ts";
import type { SnapshotSource } from "./transport.ts";
import { reconnectDelayMs, SOCKET_BUFFER_BYTES_MAX, type TransportContext } from "./transport-context.ts";

export interface SnapshotSendTarget {
  readonly peer: MemberId;
  /** Called for every attempt, because the member's URLs may change. */
  urls(): readonly string[];
}

/** How one connection ended. */
type Outcome =
  | { readonly type: "done" }
  /** Another attempt would end the same way. */
  | { readonly type: "final"; readonly error: unknown }
  | { readonly type: "broken"; readonly error: unknown };

/**
 * Resolves when the receiver has stored the snapshot and handed the message to raft. Rejects with
 * the receiver's EtcdError, with PeerUnavailableError after too many attempts without progress, or
 * with the signal's reason. Does not close `source`.
 */
export async function sendSnapshot(
  context: TransportContext,
  target: SnapshotSendTarget,
  message: SnapshotRequest,
  source: SnapshotSource,
  signal: AbortSignal,
): Promise<void> {
  const { limits, logger } = context;
  let failures = 0;
  let furthestBytes = 0;
  for (let attempt = 0; ; attempt++) {
    signal.throwIfAborted();
    const urls = target.urls();
    const url = urls[attempt % Math.max(urls.length, 1)];
    if (url === undefined) throw new PeerUnavailableError(target.peer, "it has no URL");
    const connection = new SnapshotSendConnection(context, target.peer, message, source, signal);
    const outcome = await connection.run(url);
    if (outcome.type === "done") return;
    signal.throwIfAborted();
    if (outcome.type === "final") throw outcome.error;
    logger.warn(
      { error: String(outcome.error), "held-bytes": connection.heldBytes, "size-bytes": source.info.sizeBytes },
      "sending a snapshot was interrupted",
    );
    if (connection.heldBytes > furthestBytes) {
      furthestBytes = connection.heldBytes;
      failures = 0;
    }
    if (++failures >= limits.snapshotAttemptsMax) {
      throw new PeerUnavailableError(target.peer, "the snapshot could not be sent", { cause: outcome.error });
    }
    await pauseUnlessAborted(context.clock, reconnectDelayMs(context, failures - 1), signal);
  }
}

class SnapshotSendConnection {
  /** What the receiver said that it holds at the start of this connection. */
  heldBytes = 0;
  readonly #context: TransportContext;
  readonly #peer: MemberId;
  readonly #message: SnapshotRequest;
  readonly #source: SnapshotSource;
  readonly #signal: AbortSignal;
  #from: number | undefined;
  #outcome: Outcome | undefined;
  /** Wakes `run` after any change. */
  #wake: () => void = () => undefined;

  constructor(context: TransportContext, peer: MemberId, message: SnapshotRequest, source: SnapshotSource, signal: AbortSignal) {
    this.#context = context;
    this.#peer = peer;
    this.#message = message;
    this.#source = source;
    this.#signal = signal;
  }

  async run(url: string): Promise<Outcome> {
    const { clock, limits } = this.#context;
    let dialled: DialledConnection;
    try {
      const stamp = this.#context.stampFor(this.#peer);
      dialled = await this.#context.dial({
        peer: this.#peer,
        url,
        path: SNAPSHOT_PATH,
        protocol: SNAPSHOT_PROTOCOL,
        stamp,
        signal: this.#signal,
      });
    } catch (error) {
      return { type: "broken", error };
    }
    this.#context.track(dialled.socket);
    const socket = new FramedSocket(dialled.socket, dialled.head, {
      clock,
      frameBytesMax: limits.frameBytesMax,
      handlers: {
        onFrame: (kind, content) => this.#receive(kind, content),
        onClose: (reason) => this.#settle({ type: "broken", error: reason ?? new Error("closed by the receiver") }),
      },
    });
    const onAbort = (): void => socket.destroy(new Error("aborted"));
    addAbortListener(this.#signal, onAbort);
    if (this.#signal.aborted) onAbort();
    const stopTicking = keepAlive(this.#context, socket);
    try {
      return await this.#talk(socket);
    } finally {
      stopTicking();
      removeAbortListener(this.#signal, onAbort);
      socket.destroy();
    }
  }

  async #talk(socket: FramedSocket): Promise<Outcome> {
    const { info } = this.#source;
    socket.write(sealFrame(encodeSnapshotOffer(info, this.#message, FRAME_HEADER_BYTES), FrameKind.snapshotOffer));
    while (this.#outcome === undefined && this.#from === undefined) await this.#changed();
    if (this.#outcome !== undefined) return this.#outcome;
    const source = this.#source;
    let sentBytes = this.#from ?? 0;
    async function* pieces(): AsyncGenerator<Uint8Array, void, undefined> {
      for await (const piece of source.read(sentBytes)) {
        sentBytes += piece.length;
        yield piece;
      }
    }
    try {
      for await (const { kind, content } of chunksOf(pieces())) {
        socket.writePair(frameHeader(kind, content), content, this.#changedNow);
        this.#context.observer.sent?.(this.#peer, FRAME_HEADER_BYTES + content.length, 0);
        while (this.#outcome === undefined && socket.bufferedBytes > SOCKET_BUFFER_BYTES_MAX) await this.#changed();
        if (this.#outcome !== undefined) return this.#outcome;
      }
    } catch (error) {
      return { type: "final", error };
    }
    socket.write(numberFrame(FrameKind.snapshotEnd, sentBytes));
    while (this.#outcome === undefined) await this.#changed();
    return this.#outcome;
  }

  /** Bound once: passed with every chunk. */
  readonly #changedNow = (): void => this.#wake();

  #changed(): Promise<void> {
    return new Promise((resolve) => {
      this.#wake = resolve;
    });
  }

  #receive(kind: number, content: Uint8Array): void {
    switch (kind) {
      case FrameKind.alive:
        return;
      case FrameKind.snapshotFrom: {
        const from = numberContent(content, { counter: true });
        if (this.#from !== undefined) throw new PeerFrameError("second snapshot offset");
        this.#from = from;
        this.heldBytes = from;
        this.#wake();
        return;
      }
      case FrameKind.snapshotDone:
        // Possibly before the end: the receiver may find that it needs no more.
        this.#settle({ type: "done" });
        return;
      case FrameKind.failure:
        this.#settle({ type: "final", error: decodeError(content).error });
        return;
      default:
        throw new PeerFrameError(`unexpected kind ${kind}`);
    }
  }

  #settle(outcome: Outcome): void {
    this.#outcome ??= outcome;
    this.#wake();
  }
}

/**
 * Sends a keep-alive every third of the silence limit, and closes the connection if the peer
 * exceeds that limit. Time during which this side is not reading does not count. Returns a stop
 * function to call when the connection closes.
 */
export function keepAlive(
  context: TransportContext,
  socket: FramedSocket,
  options: { listening?: () => boolean; onTick?: () => void } = {},
): () => void {
  const { clock, limits } = context;
  const periodMs = limits.snapshotSilenceMs / 3;
  let lastTickMs = clock.monotonicMs();
  let heardMs = lastTickMs;
  const tick = (): void => {
    const now = clock.monotonicMs();
    const stalled = now - lastTickMs > 2 * periodMs;
    lastTickMs = now;
    heardMs = Math.max(heardMs, socket.lastReceivedMs);
    if (stalled || options.listening?.() === false) heardMs = now;
    if (now - heardMs > limits.snapshotSilenceMs) {
      socket.destroy(new Error(`nothing received for ${limits.snapshotSilenceMs} ms`));
      return;
    }
    options.onTick?.();
    socket.write(numberFrame(FrameKind.alive, 0));
    if (socket.open) timer = clock.timer(periodMs, tick);
  };
  let timer = clock.timer(periodMs, tick);
  return () => timer.cancel();
}

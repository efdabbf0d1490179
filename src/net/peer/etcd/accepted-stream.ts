import type { ServerResponse } from "node:http";
import { concatBytes } from "../../../base/bytes/bytes.ts";
import type { Timer } from "../../../base/clock.ts";
import type { MemberId } from "../../../base/ids.ts";
import type { Message } from "../../../raft/index.ts";
import { MessageQueue } from "../message-queue.ts";
import { SOCKET_BUFFER_BYTES_MAX, type TransportContext } from "../transport-context.ts";
import { SIGN_OF_LIFE } from "./raft-message.ts";
import { StreamEncoder, type StreamKind } from "./streams.ts";
import type { Translator } from "./translator.ts";

/** Encoded bytes per write. */
const WRITE_TARGET_BYTES = 1024 * 1024;

export interface AcceptedStreamOptions {
  readonly peer: MemberId;
  readonly kind: StreamKind;
  /** Its head has been sent. */
  readonly response: ServerResponse;
  readonly translator: Translator;
  /** Called once. `lost` is the number of unsent messages. */
  readonly onClose: (lost: number) => void;
}

/** A stream dialled by an etcd member. This member writes its messages to the endless response. */
export class AcceptedStream {
  readonly kind: StreamKind;
  readonly #context: TransportContext;
  readonly #options: AcceptedStreamOptions;
  readonly #encoder: StreamEncoder;
  readonly #queue: MessageQueue;
  #open = true;
  #pumpScheduled = false;
  #timer: Timer;
  /** Monotonic ms when the socket last accepted data or had none pending. */
  #progressMs: number;
  readonly #written = (): void => {
    this.#progressMs = this.#context.clock.monotonicMs();
    this.#pump();
  };

  constructor(context: TransportContext, options: AcceptedStreamOptions) {
    const { clock, limits } = context;
    this.kind = options.kind;
    this.#context = context;
    this.#options = options;
    this.#encoder = new StreamEncoder(options.kind);
    this.#queue = new MessageQueue(limits.queueMessagesMax, limits.queueBytesMax);
    this.#progressMs = clock.monotonicMs();
    options.response.on("error", () => undefined);
    options.response.once("close", () => this.close());
    this.#timer = clock.timer(limits.keepaliveMs, () => this.#tick());
  }

  /** False when the queue is full: it is dropped. */
  push(message: Message): boolean {
    if (!this.#open || !this.#queue.push(message)) return false;
    if (!this.#pumpScheduled) {
      // Messages sent in the same event-loop iteration share one write.
      this.#pumpScheduled = true;
      queueMicrotask(() => {
        this.#pumpScheduled = false;
        this.#pump();
      });
    }
    return true;
  }

  close(): void {
    if (!this.#open) return;
    this.#open = false;
    this.#timer.cancel();
    this.#options.response.destroy();
    this.#options.onClose(this.#queue.clear());
  }

  #pump(): void {
    const { response, translator, peer } = this.#options;
    while (this.#open && this.#queue.length > 0 && response.writableLength < SOCKET_BUFFER_BYTES_MAX) {
      const pieces: Uint8Array[] = [];
      for (const message of this.#queue.take(WRITE_TARGET_BYTES)) {
        const translated = translator.toEtcd(message);
        if (translated !== undefined) pieces.push(this.#encoder.encode(translated));
      }
      if (pieces.length === 0) continue;
      const bytes = concatBytes(pieces);
      response.write(bytes, this.#written);
      this.#context.observer.sent?.(peer, bytes.length, pieces.length);
    }
  }

  /**
   * etcd closes a stream that stays silent too long. This side closes one that etcd stops reading.
   */
  #tick(): void {
    const { clock, limits } = this.#context;
    const now = clock.monotonicMs();
    const { response } = this.#options;
    if (response.writableLength === 0) this.#progressMs = now;
    else if (now - this.#progressMs > limits.readDeadlineMs) {
      this.close();
      return;
    }
    response.write(this.#encoder.encode(SIGN_OF_LIFE), this.#written);
    this.#timer = clock.timer(limits.keepaliveMs, () => this.#tick());
  }
}

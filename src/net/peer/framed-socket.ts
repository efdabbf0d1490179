import { Socket } from "node:net";
import type { Duplex } from "node:stream";
import { soon } from "../../base/async/waiting.ts";
import type { LentBuffer } from "../../base/bytes/buffer-pool.ts";
import { concatBytes } from "../../base/bytes/bytes.ts";
import type { Clock } from "../../base/clock.ts";
import { readChunks } from "../../base/system/socket.ts";
import { FrameDecoder } from "./frame.ts";

/** Longest wait for a peer to take the last bytes. */
const LINGER_MS = 2000;

export interface FramedSocketHandlers {
  /** What it throws ends the connection with that reason; nothing escapes into the event loop. */
  onFrame(kind: number, content: Uint8Array): void;
  /**
   * Called once when either side closes the connection. `reason` is undefined for a graceful close.
   */
  onClose(reason: Error | undefined): void;
}

/** A connection after its upgrade: frames in, bytes out, one end. */
export class FramedSocket {
  readonly #socket: Duplex;
  readonly #clock: Clock;
  readonly #handlers: FramedSocketHandlers;
  readonly #decoder: FrameDecoder;
  #open = true;
  /**
   * Writes buffered during this event-loop iteration. Requests and responses come in bursts, and a
   * system call costs more than encoding one.
   */
  #gathered: Uint8Array[] = [];
  #gatheredBytes = 0;
  /** Monotonic ms of the last bytes received. */
  lastReceivedMs: number;
  bytesReceived = 0;

  /**
   * `head` holds bytes received with the upgrade. They are decoded later, once the owner is ready.
   */
  constructor(socket: Duplex, head: Uint8Array, options: { clock: Clock; frameBytesMax: number; handlers: FramedSocketHandlers }) {
    this.#socket = socket;
    this.#clock = options.clock;
    this.#handlers = options.handlers;
    this.#decoder = new FrameDecoder(options.frameBytesMax, (kind, content) => {
      this.#handlers.onFrame(kind, content);
      return this.#open;
    });
    this.lastReceivedMs = options.clock.monotonicMs();
    // The HTTP layer's idle timer must not end a connection that has its own.
    if (socket instanceof Socket) socket.setTimeout(0).setNoDelay(true);
    // Unshift before adding a listener, so that no frame is delivered from the constructor.
    if (head.length > 0) socket.unshift(head);
    readChunks(socket, (chunk) => {
      this.#receive(chunk.bytes);
      chunk.release();
    });
    socket.on("end", () => {
      this.#finish(undefined);
      // After a local `end`, the peer's end completes the close.
      socket.destroy();
    });
    socket.on("error", (error) => this.#finish(error));
    socket.on("close", () => this.#finish(undefined));
  }

  get open(): boolean {
    return this.#open;
  }

  /** Bytes handed to `write` and not yet taken by the kernel. */
  get bufferedBytes(): number {
    return this.#gatheredBytes + this.#socket.writableLength;
  }

  /**
   * `onFlushed` is called when the kernel has taken the bytes; never after the end of the
   * connection.
   */
  write(bytes: Uint8Array, onFlushed?: () => void): void {
    if (!this.#open) return;
    if (onFlushed === undefined) {
      this.#gathered.push(bytes);
      this.#gatheredBytes += bytes.length;
      if (this.#gathered.length === 1) soon(this.#flush);
      return;
    }
    this.#flush();
    this.#socket.write(bytes, (error) => {
      if ((error === undefined || error === null) && this.#open) onFlushed();
    });
  }

  /** Like `write`, for bytes in `memory`, which it takes over. */
  writeLent(bytes: Uint8Array, memory: LentBuffer, onFlushed: () => void): void {
    this.write(bytes, () => {
      // Any other stream may still hold the bytes.
      if (this.#socket instanceof Socket) memory.release();
      onFlushed();
    });
  }

  readonly #flush = (): void => {
    const gathered = this.#gathered;
    if (gathered.length === 0) return;
    this.#gathered = [];
    this.#gatheredBytes = 0;
    this.#socket.write(concatBytes(gathered));
  };

  /** Two pieces that belong together, in one system call where possible. */
  writePair(first: Uint8Array, second: Uint8Array, onFlushed: () => void): void {
    if (!this.#open) return;
    this.#socket.cork();
    this.write(first);
    this.write(second, onFlushed);
    this.#socket.uncork();
  }

  pause(): void {
    this.#socket.pause();
  }

  resume(): void {
    this.#socket.resume();
  }

  /** Closes immediately and discards buffered data. A no-op if already closed. */
  destroy(reason?: Error): void {
    this.#finish(reason);
  }

  /** Ends after what is buffered has been sent; nothing is received any more. */
  end(): void {
    if (!this.#open) return;
    this.#flush();
    this.#open = false;
    const socket = this.#socket;
    // A peer that does not read must not keep the socket.
    const linger = this.#clock.timer(LINGER_MS, () => socket.destroy());
    socket.once("close", () => linger.cancel());
    // Closing with unread bytes would reset the connection, and the peer could lose what was
    // written last: read on and drop.
    socket.end();
    socket.resume();
    this.#handlers.onClose(undefined);
  }

  #receive(chunk: Uint8Array): void {
    if (!this.#open) return;
    this.lastReceivedMs = this.#clock.monotonicMs();
    this.bytesReceived += chunk.length;
    try {
      this.#decoder.push(chunk);
    } catch (error) {
      this.#finish(Error.isError(error) ? error : new Error(String(error)));
    }
  }

  #finish(reason: Error | undefined): void {
    if (!this.#open) return;
    this.#open = false;
    this.#gathered = [];
    this.#socket.destroy();
    this.#handlers.onClose(reason);
  }
}

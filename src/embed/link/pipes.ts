/**
 * Relays connections that one thread accepts and another serves, as frames. Both sides run the same
 * code, each with its own stream.
 */
import type { Duplex } from "node:stream";
import type { Link } from "./link.ts";

/** Kinds of frames, beside those of calls. `target` is the connection; `taken` requests more. */
export const Pipe = { open: 64, data: 65, taken: 66, end: 67, drop: 68 } as const;

export class Pipes {
  readonly #link: Link;
  readonly #onOpen: (facts: string) => Duplex;
  readonly #streams = new Map<number, Duplex>();
  #last = 0;

  /** `onOpen` gives the stream for a connection that the other side has opened. */
  constructor(link: Link, onOpen: (facts: string) => Duplex) {
    this.#link = link;
    this.#onOpen = onOpen;
  }

  /** `facts` describes the connection to the other side. */
  open(stream: Duplex, facts: string): void {
    this.#last += 1;
    this.#link.send(Pipe.open, 0, this.#last, undefined, facts);
    this.#join(this.#last, stream);
  }

  onFrame(kind: number, number: number, body: Uint8Array, extra: string | undefined): void {
    if (kind === Pipe.open) {
      this.#join(number, this.#onOpen(extra as string));
      return;
    }
    const stream = this.#streams.get(number);
    if (stream === undefined) return;
    if (kind === Pipe.data) {
      stream.write(body, (error) => {
        if (error === null || error === undefined) this.#link.send(Pipe.taken, 0, number);
      });
    } else if (kind === Pipe.taken) stream.resume();
    else if (kind === Pipe.end) stream.end();
    // Flush pending writes before closing.
    else if (stream.writableEnded && !stream.writableFinished) stream.once("finish", () => stream.destroy());
    else stream.destroy();
  }

  /** The other side is gone. */
  close(): void {
    for (const stream of this.#streams.values()) stream.destroy();
  }

  #join(number: number, stream: Duplex): void {
    this.#streams.set(number, stream);
    stream.on("data", (bytes: Buffer) => {
      // Backpressure: send one chunk at a time.
      stream.pause();
      this.#link.send(Pipe.data, 0, number, bytes);
    });
    stream.on("end", () => this.#link.send(Pipe.end, 0, number));
    stream.on("error", () => stream.destroy());
    stream.once("close", () => {
      this.#streams.delete(number);
      this.#link.send(Pipe.drop, 0, number);
    });
  }
}

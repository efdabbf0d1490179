/**
 * Reads and writes sockets without Node's streams where possible. For a small message, the stream
 * costs more than the system call: each read allocates and frees 64 KiB, and each write needs a
 * request object and a tick. Anything that is not a Node socket with the expected internals is used
 * as an ordinary stream.
 *
 * The private APIs give a sequential gRPC client 10 % more reads, for 11 % less CPU time each
 * (`npm run bench -- load --only grpc --operations range --callers 1`, two virtual AMD EPYC cores).
 */
import { writeSync } from "node:fs";
import { Socket } from "node:net";
import type { Duplex } from "node:stream";
import { ByteArena } from "../bytes/byte-arena.ts";
import { plainBytes } from "../bytes/bytes.ts";

/** Private Node APIs, unchanged since version 12. */
interface SocketInside {
  readonly _handle?: { readonly fd?: number; useUserBuffer?(buffer: Uint8Array): void } | null;
  readonly encrypted?: boolean;
  [field: symbol]: unknown;
}

/** The read buffer shared by all sockets of a thread. */
const landingMemory = new ArrayBuffer(65_536);
const landing = new Uint8Array(landingMemory);
/** The slabs are small, because a request that waits for hours keeps its slab alive. */
const chunks = new ByteArena(8192);

function insideOf(socket: Duplex): SocketInside | undefined {
  const isNode = process.versions.bun === undefined && process.versions.deno === undefined;
  return isNode && socket instanceof Socket ? (socket as unknown as SocketInside) : undefined;
}

/**
 * Like the "data" event, for a socket's only reader. A chunk's memory is never reused. Data that
 * was already read may still arrive after `pause`.
 */
export function readChunks(socket: Duplex, onChunk: (chunk: Uint8Array) => void): void {
  let isTried = false;
  socket.on("data", (chunk: Buffer) => {
    // Switch only when the stream's buffer is empty, to keep the bytes in order.
    if (!isTried && socket.readableLength === 0) {
      isTried = true;
      readPastStream(socket, onChunk);
    }
    onChunk(plainBytes(chunk));
  });
}

/** Emulates the `onread` option, which Node offers only for outgoing sockets. */
function readPastStream(socket: Duplex, onChunk: (chunk: Uint8Array) => void): void {
  const inside = insideOf(socket);
  const fields = Object.getOwnPropertySymbols(socket);
  const [buffer, callback] = ["kBuffer", "kBufferCb"].map((name) => fields.find(({ description }) => description === name));
  if (inside?._handle?.useUserBuffer === undefined || buffer === undefined || callback === undefined) return;
  inside[buffer] = landing;
  inside[callback] = (length: number): boolean => {
    const chunk = chunks.take(length);
    chunk.set(new Uint8Array(landingMemory, 0, length));
    onChunk(chunk);
    return !socket.isPaused();
  };
  inside._handle.useUserBuffer(landing);
}

/** Writes directly to the file descriptor while the stream has nothing buffered. */
export class DirectWriter {
  readonly #socket: Duplex;
  /** Negative if direct writes are impossible (TLS, Windows). */
  readonly #descriptor: number;

  /** `socket` is connected. */
  constructor(socket: Duplex) {
    const inside = insideOf(socket);
    this.#socket = socket;
    this.#descriptor = inside?.encrypted === true ? -1 : (inside?._handle?.fd ?? -1);
  }

  /**
   * Returns how many of `bytes[from, to)` the kernel accepted. The caller writes the rest to the
   * stream.
   */
  write(bytes: Uint8Array, from: number, to: number): number {
    const socket = this.#socket;
    // A closed descriptor's number may already belong to another file.
    if (this.#descriptor < 0 || !socket.writable || socket.writableLength > 0) return 0;
    try {
      return writeSync(this.#descriptor, bytes, from, to - from);
    } catch {
      // The socket is full or broken. The stream waits or reports the error.
      return 0;
    }
  }
}

/**
 * Bytes from and to a socket, past Node's streams where that is possible. For a small message the stream costs more than the system's call: 64 KiB are allocated and given
 * back for each read, and each write has a request object and a tick of its own. What is no socket of Node's, or not as expected inside, is used as the stream that it is.
 */
import { writeSync } from "node:fs";
import { Socket } from "node:net";
import type { Duplex } from "node:stream";
import { ByteArena } from "./byte-arena.ts";
import { plainBytes } from "./bytes.ts";

/** What Node keeps to itself, the same since version 12. */
interface SocketInside {
  readonly _handle?: { readonly fd?: number; useUserBuffer?(buffer: Uint8Array): void } | null;
  readonly encrypted?: boolean;
  [field: symbol]: unknown;
}

/** All sockets of a thread are read into this, one at a time. */
const landingMemory = new ArrayBuffer(65_536);
const landing = new Uint8Array(landingMemory);
/** Small slabs, because a request that waits for hours keeps its own. */
const chunks = new ByteArena(8192);

function insideOf(socket: Duplex): SocketInside | undefined {
  const isNode = process.versions.bun === undefined && process.versions.deno === undefined;
  return isNode && socket instanceof Socket ? (socket as unknown as SocketInside) : undefined;
}

/**
 * As the event "data", for the only reader of a socket. The memory of a chunk is never used again. After `pause` there may still come what the system has handed over already.
 */
export function readChunks(socket: Duplex, onChunk: (chunk: Uint8Array) => void): void {
  let isTried = false;
  socket.on("data", (chunk: Buffer) => {
    // What the stream still holds must not be overtaken.
    if (!isTried && socket.readableLength === 0) {
      isTried = true;
      readPastStream(socket, onChunk);
    }
    onChunk(plainBytes(chunk));
  });
}

/** Does what the option `onread` does for sockets that are dialled; those that are accepted cannot be given it. */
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

/** Hands bytes to the system at once, as long as none wait in the stream. */
export class DirectWriter {
  readonly #socket: Duplex;
  /** Below 0 where there is none to write to: with TLS, and on Windows. */
  readonly #descriptor: number;

  /** `socket` is connected. */
  constructor(socket: Duplex) {
    const inside = insideOf(socket);
    this.#socket = socket;
    this.#descriptor = inside?.encrypted === true ? -1 : (inside?._handle?.fd ?? -1);
  }

  /** Returns how many of `bytes[from, to)` the system has taken. The caller writes the rest to the stream. */
  write(bytes: Uint8Array, from: number, to: number): number {
    const socket = this.#socket;
    // The number of a descriptor that is closed may be another file's by now.
    if (this.#descriptor < 0 || !socket.writable || socket.writableLength > 0) return 0;
    try {
      return writeSync(this.#descriptor, bytes, from, to - from);
    } catch {
      // Full, or broken: the stream waits for the one and reports the other.
      return 0;
    }
  }
}

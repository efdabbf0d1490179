/**
 * Reads sockets without Node's streams where possible. For a small message, the stream costs more
 * than the system call, because each read allocates and frees 64 KiB. Anything that is not a Node
 * socket with the expected internals is used as an ordinary stream.
 *
 * On Node 26, the private APIs save about a tenth of the CPU time of 8 KB puts, and of a sequential
 * gRPC client's puts.
 */
import { Socket } from "node:net";
import type { Duplex } from "node:stream";
import { type LentBuffer, transitBuffers, unpooled } from "../bytes/buffer-pool.ts";
import { plainBytes } from "../bytes/bytes.ts";

/** Private Node APIs, unchanged since version 12. */
interface SocketInside {
  readonly _handle?: { useUserBuffer?(buffer: Uint8Array): void } | null;
  [field: symbol]: unknown;
}

/** The read buffer shared by all sockets of a thread. */
const landingMemory = new ArrayBuffer(65_536);
const landing = new Uint8Array(landingMemory);

function insideOf(socket: Duplex): SocketInside | undefined {
  const isNode = process.versions.bun === undefined && process.versions.deno === undefined;
  return isNode && socket instanceof Socket ? (socket as unknown as SocketInside) : undefined;
}

/**
 * Like the "data" event, for a socket's only reader. The reader owns each chunk. Data that
 * was already read may still arrive after `pause`.
 */
export function readChunks(socket: Duplex, onChunk: (chunk: LentBuffer) => void): void {
  let isTried = false;
  socket.on("data", (chunk: Buffer) => {
    // Switch only when the stream's buffer is empty, to keep the bytes in order.
    if (!isTried && socket.readableLength === 0) {
      isTried = true;
      readPastStream(socket, onChunk);
    }
    onChunk(unpooled(plainBytes(chunk)));
  });
}

/** Emulates the `onread` option, which Node offers only for outgoing sockets. */
function readPastStream(socket: Duplex, onChunk: (chunk: LentBuffer) => void): void {
  const inside = insideOf(socket);
  const fields = Object.getOwnPropertySymbols(socket);
  const [buffer, callback] = ["kBuffer", "kBufferCb"].map((name) => fields.find(({ description }) => description === name));
  if (inside?._handle?.useUserBuffer === undefined || buffer === undefined || callback === undefined) return;
  inside[buffer] = landing;
  inside[callback] = (length: number): boolean => {
    onChunk(transitBuffers.copy(new Uint8Array(landingMemory, 0, length)));
    return !socket.isPaused();
  };
  inside._handle.useUserBuffer(landing);
}

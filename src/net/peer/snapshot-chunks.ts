/**
 * Cuts a snapshot's bytes into chunks, and compresses those that are worth it. Each chunk is
 * compressed alone, so a transfer can resume at any offset. The work runs in the thread pool, one
 * chunk at a time per transfer, so that it never crowds out the WAL's fsyncs.
 */
import { promisify } from "node:util";
import { brotliCompress, brotliDecompress, constants } from "node:zlib";
import { readUint32, writeUint32 } from "../../base/bytes/big-endian.ts";
import { concatBytes } from "../../base/bytes/bytes.ts";
import { looksCompressible } from "../../base/bytes/compressible.ts";
import { PeerFrameError } from "./errors.ts";
import { FrameKind } from "./frame.ts";

/** The most snapshot bytes in one chunk. It also limits what a compressed chunk may expand to. */
export const CHUNK_BYTES_MAX = 256 * 1024;
const LENGTH_BYTES = 4;
/** Smaller chunks are not worth a trip to the thread pool. */
const COMPRESSED_BYTES_MIN = 1024;
/** With space for the whole output, one trip to the thread pool is enough. */
const OUTPUT_SLACK_BYTES = 1024;
const BROTLI = { [constants.BROTLI_PARAM_QUALITY]: 1, [constants.BROTLI_PARAM_LGWIN]: 18 };

/** The kind and content of a frame, and the number of snapshot bytes that it stands for. */
export interface Chunk {
  readonly kind: number;
  readonly content: Uint8Array;
  readonly plainBytes: number;
}

export function plainChunk(content: Uint8Array): Chunk {
  return { kind: FrameKind.snapshotChunk, content, plainBytes: content.length };
}

/** Bytes that are not compressed are not copied. */
export async function* chunksOf(pieces: AsyncIterable<Uint8Array>): AsyncGenerator<Chunk, void, undefined> {
  // The next run is read from the store while the previous one is compressed.
  let previous: Promise<Chunk> | undefined;
  for await (const { bytes, isCompressible } of runsOf(pieces)) {
    const ready = await previous;
    previous = isCompressible ? compress(bytes) : undefined;
    if (ready !== undefined) yield ready;
    if (!isCompressible) yield plainChunk(bytes);
  }
  if (previous !== undefined) yield await previous;
}

/** Joins adjacent compressible pieces, and splits large ones. */
async function* runsOf(pieces: AsyncIterable<Uint8Array>): AsyncGenerator<{ bytes: Uint8Array; isCompressible: boolean }, void, undefined> {
  const run: Uint8Array[] = [];
  let runBytes = 0;
  for await (const piece of pieces) {
    for (let at = 0; at < piece.length; at += CHUNK_BYTES_MAX) {
      const bytes = piece.subarray(at, at + CHUNK_BYTES_MAX);
      const isCompressible = looksCompressible(bytes);
      if (runBytes > 0 && (!isCompressible || runBytes + bytes.length > CHUNK_BYTES_MAX)) {
        yield { bytes: concatBytes(run.splice(0)), isCompressible: true };
        runBytes = 0;
      }
      if (isCompressible) {
        run.push(bytes);
        runBytes += bytes.length;
      } else yield { bytes, isCompressible };
    }
  }
  if (runBytes > 0) yield { bytes: concatBytes(run), isCompressible: true };
}

/** Never rejects: what cannot be made smaller is sent as it is. */
async function compress(bytes: Uint8Array): Promise<Chunk> {
  if (bytes.length < COMPRESSED_BYTES_MIN) return plainChunk(bytes);
  const options = { params: BROTLI, chunkSize: bytes.length + OUTPUT_SLACK_BYTES };
  const compressed = await promisify(brotliCompress)(bytes, options).catch(() => bytes);
  if (LENGTH_BYTES + compressed.length >= bytes.length) return plainChunk(bytes);
  const length = new Uint8Array(LENGTH_BYTES);
  writeUint32(length, 0, bytes.length);
  return { kind: FrameKind.snapshotCompressedChunk, content: concatBytes([length, compressed]), plainBytes: bytes.length };
}

/** A received compressed chunk. @throws PeerFrameError if its declared length is out of range */
export function compressedChunk(content: Uint8Array): Chunk {
  const plainBytes = content.length > LENGTH_BYTES ? readUint32(content, 0) : 0;
  if (plainBytes === 0 || plainBytes > CHUNK_BYTES_MAX) throw new PeerFrameError(`compressed chunk of ${plainBytes} bytes is out of range`);
  return { kind: FrameKind.snapshotCompressedChunk, content, plainBytes };
}

/**
 * The snapshot bytes of a chunk. Decompression stops at the declared length, and Brotli's own
 * window is at most 16 MiB. Rejects with PeerFrameError.
 */
export async function bytesOf({ kind, content, plainBytes }: Chunk): Promise<Uint8Array> {
  if (kind === FrameKind.snapshotChunk) return content;
  const options = { maxOutputLength: plainBytes, chunkSize: plainBytes + OUTPUT_SLACK_BYTES };
  const bytes = await promisify(brotliDecompress)(content.subarray(LENGTH_BYTES), options).catch(() => undefined);
  if (bytes?.length !== plainBytes) throw new PeerFrameError(`compressed chunk does not expand to its ${plainBytes} bytes`);
  return bytes;
}

import type { ArchiveObject } from "../format/names.ts";
import type { Archive } from "./archive.ts";

/** Most objects are small, so the bucket's latency would otherwise set the speed. */
const CONCURRENT_DOWNLOADS = 32;
const BUFFERED_BYTES = 1024 * 1024;

/**
 * The objects' bytes in order, of which the beginnings are downloaded ahead. A download's error is
 * thrown when its chunks are read. Each must be read to its end before the next is requested.
 */
export async function* downloads(
  { bucket, signal, onProgress }: Archive,
  objects: readonly ArchiveObject[],
): AsyncGenerator<readonly [ArchiveObject, AsyncIterable<Uint8Array>], void, undefined> {
  const started: Download[] = [];
  let bytes = 0;
  async function* counted({ head, rest }: Download, at: number): AsyncGenerator<Uint8Array, void, undefined> {
    for (const chunks of [await head, rest]) {
      for await (const chunk of chunks) {
        bytes += chunk.length;
        onProgress(`reading object ${at + 1} of ${objects.length}, ${Math.round(bytes / 1e6)} MB so far`);
        yield chunk;
      }
    }
  }
  try {
    for (const [at, object] of objects.entries()) {
      // A download that waited for a whole snapshot would time out.
      const end = at + (object.kind === "snapshot" ? 1 : CONCURRENT_DOWNLOADS);
      for (const next of objects.slice(at + started.length, end)) started.push(start(bucket.get(next.path, signal)));
      yield [object, counted(started[0] as Download, at)];
      started.shift();
    }
  } finally {
    await Promise.allSettled(started.map(({ head, source }) => head.then(() => source.return?.())));
  }
}

interface Download {
  readonly source: AsyncIterator<Uint8Array>;
  readonly head: Promise<Uint8Array[]>;
  readonly rest: AsyncIterable<Uint8Array>;
}

function start(chunks: AsyncIterable<Uint8Array>): Download {
  const source = chunks[Symbol.asyncIterator]();
  const head = readHead(source);
  // The reader gets the error, if it comes this far.
  head.catch(() => undefined);
  return { source, head, rest: { [Symbol.asyncIterator]: () => source } };
}

async function readHead(source: AsyncIterator<Uint8Array>): Promise<Uint8Array[]> {
  const head: Uint8Array[] = [];
  for (let bytes = 0; bytes < BUFFERED_BYTES;) {
    const next = await source.next();
    if (next.done === true) break;
    head.push(next.value);
    bytes += next.value.length;
  }
  return head;
}

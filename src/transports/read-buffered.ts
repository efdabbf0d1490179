import type { Readable } from "node:stream";

/**
 * Takes all bytes that a paused stream has buffered. `read()` returns only one chunk, and no
 * "readable" event follows for the others.
 */
export function readBuffered(stream: Readable): Buffer | null {
  return stream.read(stream.readableLength || undefined);
}

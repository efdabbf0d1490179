/**
 * gzip, the only compression that etcd supports. A 2 MB message takes about 10 ms, so it runs in
 * the thread pool. The WAL and the store also need the pool, so only a few jobs run at a time.
 * Small messages are processed synchronously, because the round trip to the pool costs more than
 * the work.
 */

import { promisify } from "node:util";
import { gunzip, gunzipSync, gzip, gzipSync } from "node:zlib";
import { decompressedTooLarge, decompressionBroken, decompressionFailed } from "../../api/index.ts";
import type { EtcdError } from "../../base/errors.ts";
import { realTimers } from "../../base/system/timers.ts";

const gunzipAsync = promisify(gunzip);
const gzipAsync = promisify(gzip);

export const GZIP = "gzip";

/** Messages up to this size are processed synchronously, in about 30 microseconds. */
const SMALL_BYTES = 4096;
/** The output limit for synchronous decompression. A message that exceeds it goes to the pool. */
const INFLATED_SMALL_BYTES = 64 * 1024;
/** Runs jobs in order with limited concurrency. */
class Places {
  #free: number;
  readonly #vacate: (leave: () => void) => void;
  readonly #waiting: (() => void)[] = [];

  /** `vacate` receives a function that frees a finished job's slot, and must call it. */
  constructor(count: number, vacate: (leave: () => void) => void) {
    this.#free = count;
    this.#vacate = vacate;
  }

  async run<T>(job: () => T | Promise<T>): Promise<T> {
    if (this.#free > 0) this.#free -= 1;
    else await new Promise<void>((resolve) => void this.#waiting.push(resolve));
    try {
      return await job();
    } finally {
      this.#vacate(this.#leave);
    }
  }

  readonly #leave = (): void => {
    const next = this.#waiting.shift();
    if (next === undefined) this.#free += 1;
    else next();
  };
}

/** Uses two of the pool's four threads. */
const inPool = new Places(2, (leave) => leave());
/**
 * Limits the small messages per event-loop iteration, because thousands of calls may finish in one.
 */
const inline = new Places(64, (leave) => void realTimers.setImmediate(leave));

/** Bytes of a gzip header without its optional parts. */
const HEADER_BYTES = 10;

/**
 * The decompressed message.
 * @throws TransportError with the texts of gRPC's Go library; inflating stops at `limit` bytes,
 * whatever the input would grow to.
 */
export async function decompress(bytes: Uint8Array, limit: number): Promise<Uint8Array> {
  if (bytes.byteLength === 0) throw decompressionFailed(new Error("EOF"));
  if (bytes.byteLength < HEADER_BYTES) throw decompressionFailed(new Error("unexpected EOF"));
  if (bytes[0] !== 0x1f || bytes[1] !== 0x8b || bytes[2] !== 8) throw decompressionFailed(new Error("gzip: invalid header"));
  try {
    return inflatedInline(bytes, limit) ?? (await inPool.run(() => gunzipAsync(bytes, { maxOutputLength: Math.max(limit, 1) })));
  } catch (error) {
    throw asTransportError(error, limit);
  }
}

/** Decompresses synchronously. Returns undefined if that would take too long. */
function inflatedInline(bytes: Uint8Array, limit: number): Uint8Array | undefined {
  if (bytes.byteLength > SMALL_BYTES || limit < INFLATED_SMALL_BYTES) return undefined;
  try {
    return gunzipSync(bytes, { maxOutputLength: INFLATED_SMALL_BYTES });
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ERR_BUFFER_TOO_LARGE") return undefined;
    throw error;
  }
}

export function compress(bytes: Uint8Array): Promise<Uint8Array> {
  return bytes.byteLength <= SMALL_BYTES ? inline.run(() => gzipSync(bytes)) : inPool.run(() => gzipAsync(bytes));
}

function asTransportError(error: unknown, limit: number): EtcdError {
  const { code } = error as NodeJS.ErrnoException;
  if (code === "ERR_BUFFER_TOO_LARGE") return decompressedTooLarge(limit);
  if (code === "Z_BUF_ERROR") return decompressionBroken(new Error("unexpected EOF"));
  const text = Error.isError(error) ? error.message : String(error);
  if (/incorrect data check|incorrect length check/.test(text)) return decompressionBroken(new Error("gzip: invalid checksum"));
  return decompressionBroken(new Error(text === "incorrect header check" ? "gzip: invalid header" : text));
}

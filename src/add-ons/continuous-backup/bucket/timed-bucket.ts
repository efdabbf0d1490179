/** Gives each request of a bucket a deadline, resumes downloads, and names the URL in errors. */
import { addAbortListener, removeAbortListener } from "../../../base/async/abort-listeners.ts";
import { unlessAborted } from "../../../base/async/waiting.ts";
import type { Clock, Timer } from "../../../base/clock.ts";
import { EtcdError } from "../../../base/errors.ts";
import { BucketError, messageOf } from "../errors.ts";
import type { Bucket } from "./bucket.ts";

/** A request fails after this long without progress. */
const STALL_MS = 10_000;
/** An upload gets more time for the bytes that the bucket may have buffered, at this rate. */
const BYTES_PER_MS_MIN = 128;
const BUFFERED_BYTES_MAX = 24 * 1024 * 1024;
const DOWNLOAD_ATTEMPTS = 4;

export class TimedBucket implements Bucket {
  readonly #bucket: Bucket;
  readonly #url: string;
  readonly #clock: Clock;

  constructor(bucket: Bucket, url: string, clock: Clock) {
    this.#bucket = bucket;
    this.#url = url;
    this.#clock = clock;
  }

  put(path: string, chunks: AsyncIterable<Uint8Array>, signal: AbortSignal): Promise<void> {
    return this.#request("write to", signal, (request) => {
      async function* watched(): AsyncGenerator<Uint8Array, void, undefined> {
        let bytes = 0;
        for await (const chunk of chunks) {
          request.signal.throwIfAborted();
          bytes += chunk.length;
          request.allow(STALL_MS + Math.min(bytes, BUFFERED_BYTES_MAX) / BYTES_PER_MS_MIN);
          yield chunk;
        }
      }
      return this.#bucket.put(path, watched(), request.signal);
    });
  }

  async *get(path: string, signal: AbortSignal, offset = 0): AsyncGenerator<Uint8Array, void, undefined> {
    let position = offset;
    for (let failures = 0; ;) {
      const request = new Request(this.#clock, signal);
      const chunks = this.#bucket.get(path, request.signal, position)[Symbol.asyncIterator]();
      try {
        for (;;) {
          const next = await request.wait(chunks.next());
          if (next.done === true) return;
          position += next.value.length;
          failures = 0;
          yield next.value;
        }
      } catch (error) {
        failures += 1;
        if (EtcdError.is(error) || signal.aborted || failures === DOWNLOAD_ATTEMPTS) throw this.#explained(`read ${path} from`, error);
      } finally {
        request.end();
        // Not awaited, because the bucket may hang. The download's outcome is already known.
        chunks.return?.().catch(() => undefined);
      }
    }
  }

  list(folder: string, signal: AbortSignal): Promise<string[]> {
    return this.#request("list", signal, (request) => this.#bucket.list(folder, request.signal, () => request.allow(STALL_MS)));
  }

  remove(path: string, signal: AbortSignal): Promise<void> {
    return this.#request("delete from", signal, (request) => this.#bucket.remove(path, request.signal));
  }

  close(): void {
    this.#bucket.close();
  }

  async #request<T>(action: string, signal: AbortSignal, start: (request: Request) => Promise<T>): Promise<T> {
    const request = new Request(this.#clock, signal);
    try {
      return await request.wait(start(request));
    } catch (error) {
      throw this.#explained(action, error);
    } finally {
      request.end();
    }
  }

  #explained(action: string, error: unknown): unknown {
    return EtcdError.is(error) ? error : new BucketError(`cannot ${action} ${this.#url}: ${messageOf(error)}`, { cause: error });
  }
}

class Request {
  readonly #clock: Clock;
  readonly #outer: AbortSignal;
  readonly #abort = new AbortController();
  readonly #follow = (): void => this.#abort.abort(this.#outer.reason);
  #timer: Timer | undefined;

  constructor(clock: Clock, outer: AbortSignal) {
    this.#clock = clock;
    this.#outer = outer;
    if (outer.aborted) this.#follow();
    else addAbortListener(outer, this.#follow);
  }

  get signal(): AbortSignal {
    return this.#abort.signal;
  }

  wait<T>(work: Promise<T>): Promise<T> {
    this.allow(STALL_MS);
    return unlessAborted(work, this.signal).finally(() => this.#timer?.cancel());
  }

  /** Moves the deadline to `ms` from now. */
  allow(ms: number): void {
    this.#timer?.cancel();
    const timeout = (): Error => Object.assign(new Error(`no response within ${Math.round(ms / 1000)} s`), { code: "ETIMEDOUT" });
    this.#timer = this.#clock.timer(ms, () => this.#abort.abort(timeout()));
  }

  end(): void {
    removeAbortListener(this.#outer, this.#follow);
  }
}

/**
 * Retries the bucket reads of a restore during an outage. Wrong URLs and credentials still fail
 * quickly.
 */
import { pause } from "../../../base/async/waiting.ts";
import type { Clock } from "../../../base/clock.ts";
import { BucketError, httpStatusOf } from "../errors.ts";
import type { Bucket } from "./bucket.ts";

const OUTAGE_MS_MAX = 300_000;
const RETRY_MS = 2000;
const NETWORK_ERROR = /^(ECONN|ETIMEDOUT|EPIPE|EAI_AGAIN|ENOTFOUND|E(HOST|NET)UNREACH|TimeoutError)/;

export function patientBucket(bucket: Bucket, clock: Clock, onRetry: (status: string) => void): Bucket {
  let hasResponded = false;

  function isPassing({ cause }: BucketError): boolean {
    const status = httpStatusOf(cause) ?? 0;
    const { code, name } = (cause ?? {}) as NodeJS.ErrnoException;
    return status >= 500 || status === 408 || status === 429 || (hasResponded && NETWORK_ERROR.test(code ?? name));
  }

  async function beforeRetry(error: unknown, sinceMs: number, signal: AbortSignal): Promise<void> {
    if (!(error instanceof BucketError && isPassing(error)) || clock.monotonicMs() - sinceMs > OUTAGE_MS_MAX) throw error;
    onRetry(`${error.message}; retrying`);
    await pause(clock, RETRY_MS, signal);
  }

  return {
    async list(folder, signal) {
      for (const sinceMs = clock.monotonicMs(); ;) {
        const names = await bucket.list(folder, signal).catch((error: unknown) => beforeRetry(error, sinceMs, signal));
        hasResponded ||= names !== undefined;
        if (names !== undefined) return names;
      }
    },
    async *get(path, signal, offset = 0) {
      for (let [position, sinceMs] = [offset, clock.monotonicMs()]; ;) {
        try {
          for await (const chunk of bucket.get(path, signal, position)) {
            yield chunk;
            [position, sinceMs] = [position + chunk.length, clock.monotonicMs()];
          }
          return;
        } catch (error) {
          await beforeRetry(error, sinceMs, signal);
        }
      }
    },
    put: (path, chunks, signal) => bucket.put(path, chunks, signal),
    remove: (path, signal) => bucket.remove(path, signal),
    close: () => bucket.close(),
  };
}

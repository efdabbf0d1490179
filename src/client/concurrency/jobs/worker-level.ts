/** Reports a worker that is too old to run beside this release. */
import type { KeyValue } from "../../coding.ts";
import { warnOnce } from "../../warning.ts";
import { decodeRecord } from "../records.ts";
import type { WorkerRecord } from "./job-record.ts";

/**
 * Each worker stores its level, and the others check it. A worker of level 2 obeys a pause and an
 * abort, never returns an aborted job to the queue, and can have a rate limit.
 */
export const WORKER_LEVEL = 2;

export type StoredWorker = Pick<KeyValue<Uint8Array>, "key" | "value">;

/** The text of a warning, if one of a queue's workers has a lower level or none. */
export function outdatedWorkerIn(workers: readonly StoredWorker[]): string | undefined {
  const key = workers.find(({ value }) => (decodeRecord<WorkerRecord>(value).level ?? 0) < WORKER_LEVEL)?.key;
  if (key === undefined) return undefined;
  return `the worker ${key} is older than holdfast 0.8.0, so it may ignore pause, abort and rateLimit; upgrade or stop that worker`;
}

export function warnOfOutdatedWorker(workers: readonly StoredWorker[]): void {
  const text = outdatedWorkerIn(workers);
  if (text !== undefined) warnOnce("HOLDFAST_OUTDATED_WORKER", text);
}

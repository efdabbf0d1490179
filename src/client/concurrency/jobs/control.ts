/** The requests that pause a queue's workers and abort their jobs. */
import { EMPTY_BYTES } from "../../../base/bytes/bytes.ts";
import type { KeyValue } from "../../coding.ts";
import type { CallOptions } from "../../deadline.ts";
import { warnOnce } from "../../warning.ts";
import { OutdatedWorkerError } from "../errors.ts";
import type { RecordClient } from "../records.ts";
import { isOutdatedWorker, levelOf, WORKER_LEVEL } from "./job-record.ts";
import type { QueueLayout, Writes } from "./layout.ts";
import { type FoundJob, JobLookup } from "./lookup.ts";

export type StoredWorker = Pick<KeyValue<Uint8Array>, "key" | "value">;

export async function pauseQueue(client: RecordClient, layout: QueueLayout, options: CallOptions | undefined): Promise<void> {
  checkPause((await client.range(layout.workers, { ...options, prefix: true })).kvs);
  await client.put(layout.paused, EMPTY_BYTES, options);
}

/** @throws OutdatedWorkerError if a worker would continue to take jobs */
export function checkPause(workers: readonly StoredWorker[]): void {
  const outdated = workers.find(({ value }) => isOutdatedWorker(value));
  if (outdated !== undefined) throw new OutdatedWorkerError("pause", outdated.key);
}

/** Returns false if the job is not active. */
export function abortJob(client: RecordClient, layout: QueueLayout, id: string, options: CallOptions | undefined): Promise<boolean> {
  const plan = async ({ folder, entry }: FoundJob): Promise<Writes | undefined> => {
    if (folder !== "active") return undefined;
    const { kvs } = await client.range(layout.workers, { ...options, prefix: true });
    const warning = checkAbort(layout, entry.key, kvs);
    if (warning !== undefined) warnOnce("HOLDFAST_OUTDATED_WORKER", warning);
    return layout.abort(entry.key, entry.modRevision);
  };
  return new JobLookup(client, layout).change(id, plan, options);
}

/**
 * Returns a warning if one of the queue's workers could return the aborted job to the queue.
 * @throws OutdatedWorkerError if the job's own worker ignores an abort
 */
export function checkAbort(layout: QueueLayout, activeKey: string, workers: readonly StoredWorker[]): string | undefined {
  const own = workers.find(({ key }) => key === layout.workerKeyOf(activeKey));
  if (own !== undefined && isOutdatedWorker(own.value)) throw new OutdatedWorkerError("abort", own.key);
  if (workers.every(({ value }) => levelOf(value) >= WORKER_LEVEL)) return undefined;
  const finding = `${layout.prefix} has a worker of holdfast 0.7.0 or earlier`;
  return `${finding}, so an aborted job can run again if it is interrupted, fails or is postponed; upgrade all workers`;
}

/** The requests that pause a queue's workers and abort their jobs. */
import { EMPTY_BYTES } from "../../../base/bytes/bytes.ts";
import type { CallOptions } from "../../deadline.ts";
import type { RecordClient } from "../records.ts";
import type { QueueLayout, Writes } from "./layout.ts";
import { type FoundJob, JobLookup } from "./lookup.ts";
import { warnOfOutdatedWorker } from "./worker-level.ts";

export async function pauseQueue(client: RecordClient, layout: QueueLayout, options: CallOptions | undefined): Promise<void> {
  warnOfOutdatedWorker((await client.range(layout.workers, { ...options, prefix: true })).kvs);
  await client.put(layout.paused, EMPTY_BYTES, options);
}

/** Returns false if the job is not active. */
export async function abortJob(client: RecordClient, layout: QueueLayout, id: string, options: CallOptions | undefined): Promise<boolean> {
  warnOfOutdatedWorker((await client.range(layout.workers, { ...options, prefix: true })).kvs);
  const plan = ({ folder, entry }: FoundJob): Writes | undefined =>
    folder === "active" ? layout.abort(entry.key, entry.modRevision) : undefined;
  return new JobLookup(client, layout).change(id, plan, options);
}

/** The requests that pause a queue's workers and abort their jobs. */
import { EMPTY_BYTES } from "../../../base/bytes/bytes.ts";
import type { KeyValue } from "../../coding.ts";
import type { CallOptions } from "../../deadline.ts";
import { compare } from "../../txn.ts";
import { OutdatedWorkerError } from "../errors.ts";
import type { RecordClient } from "../records.ts";
import { isOutdatedWorker } from "./job-record.ts";
import type { QueueLayout } from "./layout.ts";

/** An outdated worker would continue to take jobs, so the caller could not rely on the pause. */
export async function pauseQueue(client: RecordClient, layout: QueueLayout, options: CallOptions | undefined): Promise<void> {
  const { kvs } = await client.range(layout.workers, { ...options, prefix: true });
  const outdated = kvs.find(({ value }) => isOutdatedWorker(value));
  if (outdated !== undefined) throw new OutdatedWorkerError("pause", outdated.key);
  await client.put(layout.paused, EMPTY_BYTES, options);
}

/** Returns false if the claim has ended, or its worker is gone. */
export async function requestAbort(
  client: RecordClient,
  layout: QueueLayout,
  { key, modRevision }: KeyValue<Uint8Array>,
  options: CallOptions | undefined,
): Promise<boolean> {
  const worker = await client.get(layout.workerKeyOf(key), options);
  if (worker === undefined) return false;
  if (isOutdatedWorker(worker.value)) throw new OutdatedWorkerError("abort", worker.key);
  const txn = client.txn().if(compare.modRevision(key, "=", modRevision), compare.exists(worker.key));
  return (await txn.do(layout.abort(key, modRevision)).commit(options)).succeeded;
}

/**
 * Writes many records in batches.
 *
 * Invariants:
 * 1. Each record that is in a selection throughout the call is passed to `write`, or is counted in
 *    the result's `skipped`. No record is written twice, or after it has left the selection.
 * 2. An import is a sequence of puts. Its batches commit in order, so a failure leaves a prefix.
 */
import { unlessAborted } from "../../deadline.ts";
import type { WaitOptions } from "../session.ts";
import type { WriteOptions } from "../stm.ts";
import type { AnyTransaction } from "../stm-scope.ts";
import { Batches } from "./batches.ts";
import { type Prepared, prepare } from "./prepared.ts";
import { RecordWrites } from "./record-writes.ts";
import type { Selection } from "./selection.ts";
import type { Services } from "./services.ts";
import type { BulkResult, UndecodableRecord } from "./types.ts";

const REPORTED_MAX = 100;

/** Whether the record was written, or why it could not be. */
type Outcome = boolean | UndecodableRecord;
export type BulkWrite<T> = (writes: RecordWrites<T>, id: string, value: Uint8Array) => Promise<Outcome>;

export async function writeSelection<T>(
  services: Services<T>,
  selection: Selection<T>,
  write: BulkWrite<T>,
  options: WaitOptions,
): Promise<BulkResult> {
  const writeBatch = async (ids: readonly string[], transaction: AnyTransaction): Promise<Outcome[]> => {
    const writes = new RecordWrites(services, transaction, options.timeoutMs);
    const outcomes: Outcome[] = [];
    for (const [at, { stored }] of (await Promise.all(ids.map((id) => writes.current(id)))).entries()) {
      const id = ids[at] as string;
      outcomes.push(stored !== undefined && selection.stillHas(id, stored) && (await write(writes, id, stored)));
    }
    return outcomes;
  };
  const batches = new Batches(services.stored.client, options.signal);
  const undecodable = new Map<string, UndecodableRecord>();
  // The pages of an index can have a record more than once.
  const seen = new Set<string>();
  let [count, rejected, unplaced] = [0, 0, 0];
  for await (const page of selection.pages(options)) {
    const ids = [...new Set(page.kvs.map(({ id }) => id))].filter((id) => !seen.has(id));
    if (selection.index !== undefined) for (const id of ids) seen.add(id);
    const outcomes: Outcome[] = [];
    while (outcomes.length < ids.length)
      outcomes.push(
        ...(await batches.next((transaction, size) => writeBatch(ids.slice(outcomes.length, outcomes.length + size), transaction))),
      );
    const failures = outcomes.filter((outcome) => typeof outcome === "object");
    for (const one of [...failures, ...page.unplaced.first]) if (undecodable.size < REPORTED_MAX) undecodable.set(one.key, one);
    count += outcomes.filter((outcome) => outcome === true).length;
    rejected += failures.length;
    unplaced = page.unplaced.count;
  }
  return { count, skipped: rejected + unplaced, undecodable: [...undecodable.values()] };
}

/** Returns the number of records. It holds one batch of them at a time. */
export async function putAll<T>(
  services: Services<T>,
  records: Iterable<T> | AsyncIterable<T>,
  lifetime: WriteOptions,
  options: WaitOptions,
): Promise<number> {
  const batches = new Batches(services.stored.client, options.signal);
  const waiting: Prepared<T>[] = [];
  let count = 0;
  const writeBatch = async (transaction: AnyTransaction, size: number): Promise<number> => {
    const writes = new RecordWrites(services, transaction, options.timeoutMs);
    const batch = waiting.slice(0, size);
    await Promise.all(batch.map(({ id }) => writes.current(id)));
    for (const one of batch) await writes.put(one, lifetime);
    return batch.length;
  };
  const flush = async (): Promise<void> => {
    count += waiting.splice(0, await batches.next(writeBatch)).length;
  };
  const run = async (): Promise<void> => {
    for await (const record of records) {
      options.signal?.throwIfAborted();
      // The source may reuse the object for its next record.
      if (waiting.push(prepare(services.stored, record)) >= batches.size) await flush();
    }
    while (waiting.length > 0) await flush();
  };
  // The source may stall.
  await unlessAborted(run(), options.signal);
  return count;
}

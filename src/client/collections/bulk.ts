/**
 * Writes many records in batches.
 *
 * Invariants:
 * 1. Each record that is in a selection throughout the call is passed to `write`. No record is
 *    written twice, or after it has left the selection.
 * 2. An import is a sequence of puts. Its batches commit in order, so a failure leaves a prefix.
 */

import { DuplicateError } from "../concurrency/errors.ts";
import type { WaitOptions } from "../concurrency/session.ts";
import { unlessAborted } from "../deadline.ts";
import { InvalidUseError, UndecodableError } from "../errors.ts";
import type { WriteOptions } from "../stm/stm.ts";
import type { AnyTransaction } from "../stm/stm-scope.ts";
import type { Services } from "./backfill.ts";
import { Batches } from "./batches.ts";
import { type Prepared, prepare } from "./prepared.ts";
import { RecordWrites } from "./record-writes.ts";
import type { Found, Selection } from "./selection.ts";
import type { BulkResult, UndecodableRecord } from "./types.ts";

const REPORTED_MAX = 100;
const PAGE_SIZE = 1200;

/** Whether the record was written, or why it could not be. */
type Outcome = boolean | UndecodableRecord;
export type BulkWrite<T> = (writes: RecordWrites<T>, id: string, value: Uint8Array) => Promise<Outcome>;

export async function writeSelection<T>(
  services: Services<T>,
  selection: Selection<T>,
  write: BulkWrite<T>,
  options: WaitOptions,
): Promise<BulkResult> {
  const writeBatch = async (found: readonly Found<T>[], transaction: AnyTransaction): Promise<Outcome[]> => {
    const writes = new RecordWrites(services, transaction, options.timeoutMs);
    await writes.preload(found.map(({ id }) => id));
    const outcomes: Outcome[] = [];
    for (const one of found) {
      const stored = await writes.value(one.id);
      outcomes.push(stored !== undefined && (await selection.stillHas(one.id, stored, writes)) && (await write(writes, one.id, stored)));
    }
    return outcomes;
  };
  const batches = new Batches(services.stored.client, options.signal);
  const undecodable = new Map<string, UndecodableRecord>();
  // The pages of an index can have a record more than once.
  const seen = new Set<string>();
  let [count, skipped] = [0, 0];
  for await (const page of selection.pages({ ...options, limit: PAGE_SIZE })) {
    const found = selection.index === undefined ? page.kvs : page.kvs.filter(({ id }) => !seen.has(id) && seen.add(id));
    const outcomes: Outcome[] = [];
    while (outcomes.length < found.length)
      outcomes.push(
        ...(await batches.next((transaction, size) => writeBatch(found.slice(outcomes.length, outcomes.length + size), transaction))),
      );
    const failures = outcomes.filter((outcome) => typeof outcome === "object");
    for (const one of failures) if (undecodable.size < REPORTED_MAX) undecodable.set(one.key, one);
    count += outcomes.filter((outcome) => outcome === true).length;
    skipped += failures.length;
  }
  return { count, skipped, undecodable: [...undecodable.values()] };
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
  /**
   * If the last batch had only new records, the next one reads nothing, and its commit checks that.
   */
  let areNew = false;
  const writeBatch = async (transaction: AnyTransaction, size: number): Promise<number> => {
    const writes = new RecordWrites(services, transaction, options.timeoutMs);
    const { attempt } = writes.scope;
    const batch = waiting.slice(0, size);
    const assumesNew = areNew && !attempt.isRetry;
    await writes.preloadPuts(batch, assumesNew);
    areNew = true;
    for (const [at, one] of batch.entries())
      try {
        if (await writes.put(one, lifetime)) areNew = false;
      } catch (error) {
        throw assumesNew && isRejection(error) ? attempt.restart() : atPosition(error, count + at);
      }
    return batch.length;
  };
  const flush = async (): Promise<void> => {
    count += waiting.splice(0, await batches.next(writeBatch)).length;
  };
  const run = async (): Promise<void> => {
    for await (const record of records) {
      options.signal?.throwIfAborted();
      try {
        // The source may reuse the object for its next record.
        waiting.push(prepare(services.stored, record));
      } catch (error) {
        throw atPosition(error, count + waiting.length);
      }
      if (waiting.length >= batches.size) await flush();
    }
    while (waiting.length > 0) await flush();
  };
  // The source may stall.
  await unlessAborted(run(), options.signal);
  return count;
}

function isRejection(error: unknown): error is Error {
  return [InvalidUseError, UndecodableError, DuplicateError].some((type) => error instanceof type);
}

/**
 * An ID may be personal data, and an invalid record may have none, so the message has the position.
 */
function atPosition(error: unknown, position: number): unknown {
  if (isRejection(error)) error.message = `putAll rejected the record at position ${position}, counted from 0: ${error.message}`;
  return error;
}

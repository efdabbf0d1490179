/**
 * Writes the records of a selection in batches.
 *
 * Invariant: each record that is in the selection throughout the call is passed to `write`, or is
 * counted in the result's `skipped`. No record is written twice, or after it has left the
 * selection.
 */
import type { WaitOptions } from "../session.ts";
import type { AnyTransaction } from "../stm-scope.ts";
import { Batches } from "./batches.ts";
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

/**
 * Deletes all jobs of a line that are not running.
 *
 * Invariant: a job is deleted no later than the jobs that run before it. The job that blocks the
 * line is deleted last. So no job runs without its predecessors, even if the caller crashes.
 */
import { isRpcError } from "../../api/index.ts";
import { FOLDERS } from "../../layouts/job-folders.ts";
import type { CallOptions } from "../deadline.ts";
import { compare, op, type TxnOp } from "../kv/txn.ts";
import type { KeyValue } from "../values/coding.ts";
import type { QueueLayout, Written } from "./layout.ts";
import { entriesIn, type JobReader, rangesFor } from "./listing.ts";

/** With their nested operations, they fit the default limit of 128. */
const BATCH_MAX = 100;
const REASONS_TO_SPLIT = ["too-many-ops", "request-too-large"] as const;

interface Removed {
  readonly succeeded: boolean;
  readonly results: readonly unknown[];
}

/** Returns the number of deleted jobs. */
export async function cancelLine(reader: JobReader, line: string, options: CallOptions): Promise<number> {
  const { client, layout } = reader;
  const finder = await reader.lines.now(options);
  const entries: KeyValue<Uint8Array>[] = [];
  for (const range of rangesFor(layout, { state: undefined, line }, client.clock.wallMs()))
    if (range[0] !== "active") for await (const entry of entriesIn(reader, range, line, finder, options)) entries.push(entry);
  const sorted = lastFirst(layout, entries);
  let removed = 0;
  for (let at = 0, size = BATCH_MAX; at < sorted.length;) {
    const txn = client.txn().do(...sorted.slice(at, at + size).map((entry) => removalOf(layout, entry, entry.value)));
    try {
      const results = (await txn.commit(options)).results as readonly Removed[];
      removed += results.filter((one) => one.succeeded || (one.results[0] as Removed | undefined)?.succeeded === true).length;
      at += size;
    } catch (error) {
      if (size === 1 || !REASONS_TO_SPLIT.some((reason) => isRpcError(error, reason))) throw error;
      size >>= 1;
    }
  }
  return removed;
}

/** Sorts the `ready` and `dead` keys of one line into the order of their deletion. */
export function lastFirst<Entry extends Written>(layout: QueueLayout, entries: readonly Entry[]): Entry[] {
  const rankOf = (entry: Entry): string => {
    if (layout.blocksLine(entry.key)) return "";
    return `${layout.isOrdered(entry.key) ? 2 : 1}${promotedKey(layout, entry) ?? entry.key}`;
  };
  const ranked = entries.map((entry) => ({ entry, rank: rankOf(entry) }));
  return ranked.sort((a, b) => Number(a.rank < b.rank) - Number(a.rank > b.rank)).map(({ entry }) => entry);
}

/** Deletes the job unless it has started. A worker may have moved it into its line meanwhile. */
export function removalOf(layout: QueueLayout, entry: Written, value: Uint8Array): TxnOp {
  const next = promotedKey(layout, entry);
  return op.txn({
    if: [compare.modRevision(entry.key, "=", entry.modRevision)],
    do: layout.remove(entry.key, value),
    else: next === undefined ? [] : [op.txn({ if: [compare.exists(next)], do: layout.remove(next, value) })],
  });
}

function promotedKey(layout: QueueLayout, { key, modRevision }: Written): string | undefined {
  const folder = layout.folderOf(key);
  const isPromoted = folder === FOLDERS.unsorted || folder === FOLDERS.timed || folder === FOLDERS.timedOrdered;
  return isPromoted ? layout.waitingKey(key, modRevision) : undefined;
}

/**
 * Lists dead jobs in the order in which they first waited. "Retry all" needs that order across its
 * batches, because workers take the jobs of one batch before the next is committed.
 *
 * The order is in the jobs' records, so finding the first batch reads them all. The scan keeps a
 * window of the order, which serves the following batches.
 */
import type { KeyString } from "../../../../base/bytes/bytes.ts";
import type { KnownChange } from "../../../../mvcc/index.ts";
import type { QueueView } from "./queue-view.ts";

const WINDOW_JOBS = 10_000;
const WINDOWS_MAX = 4;

/** A dead job's key. Jobs sort by `position`, which also serves as the cursor. */
export interface PlacedJob {
  readonly position: KeyString;
  readonly key: KeyString;
}

/** The first jobs whose positions are `from` or greater. */
interface Window {
  readonly name: string;
  readonly from: KeyString;
  readonly jobs: readonly PlacedJob[];
}

/** By store, because another store's revisions can mean other changes. Last used first. */
const WINDOWS = new WeakMap<object, readonly Window[]>();

/** Up to `limit` jobs that died by revision `upTo`. A job may have changed since it was scanned. */
export async function inRetryOrder(store: object, view: QueueView, upTo: number, from: KeyString, limit: number): Promise<PlacedJob[]> {
  const name = `${upTo} ${view.layout.prefix}`;
  const batchOf = ({ jobs }: Window): PlacedJob[] => jobs.filter(({ position }) => position >= from).slice(0, limit);
  const covers = (one: Window): boolean => one.from <= from && (one.jobs.length < WINDOW_JOBS || batchOf(one).length === limit);
  const known = from === "" ? undefined : WINDOWS.get(store)?.find((one) => one.name === name && covers(one));
  const window = known ?? { name, from, jobs: await scan(view, upTo, from) };
  const batch = batchOf(window);
  const others = (WINDOWS.get(store) ?? []).filter((one) => one.name !== name);
  WINDOWS.set(store, (batch.length < limit ? others : [window, ...others]).slice(0, WINDOWS_MAX));
  return batch;
}

async function scan(view: QueueView, upTo: number, from: KeyString): Promise<PlacedJob[]> {
  let jobs: PlacedJob[] = [];
  const first = (): PlacedJob[] => jobs.sort((a, b) => (a.position < b.position ? -1 : 1)).slice(0, WINDOW_JOBS);
  for await (const batch of view.deadBatches()) {
    const died = batch.filter(({ main }) => main <= upTo);
    await view.browser.pairs(died, (pair, at) => {
      const { key } = died[at] as KnownChange;
      const position = `${view.placeOf(key, pair?.valueBytes)} ${key.slice(view.layout.prefix.length)}` as KeyString;
      if (position >= from) jobs.push({ position, key });
    });
    if (jobs.length >= 2 * WINDOW_JOBS) jobs = first();
  }
  return first();
}

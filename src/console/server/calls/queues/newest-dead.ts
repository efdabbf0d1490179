/**
 * Lists dead jobs, newest first. Their keys sort by ID, so this order comes from their revisions.
 *
 * A scan of the index finds a window of that order around the requested page. Later calls only
 * apply the changes since then, so an open page does not scan again with every poll.
 */
import type { KnownChange } from "../../../../mvcc/index.ts";
import type { QueueView } from "./queue-view.ts";

/** Jobs on each side of the requested rank. */
const MARGIN = 500;
const WINDOWS_MAX = 16;
/** For more changes than these, a scan is as cheap. */
const CHANGES_MAX = 4096;

/** The dead jobs whose mod revisions are from `oldest` to `newest`, as of `revision`. */
interface Window {
  readonly queue: string;
  readonly revision: number;
  /** 0 or Infinity at the ends of the list. */
  readonly oldest: number;
  readonly newest: number;
  /** The number of newer jobs. */
  readonly rank: number;
  readonly jobs: readonly KnownChange[];
}

/** By store, because another store's revisions can mean other changes. Last used first. */
const WINDOWS = new WeakMap<object, readonly Window[]>();

export async function newestDead(store: object, view: QueueView, rank: number, limit: number): Promise<KnownChange[]> {
  if (limit === 0) return [];
  const covers = (one: Window): boolean => one.rank <= rank && (one.oldest === 0 || rank + limit <= one.rank + one.jobs.length);
  const known = WINDOWS.get(store)?.find((one) => one.queue === view.layout.prefix && covers(one));
  const current = known && (await updated(view, known));
  const window = current !== undefined && covers(current) ? trimmed(current, rank) : await scanned(view, rank);
  WINDOWS.set(store, [window, ...(WINDOWS.get(store) ?? []).filter((one) => one !== known)].slice(0, WINDOWS_MAX));
  return window.jobs.slice(rank - window.rank, rank - window.rank + limit).flatMap(({ key }) => view.find(key) ?? []);
}

function newestFirst(a: KnownChange, b: KnownChange): number {
  return b.main - a.main || b.sub - a.sub;
}

/** Undefined if the changes since the window's revision are compacted or too many. */
async function updated({ browser, dead }: QueueView, window: Window): Promise<Window | undefined> {
  const span = { after: window.revision, upTo: browser.revision };
  if (span.after === span.upTo) return window;
  if (span.after < browser.compacted || span.after > span.upTo) return undefined;
  const { groups } = await browser.changes(...dead, span, CHANGES_MAX, CHANGES_MAX);
  if (groups.reduce((sum, { count }) => sum + count, 0) >= CHANGES_MAX) return undefined;
  const changed = new Set(groups.flatMap(({ changes }) => changes.map(({ key }) => key)));
  const jobs = window.jobs.filter(({ key }) => !changed.has(key));
  let { rank } = window;
  for (const key of changed) {
    if ((browser.before(key, window.revision + 1)?.main ?? 0) > window.newest) rank -= 1;
    const job = browser.find(key);
    if (job === undefined) continue;
    if (job.main > window.newest) rank += 1;
    else jobs.push(job);
  }
  return { ...window, revision: browser.revision, rank, jobs: jobs.sort(newestFirst) };
}

/** The first window grows with every failure. */
function trimmed(window: Window, rank: number): Window {
  const oldest = window.jobs[rank - window.rank + MARGIN]?.main;
  return oldest === undefined ? window : { ...window, oldest, jobs: window.jobs.filter(({ main }) => main >= oldest) };
}

/** Two passes, so that only a number is held for each job outside the window. */
async function scanned(view: QueueView, rank: number): Promise<Window> {
  const all: number[] = [];
  await eachDead(view, ({ main }) => all.push(main));
  const revisions = Float64Array.from(all).sort().reverse();
  const newest = revisions[Math.min(rank, all.length) - MARGIN] ?? Number.POSITIVE_INFINITY;
  const oldest = revisions[rank + MARGIN] ?? 0;
  const jobs: KnownChange[] = [];
  let newer = 0;
  await eachDead(view, (job) => {
    if (job.main > newest) newer += 1;
    else if (job.main >= oldest) jobs.push(job);
  });
  return { queue: view.layout.prefix, revision: view.browser.revision, oldest, newest, rank: newer, jobs: jobs.sort(newestFirst) };
}

async function eachDead(view: QueueView, visit: (job: KnownChange) => void): Promise<void> {
  for await (const jobs of view.deadBatches()) for (const job of jobs) visit(job);
}

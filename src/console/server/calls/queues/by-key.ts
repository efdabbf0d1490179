/** The `keyJobs` call: the jobs that were added with one `key`, in the order in which they run. */
import type { KeyString } from "../../../../base/bytes/bytes.ts";
import type { KnownChange } from "../../../../mvcc/index.ts";
import type { JobResponse } from "../../../ui/contract.ts";
import type { ConsoleHandler } from "../console-core.ts";
import { Fields, nextPage, wrongRequest } from "../request.ts";
import { encodedId } from "./job-id.ts";
import { layoutIn, type QueueView, rangeOf, withQueue } from "./queue-view.ts";

/** Records per step of a scan. They are read from the disk, which writes also need. */
const RECORDS = 128;

export interface Step {
  readonly jobs: readonly KnownChange[];
  /** Where the scan continues. Undefined at the folder's end. */
  readonly next: KeyString | undefined;
}

export const keyJobs: ConsoleHandler = async (core, request, context): Promise<JobResponse> => {
  const fields = new Fields(request);
  const layout = layoutIn(fields);
  const key = fields.bytes("key");
  const limit = fields.number("limit", { least: 1, most: 50, otherwise: 20 });
  const page = fields.next();
  fields.end();
  if (key === undefined || key === "") throw wrongRequest('"key" must not be empty');
  const line = encodedId(key);
  const { activeOrdered, activeKeyed, deadOrdered, timedOrdered, waitingOrdered, unsorted, waiting, timed, deadKeyed } = layout;
  const ordered = [activeOrdered, deadOrdered, timedOrdered, `${waitingOrdered}${line}/`, unsorted];
  const folders = [activeKeyed, ...ordered, `${waiting}${line}/`, timed, deadKeyed];
  return withQueue(core, context, layout, async (view) => {
    const found: KnownChange[] = [];
    const resumed = folders.findIndex((folder) => page?.key.startsWith(folder));
    let index = Math.max(0, resumed);
    let from = resumed < 0 ? folders[0] : page?.key;
    do {
      const folder = folders[index] as string;
      const { jobs, next } = await scanOf(view, folder)(view, line, from as KeyString, rangeOf(folder)[1], limit - found.length);
      found.push(...jobs);
      from = next ?? folders[++index];
    } while (from !== undefined && found.length < limit && !view.budget.isExhausted());
    return { jobs: await view.rows(found), ...(from === undefined ? {} : { next: nextPage(view.browser.revision, from as KeyString) }) };
  });
};

/** The function that finds a line's jobs in this folder. */
export function scanOf({ layout }: QueueView, folder: string): typeof scanKeys {
  return layout.folderOf(folder)?.state === "dead" ? scanRecords : scanKeys;
}

/** Reads only the index. */
async function scanKeys(view: QueueView, line: string, from: KeyString, to: KeyString, limit: number): Promise<Step> {
  const segment = `/${line}/`;
  const part = { find: (text: string, begin: number): number => text.indexOf(segment, begin), length: segment.length };
  const { keys, next } = await view.browser.search(from, to, part, limit, view.budget.isExhausted);
  return { jobs: keys.filter((key) => view.layout.lineOf(key) === line).flatMap((key) => view.find(key) ?? []), next };
}

/** A dead job has its line in its record. */
async function scanRecords(view: QueueView, line: string, from: KeyString, to: KeyString, limit: number): Promise<Step> {
  const batch = await view.browser.keys(from, to, RECORDS);
  const matches: KnownChange[] = [];
  await view.browser.pairs(batch, (pair, at) => {
    const change = batch[at] as KnownChange;
    if (view.lineOf(change.key, pair?.valueBytes) === line) matches.push(change);
  });
  const afterBatch = batch.length < RECORDS ? undefined : (`${batch.at(-1)?.key}\0` as KeyString);
  return { jobs: matches.slice(0, limit), next: matches[limit]?.key ?? afterBatch };
}

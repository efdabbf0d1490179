/**
 * The `cancelKeyTxn` call builds the transaction that deletes the last jobs of a key.
 * `cancelKeyCount` counts the jobs that repeated calls would delete.
 */
import type { KeyString } from "../../../../base/bytes/bytes.ts";
import { lastFirst, removalOf } from "../../../../client/jobs/cancel-line.ts";
import type { QueueLayout } from "../../../../client/jobs/layout.ts";
import type { KnownChange } from "../../../../mvcc/index.ts";
import type { CancelKeyCountResponse, JobTxnResponse } from "../../../ui/contract.ts";
import type { ConsoleHandler } from "../console-core.ts";
import { Fields, nextPage, wrongRequest } from "../request.ts";
import { type Step, scanOf } from "./by-key.ts";
import { encodedId } from "./job-id.ts";
import { layoutIn, type QueueView, rangeOf, withQueue } from "./queue-view.ts";
import { BATCH_CHARACTERS_MAX, batchLimit } from "./transactions.ts";
import { requestOf } from "./txn-json.ts";

const MATCHES = 1024;

export const cancelKeyTxn: ConsoleHandler = async (core, request, context): Promise<JobTxnResponse> => {
  const { layout, line } = lineIn(request);
  const limit = batchLimit(core.member.config.maxTxnOps);
  return withQueue(core, context, layout, async (view) => {
    const jobs = await lastJobs(view, line, limit);
    const entries = jobs.filter((job) => view.isJob(job.key)).map((job) => ({ key: job.key, modRevision: job.main, job }));
    const success: object[] = [];
    let characters = 0;
    for (const entry of lastFirst(layout, entries).slice(0, limit)) {
      if (characters >= BATCH_CHARACTERS_MAX) break;
      success.push(requestOf(removalOf(layout, entry, await view.recordAt(entry.job))));
      characters += JSON.stringify(success.at(-1)).length;
    }
    if (success.length === 0) return {};
    return { txn: { success }, ...(success.length < jobs.length ? { next: nextPage(view.browser.revision, "" as KeyString) } : {}) };
  });
};

/** More than `limit` of the jobs that run last, or all jobs of the line that are not running. */
async function lastJobs(view: QueueView, line: string, limit: number): Promise<KnownChange[]> {
  const { waitingOrdered, unsorted, waiting, timed, deadKeyed, timedOrdered, deadOrdered } = view.layout;
  const jobs: KnownChange[] = [];
  for (const stage of [[waitingOrdered, unsorted], [waiting, timed], [deadKeyed], [timedOrdered, deadOrdered]]) {
    if (jobs.length > limit) break;
    for (const folder of stage) {
      if (folder === waitingOrdered || folder === waiting) {
        const range = rangeOf(`${folder}${line}/`);
        jobs.push(...(await view.keys(range, Math.max(0, view.browser.countNow(...range) - limit - 1), limit + 1)));
        continue;
      }
      for await (const found of scanned(view, folder, line)) jobs.push(...found);
    }
  }
  return jobs;
}

export const cancelKeyCount: ConsoleHandler = async (core, request, context): Promise<CancelKeyCountResponse> => {
  const { layout, line } = lineIn(request);
  const { waitingOrdered, unsorted, waiting, timed, deadKeyed, timedOrdered, deadOrdered } = layout;
  return withQueue(core, context, layout, async (view) => {
    let count = 0;
    for (const folder of [waitingOrdered, waiting]) count += view.browser.countNow(...rangeOf(`${folder}${line}/`));
    for (const folder of [unsorted, timed, deadKeyed, timedOrdered, deadOrdered])
      for await (const found of scanned(view, folder, line)) count += found.length;
    return { count };
  });
};

function lineIn(request: unknown): { readonly layout: QueueLayout; readonly line: string } {
  const fields = new Fields(request);
  const layout = layoutIn(fields);
  const key = fields.bytes("key");
  fields.end();
  if (key === undefined || key === "") throw wrongRequest('"key" must not be empty');
  return { layout, line: encodedId(key) };
}

/** Yields the line's jobs in a folder that is not sorted by line. */
async function* scanned(view: QueueView, folder: string, line: string): AsyncGenerator<Step["jobs"]> {
  for (let from: KeyString | undefined = folder as KeyString; from !== undefined; await view.budget.maybeYield()) {
    const step: Step = await scanOf(view, folder)(view, line, from, rangeOf(folder)[1], MATCHES);
    yield step.jobs;
    from = step.next;
  }
}

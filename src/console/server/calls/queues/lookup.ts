/** The `job` call: finds a job by its exact ID, in any state. */
import type { KeyString } from "../../../../base/bytes/bytes.ts";
import { endOfPrefix } from "../../../../base/bytes/range-end.ts";
import type { KnownChange } from "../../../../mvcc/index.ts";
import type { JobResponse } from "../../../ui/contract.ts";
import { notBefore } from "../browse.ts";
import type { ConsoleHandler } from "../console-core.ts";
import { Fields, nextPage, wrongRequest } from "../request.ts";
import { idsInKeys } from "./job-id.ts";
import { layoutIn, type QueueView, rangeOf, withQueue } from "./queue-view.ts";

/** Keys per step of a scan. IDs that begin with the wanted one also match. */
const MATCHES = 64;

export const job: ConsoleHandler = async (core, request, context): Promise<JobResponse> => {
  const fields = new Fields(request);
  const layout = layoutIn(fields);
  const id = fields.bytes("id");
  const page = fields.next();
  fields.end();
  if (id === undefined || id === "") throw wrongRequest('"id" must not be empty');
  return withQueue(core, context, layout, async (view) => {
    const forms = idsInKeys(id);
    for (const form of forms) {
      const found = await seek(view, form);
      if (found !== undefined) return { jobs: await view.rows([found]) };
    }
    const unhinted = forms.find((form) => view.find(layout.jobs + form) !== undefined);
    if (unhinted === undefined) return { jobs: [] };
    // In key order, so that one cursor serves all folders.
    const { activeKeyed, activeOrdered, ready, timedOrdered, timed, unsorted, waitingOrdered, waiting } = layout;
    for (const folder of [activeKeyed, activeOrdered, ready, timedOrdered, timed, unsorted, waitingOrdered, waiting]) {
      const result = await scan(view, folder, unhinted, page?.key);
      if (result.jobs.length > 0 || result.next !== undefined) return result;
    }
    return { jobs: [] };
  });
};

async function seek(view: QueueView, id: string): Promise<KnownChange | undefined> {
  const { layout } = view;
  return (
    view.find(layout.dead + id) ??
    view.find(layout.deadKeyed + id) ??
    view.find(layout.deadOrdered + id) ??
    view.find(layout.readyKeyIn(id)) ??
    view.find(await view.hintedKey(id)) ??
    seekActive(view, id)
  );
}

/** Takes one seek per worker that has a job. */
async function seekActive(view: QueueView, id: string): Promise<KnownChange | undefined> {
  const [active, to] = rangeOf(view.layout.active);
  for (let from = active; ;) {
    const key = await view.browser.keyAt(from, to, 0);
    if (key === undefined) return undefined;
    const worker = key.slice(0, key.indexOf("/", active.length) + 1) as KeyString;
    const found = worker === "" ? undefined : view.find(worker + id);
    if (found !== undefined) return found;
    from = worker === "" ? (`${key}\0` as KeyString) : endOfPrefix(worker);
  }
}

/** For a job without a hint, such as one of an earlier release. The scan reads only the index. */
async function scan(view: QueueView, folder: string, id: string, from: KeyString | undefined): Promise<Omit<JobResponse, "revision">> {
  const { browser, budget } = view;
  const [first, to] = rangeOf(folder);
  if (from !== undefined && from >= to) return { jobs: [] };
  const ending = `/${id}`;
  const part = { find: (text: string, begin: number): number => text.indexOf(ending, begin), length: ending.length, behind: first.length };
  let begin = notBefore(first, from);
  do {
    const { keys, next } = await browser.search(begin, to, part, MATCHES, budget.isExhausted);
    const found = view.find(keys.find((key) => view.idOf(key) === id));
    if (found !== undefined) return { jobs: await view.rows([found]) };
    if (next === undefined) return { jobs: [] };
    begin = next;
  } while (!budget.isExhausted());
  return { jobs: [], next: nextPage(browser.revision, begin) };
}

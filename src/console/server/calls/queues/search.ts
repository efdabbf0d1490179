/** `deadJobs` finds dead jobs by text in their ID or error, and `jobRevisions` keeps them current. */
import { bytesOfKey, type KeyString, utf8Text } from "../../../../base/bytes/bytes.ts";
import type { KnownChange } from "../../../../mvcc/index.ts";
import type { DeadJobsResponse, JobRevisionsResponse } from "../../../ui/contract.ts";
import { notBefore } from "../browse.ts";
import type { ConsoleHandler } from "../console-core.ts";
import { Fields, nextPage, wrongRequest } from "../request.ts";
import { plainId } from "./job-id.ts";
import { layoutIn, recordIn, withQueue } from "./queue-view.ts";

/** Records per batch, and bytes per call. Records are read from the disk, which writes also need. */
const RECORDS = 128;
const BYTES_MAX = 8 * 1024 * 1024;
const KEYS_MAX = 100;

export const deadJobs: ConsoleHandler = async (core, request, context): Promise<DeadJobsResponse> => {
  const fields = new Fields(request);
  const layout = layoutIn(fields);
  const text = fields.text("text")?.toLowerCase() ?? "";
  const limit = fields.number("limit", { least: 1, most: 50, otherwise: 20 });
  const page = fields.next();
  fields.end();
  if (text.length < 1 || text.length > 1024) throw wrongRequest('"text" must be 1 to 1024 characters');
  const hasText = (field: string | undefined): boolean => field?.toLowerCase().includes(text) === true;
  return withQueue(core, context, layout, async (view) => {
    const { browser, budget } = view;
    const [dead, to] = view.dead;
    const found: KnownChange[] = [];
    let from = notBefore(dead, page?.key);
    let bytes = 0;
    let batch: readonly KnownChange[];
    do {
      batch = await browser.keys(from, to, RECORDS);
      await browser.pairs(batch, (pair, at) => {
        if (found.length === limit) return;
        const change = batch[at] as KnownChange;
        const { error, stack } = recordIn(pair?.valueBytes);
        if (hasText(utf8Text(bytesOfKey(plainId(view.idOf(change.key))))) || hasText(error) || hasText(stack)) found.push(change);
        bytes += pair?.valueBytes.length ?? 0;
        from = `${change.key}\0` as KeyString;
      });
    } while (batch.length === RECORDS && found.length < limit && bytes < BYTES_MAX && !budget.isExhausted());
    const left = await browser.count(from, to);
    return { jobs: await view.rows(found), left, ...(left === 0 ? {} : { next: nextPage(browser.revision, from) }) };
  });
};

export const jobRevisions: ConsoleHandler = async (core, request, context): Promise<JobRevisionsResponse> => {
  const fields = new Fields(request);
  const layout = layoutIn(fields);
  const keys = fields.list("keys", KEYS_MAX).map((key) => new Fields({ keys: key }).bytes("keys"));
  fields.end();
  if (!keys.every((key) => key?.startsWith(layout.prefix))) throw wrongRequest('"keys" must be keys of this queue');
  return withQueue(core, context, layout, async (view) => ({ modRevisions: keys.map((key) => String(view.find(key)?.main ?? 0)) }));
};

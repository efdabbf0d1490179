/**
 * The `jobs` call: the schedules and work queues of our client's recipes.
 * `src/client/jobs/layout.ts` describes their keys.
 */

import { countsOf } from "../../../add-ons/jobs/index.ts";
import type { KeyString } from "../../../base/bytes/bytes.ts";
import { endOfPrefix } from "../../../base/bytes/range-end.ts";
import { QueueLayout } from "../../../client/jobs/layout.ts";
import type { StoreBrowser } from "../../../mvcc/index.ts";
import type { JobsResponse, JobsRow } from "../../ui/contract.ts";
import { type CallBudget, rowsOf, withReadView } from "./call-budget.ts";
import { type ConsoleCore, type ConsoleHandler, Reader } from "./console-core.ts";
import { type FolderPage, foldersBelow } from "./folders.ts";
import { leasedKeys } from "./locks.ts";
import { statusOf } from "./queues/queue-view.ts";
import { encoded, Fields, nextPage } from "./request.ts";

const RECORD_BYTES = 16 * 1024;
const NAMESPACES_MAX = 20;
const SLASH = "/" as KeyString;

export const jobs: ConsoleHandler = async (core, request, context) => {
  const fields = new Fields(request);
  const kind = fields.choice("kind", ["schedules", "queues"]);
  const namespace = fields.bytes("prefix") ?? "";
  const limit = fields.number("limit", { least: 1, most: 200, otherwise: 100 });
  const page = fields.next();
  fields.end();
  const root = `${namespace}holdfast/${kind}/` as KeyString;
  const reader = await Reader.of(core, context);
  await core.member.access.requireUser(context);
  return withReadView(core, context, undefined, async (browser, budget): Promise<JobsResponse> => {
    const begin = page !== undefined && page.key > root ? page.key : root;
    const { folders, next } = await readableFolders(browser, budget, reader, root, begin, limit);
    const rows: JobsRow[] = [];
    for (const folder of folders) {
      const name = encoded(folder.slice(root.length, -1) as KeyString);
      const counts = countsOf(browser, folder, core.member.clock.wallMs());
      rows.push({ name, ...counts, ...statusOf(browser, new QueueLayout(folder)), ...(await recordsOf(browser, budget, folder)) });
      await budget.maybeYield();
    }
    const namespaces = page === undefined ? await namespacesOf(core, budget, reader, kind) : [];
    reader.confirm();
    return {
      revision: String(browser.revision),
      rows,
      namespaces,
      restricted: !reader.mayReadPrefix(root),
      ...(next === undefined ? {} : { next: nextPage(browser.revision, next) }),
    };
  });
};

/** Looks only at keys that the caller may read, so that the cursor reveals no other user's name. */
async function readableFolders(
  browser: StoreBrowser,
  budget: CallBudget,
  reader: Reader,
  root: KeyString,
  begin: KeyString,
  limit: number,
): Promise<FolderPage> {
  const folders: KeyString[] = [];
  for (const [at, [from, to]] of reader.readableParts(begin, endOfPrefix(root)).entries()) {
    if (at > 0 && (folders.length === limit || budget.isExhausted())) return { folders, next: from };
    const found = await foldersBelow(browser, budget, root, SLASH, from, limit - folders.length, to);
    folders.push(...found.folders.filter((folder) => reader.mayReadPrefix(folder)));
    if (found.next !== undefined) return { folders, next: found.next };
  }
  return { folders, next: undefined };
}

async function recordsOf(browser: StoreBrowser, budget: CallBudget, folder: KeyString): Promise<Partial<JobsRow>> {
  const read = async (name: string): Promise<string | undefined> => {
    const change = browser.find(`${folder}${name}` as KeyString);
    return change && (await rowsOf(browser, budget, [change], RECORD_BYTES))[0]?.value;
  };
  return { state: await read("state"), lastSuccess: await read("last-success"), lastFailure: await read("last-failure") };
}

/** A worker's key has a lease, so the workers can be found without a scan of the store. */
async function namespacesOf({ member }: ConsoleCore, budget: CallBudget, reader: Reader, kind: string): Promise<string[]> {
  const marker = `holdfast/${kind}/`;
  const found = new Set<KeyString>();
  await budget.each(leasedKeys(member.state.lessor), ([key]) => {
    const at = key.includes("/workers/") ? key.lastIndexOf(marker) : -1;
    if (at >= 0 && found.size < NAMESPACES_MAX && reader.mayRead(key)) found.add(key.slice(0, at) as KeyString);
  });
  return [...found].sort().map(encoded);
}

/** The `storage` call: space usage by folder. */
import type { KeyString } from "../../../base/bytes/bytes.ts";
import { endOfPrefix } from "../../../base/bytes/range-end.ts";
import type { KnownChange, StoreBrowser } from "../../../mvcc/index.ts";
import { autoCompactionOf } from "../../../observability/diagnostics/index.ts";
import { quotaBytes } from "../../../server/space/pressure.ts";
import type { StorageResponse, Usage } from "../../ui/contract.ts";

import { withReadView } from "./call-budget.ts";
import { type ConsoleHandler, Reader } from "./console-core.ts";
import { foldersBelow } from "./folders.ts";
import { encoded, Fields, nextPage, wrongRequest } from "./request.ts";

/** The sample size for estimating the total, and the minimum sample size per folder. */
const SAMPLED = 400;
const SAMPLED_LEAST = 8;

export const storage: ConsoleHandler = async (core, request, context) => {
  const fields = new Fields(request);
  const prefix = fields.bytes("prefix") ?? ("" as KeyString);
  const separator = fields.bytes("separator") ?? ("/" as KeyString);
  const limit = fields.number("limit", { least: 1, most: 200, otherwise: 50 });
  const page = fields.next();
  fields.end();
  if (separator === "") throw wrongRequest('"separator" must not be empty');
  const reader = await Reader.of(core, context);
  reader.require(prefix, endOfPrefix(prefix));
  return withReadView(core, context, undefined, async (browser, budget): Promise<StorageResponse> => {
    const keys = await browser.count(prefix, endOfPrefix(prefix));
    const sample = await draw(browser, prefix, keys, SAMPLED);
    const all = await usageOf(browser, prefix, keys, sample);
    const begin = page !== undefined && page.key > prefix ? page.key : prefix;
    const { folders, next } = await foldersBelow(browser, budget, prefix, separator, begin, limit);
    const described: StorageResponse["folders"][number][] = [];
    for (const folder of folders) {
      const inside = await browser.count(folder, endOfPrefix(folder));
      const share = sample.filter(({ key }) => key.startsWith(folder));
      const own = share.length >= sampledOf(inside, SAMPLED_LEAST) ? share : await draw(browser, folder, inside, SAMPLED_LEAST);
      described.push({ prefix: encoded(folder), ...(await usageOf(browser, folder, inside, own)) });
    }
    reader.confirm();
    const { state, config } = core.member;
    const quota = quotaBytes(config.quotaBackendBytes);
    return {
      revision: String(browser.revision),
      storeBytes: state.sizeInUse,
      storeBytesInUse: state.sizeInUse,
      ...(Number.isFinite(quota) ? { quotaBytes: quota } : {}),
      compactRevision: String(browser.compacted),
      autoCompaction: autoCompactionOf(config),
      autopilot: config.autopilot === true,
      all,
      folders: described,
      ...(next === undefined ? {} : { next: nextPage(browser.revision, next) }),
    };
  });
};

/** A sampled key and its size including the value. */
interface Drawn {
  readonly key: KeyString;
  readonly bytes: number;
}

async function usageOf(browser: StoreBrowser, prefix: KeyString, keys: number, sample: readonly Drawn[]): Promise<Usage> {
  const bytes = sample.reduce((sum, one) => sum + one.bytes, 0);
  return {
    keys,
    bytes: Math.round((bytes / Math.max(1, sample.length)) * keys),
    sampled: sample.length,
    oldVersions: await browser.oldVersions(prefix, endOfPrefix(prefix)),
  };
}

/** Reads all keys if there are at most twice the sample size, which gives an exact figure. */
function sampledOf(keys: number, wanted: number): number {
  return keys <= 2 * wanted ? keys : wanted;
}

/** Samples evenly by position among the `keys` keys under the prefix. */
async function draw(browser: StoreBrowser, prefix: KeyString, keys: number, wanted: number): Promise<Drawn[]> {
  const to = endOfPrefix(prefix);
  const sampled = sampledOf(keys, wanted);
  const changes: KnownChange[] = [];
  // Seek from the previous sample, so that all samples together take a single pass.
  let from = prefix;
  let passed = 0;
  for (let i = 0; i < sampled; i += 1) {
    const rank = Math.floor(((i + 0.5) * keys) / sampled);
    const key = await browser.keyAt(from, to, rank - passed);
    if (key === undefined) continue;
    from = key;
    passed = rank;
    const change = browser.find(key);
    if (change !== undefined) changes.push(change);
  }
  const drawn: Drawn[] = [];
  await browser.pairs(changes, (pair, at) => {
    const { key } = changes[at] as KnownChange;
    drawn.push({ key, bytes: key.length + (pair?.valueBytes.length ?? 0) });
  });
  return drawn;
}

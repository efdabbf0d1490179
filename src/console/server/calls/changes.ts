/** The `changes` and `activity` calls: recent changes, newest first, and their histogram. */
import type { KeyString } from "../../../base/bytes/bytes.ts";
import { endOfPrefix } from "../../../base/bytes/range-end.ts";
import type { ChangedTogether, KnownChange, StoreBrowser } from "../../../mvcc/index.ts";
import type { ActivityResponse, ChangeGroup, ChangesResponse } from "../../ui/contract.ts";
import { type CallBudget, withReadView } from "./call-budget.ts";
import { type ConsoleCore, type ConsoleHandler, Reader } from "./console-core.ts";
import { timed, toKeyChanges } from "./history.ts";
import { Fields, nextPage, wrongRequest } from "./request.ts";

/** The maximum number of changes listed per revision. A transaction can change a million keys. */
const LISTED_MAX = 1000;

export const changes: ConsoleHandler = async (core, request, context) => {
  const fields = new Fields(request);
  const prefix = fields.bytes("prefix") ?? ("" as KeyString);
  const upTo = fields.revision("upTo") ?? Number.MAX_SAFE_INTEGER;
  const after = fields.revision("after") ?? 0;
  const limit = fields.number("limit", { least: 1, most: 1000, otherwise: 100 });
  const valueBytes = fields.number("valueBytes", { least: 0, most: 4096, otherwise: 0 });
  const sizes = fields.flag("previousSizes", true);
  const page = fields.next();
  fields.end();
  const to = endOfPrefix(prefix);
  const reader = await Reader.of(core, context);
  reader.require(prefix, to);
  return withReadView(core, context, undefined, async (browser, budget): Promise<ChangesResponse> => {
    const span = { after, upTo: Math.min(upTo, page?.revision ?? upTo) };
    const { groups, reached } = await browser.changes(prefix, to, span, limit, LISTED_MAX);
    const described = await describeGroups(core, browser, budget, groups, valueBytes, sizes);
    reader.confirm();
    const more = reached > Math.max(after, browser.compacted, 1);
    return {
      revision: String(browser.revision),
      groups: described,
      compactRevision: String(browser.compacted),
      ...(more ? { next: nextPage(reached, prefix) } : {}),
    };
  });
};

/**
 * Reads the rows of all groups in one batch. Each store read occupies a thread that writes need
 * too.
 */
async function describeGroups(
  core: ConsoleCore,
  browser: StoreBrowser,
  budget: CallBudget,
  groups: readonly ChangedTogether[],
  valueBytes: number,
  previousSizes: boolean,
): Promise<ChangeGroup[]> {
  const all = groups.flatMap(({ changes: some }) => some);
  const described = await toKeyChanges(core, browser, budget, all, valueBytes);
  const sizes = previousSizes ? await sizesBefore(browser, budget, all) : [];
  let from = 0;
  return groups.map(({ main, count, changes: { length } }) => {
    const begin = from;
    from += length;
    return {
      revision: String(main),
      ...timed(core, main),
      changes: described.slice(begin, from).map((change, i) => {
        const previousSize = sizes[begin + i];
        return previousSize === undefined ? change : { ...change, previousSize };
      }),
      count,
    };
  });
}

/**
 * The value size of each key just before its change. Undefined if the key did not exist or that
 * version is compacted.
 */
async function sizesBefore(browser: StoreBrowser, budget: CallBudget, all: readonly KnownChange[]): Promise<(number | undefined)[]> {
  const sizes = new Array<number | undefined>(all.length).fill(undefined);
  const known: KnownChange[] = [];
  const places: number[] = [];
  for (const [at, { key, main }] of all.entries()) {
    const before = browser.before(key, main);
    if (before !== undefined) places.push(at);
    if (before !== undefined) known.push(before);
    await budget.maybeYield();
  }
  await browser.pairs(known, (pair, i) => {
    sizes[places[i] as number] = pair?.valueBytes.length;
  });
  return sizes;
}

export const activity: ConsoleHandler = async (core, request, context) => {
  const fields = new Fields(request);
  const prefix = fields.bytes("prefix") ?? ("" as KeyString);
  const requested = { upTo: fields.revision("upTo"), after: fields.revision("after") };
  const bars = fields.number("bars", { least: 1, most: 1000, otherwise: 100 });
  fields.end();
  const to = endOfPrefix(prefix);
  const reader = await Reader.of(core, context);
  reader.require(prefix, to);
  return withReadView(core, context, undefined, async (browser): Promise<ActivityResponse> => {
    const upTo = Math.min(requested.upTo ?? browser.revision, browser.revision);
    const after = Math.max(requested.after ?? 0, browser.compacted, 1);
    if (after > upTo) throw wrongRequest('"after" and the compaction revision must not be greater than "upTo"');
    const width = Math.max(1, Math.ceil((upTo - after) / bars));
    const counts = await browser.activity(prefix, to, { after, upTo }, width);
    reader.confirm();
    return { revision: String(browser.revision), after: String(after), width, bars: counts };
  });
};

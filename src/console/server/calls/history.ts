/**
 * The `history` and `deleted` calls: a key's versions, and deleted keys that can still be restored.
 */
import { type KeyString, keyStringOf } from "../../../base/bytes/bytes.ts";
import { endOfPrefix } from "../../../base/bytes/range-end.ts";
import { isIndexKey } from "../../../layouts/collection-plan.ts";
import type { KnownChange, StoreBrowser } from "../../../mvcc/index.ts";
import type { DeletedKey, DeletedResponse, HistoryResponse, KeyChange } from "../../ui/contract.ts";
import { type CallBudget, rowsOf, withReadView } from "./call-budget.ts";
import { type ConsoleCore, type ConsoleHandler, Reader } from "./console-core.ts";
import { encoded, Fields, nextPage } from "./request.ts";

const PAGE_MAX = 1000;
/** Only the values of these keys are read to recognize the keys of indexes. */
const INDEX_FOLDER = /\/(?:index|indexes|owned|unique)\//;

/** Returns `{ time }` if the revision's timestamp is known, and `{}` otherwise. */
export function timed(core: ConsoleCore, revision: number): { readonly time?: number } {
  const time = core.memory?.()?.timeOf(revision);
  return time === undefined ? {} : { time };
}

/** Converts changes to the console's wire format, preserving their order. */
export async function toKeyChanges(
  core: ConsoleCore,
  browser: StoreBrowser,
  budget: CallBudget,
  changes: readonly KnownChange[],
  valueBytes: number,
): Promise<KeyChange[]> {
  const rows = await rowsOf(
    browser,
    budget,
    changes.filter(({ version }) => version !== 0),
    valueBytes,
  );
  return changes.map(({ key, main, version }) => {
    if (version === 0) return { type: "delete", key: encoded(key), modRevision: String(main), ...timed(core, main) };
    return { type: "put", ...(rows.shift() as (typeof rows)[0]), ...timed(core, main) };
  });
}

export const history: ConsoleHandler = async (core, request, context) => {
  const fields = new Fields(request);
  const key = fields.bytes("key") ?? ("" as KeyString);
  const limit = fields.number("limit", { least: 1, most: 1000, otherwise: 100 });
  const valueBytes = fields.number("valueBytes", { least: 0, most: 65_536, otherwise: 0 });
  const page = fields.next();
  fields.end();
  const reader = await Reader.of(core, context);
  reader.requireKey(key);
  return withReadView(core, context, undefined, async (browser, budget): Promise<HistoryResponse> => {
    const [passed = 0] = page?.numbers ?? [];
    // Ignore changes newer than the first page, so that the offset stays valid.
    const all = browser.history(key).filter(({ main }) => page === undefined || main <= page.revision);
    const some = all.slice(passed, passed + limit);
    const changes = await toKeyChanges(core, browser, budget, some, valueBytes);
    reader.confirm();
    const next = passed + some.length < all.length ? { next: nextPage(page?.revision ?? browser.revision, key, passed + some.length) } : {};
    return { revision: String(browser.revision), changes, compactRevision: String(browser.compacted), ...next };
  });
};

export const deleted: ConsoleHandler = async (core, request, context) => {
  const fields = new Fields(request);
  const prefix = fields.bytes("prefix") ?? ("" as KeyString);
  const limit = fields.number("limit", { least: 1, most: PAGE_MAX, otherwise: 100 });
  const valueBytes = fields.number("valueBytes", { least: 0, most: 4096, otherwise: 0 });
  const leased = fields.flag("leased", true);
  const indexes = fields.flag("indexes", true);
  const page = fields.next();
  fields.end();
  const to = endOfPrefix(prefix);
  const reader = await Reader.of(core, context);
  reader.require(prefix, to);
  return withReadView(core, context, undefined, async (browser, budget): Promise<DeletedResponse> => {
    const begin = page === undefined || page.key < prefix ? prefix : page.key;
    // A collection has several index keys for each record, so a small page would take many calls.
    const found = await browser.deleted(begin, to, indexes ? limit : PAGE_MAX, budget.isExhausted);
    const suspects = found.keys.map(({ last }) => last).filter(({ key }) => INDEX_FOLDER.test(key));
    const ofIndexes = new Set<KnownChange>();
    await browser.pairs(suspects, (pair, at) => {
      const last = suspects[at] as KnownChange;
      if (pair !== undefined && isIndexKey(last.key, keyStringOf(pair.valueBytes))) ofIndexes.add(last);
    });
    const listed = found.keys.filter(({ last }) => indexes || !ofIndexes.has(last));
    const next = listed.splice(limit)[0]?.last.key ?? found.next;
    const rows = await rowsOf(
      browser,
      budget,
      listed.map(({ last }) => last),
      valueBytes,
    );
    const { lessor } = core.member.state;
    const keys = listed.map(({ deleted: revision, last: change }, i): DeletedKey => {
      const last = rows[i] as (typeof rows)[0];
      const leaseGone = last.lease !== undefined && !lessor.exists(BigInt(last.lease) as Parameters<typeof lessor.exists>[0]);
      return { revision: String(revision), ...timed(core, revision), last, leaseGone, ...(ofIndexes.has(change) && { ofIndex: true }) };
    });
    reader.confirm();
    return {
      revision: String(browser.revision),
      keys: leased ? keys : keys.filter(({ leaseGone }) => !leaseGone),
      compactRevision: String(browser.compacted),
      ...(next === undefined ? {} : { next: nextPage(browser.revision, next) }),
    };
  });
};

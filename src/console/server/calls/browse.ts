/** The `tree` and `keys` calls: browse the store by folder, or as a list with random access. */
import type { KeyString } from "../../../base/bytes/bytes.ts";
import { endOfPrefix } from "../../../base/bytes/range-end.ts";
import type { StoreBrowser } from "../../../mvcc/index.ts";
import type { Folder, KeysResponse, TreeResponse } from "../../ui/contract.ts";
import { rowsOf, withReadView } from "./call-budget.ts";
import { type ConsoleHandler, Reader } from "./console-core.ts";
import { foldersBelow } from "./folders.ts";
import { encoded, Fields, nextPage, wrongRequest } from "./request.ts";

const EVERYTHING = "" as KeyString;

export const tree: ConsoleHandler = async (core, request, context) => {
  const fields = new Fields(request);
  const prefix = fields.bytes("prefix") ?? EVERYTHING;
  const separator = fields.bytes("separator") ?? ("/" as KeyString);
  const limit = fields.number("limit", { least: 1, most: 1000, otherwise: 200 });
  const revision = fields.revision("revision");
  const page = fields.next();
  fields.end();
  if (separator === "") throw wrongRequest('"separator" must not be empty');
  const to = endOfPrefix(prefix);
  const reader = await Reader.of(core, context);
  reader.require(prefix, to);
  return withReadView(core, context, page?.revision ?? revision, async (browser, budget): Promise<TreeResponse> => {
    const count = await browser.count(prefix, to);
    const found = await foldersBelow(browser, budget, prefix, separator, notBefore(prefix, page?.key), limit);
    const folders: Folder[] = [];
    for (const folder of found.folders) folders.push(await folderOf(browser, folder, separator));
    reader.confirm();
    return {
      revision: String(browser.revision),
      count,
      folders,
      ...(found.next === undefined ? {} : { next: nextPage(browser.revision, found.next) }),
    };
  });
};

/** The start of a scan: `key`, or `prefix` if that is greater. */
export function notBefore(prefix: KeyString, key: KeyString = prefix): KeyString {
  return key > prefix ? key : prefix;
}

async function folderOf(browser: StoreBrowser, prefix: KeyString, separator: KeyString): Promise<Folder> {
  const name = prefix.slice(0, prefix.length - separator.length) as KeyString;
  const isKey = name !== "" && (await browser.count(name, `${name}\0` as KeyString)) === 1;
  return { prefix: encoded(prefix), count: await browser.count(prefix, endOfPrefix(prefix)), isKey };
}

export const keys: ConsoleHandler = async (core, request, context) => {
  const fields = new Fields(request);
  const prefix = fields.bytes("prefix") ?? EVERYTHING;
  const revision = fields.revision("revision");
  const first = fields.bytes("key");
  const rank = fields.number("rank", { least: 0, most: Number.MAX_SAFE_INTEGER, otherwise: 0 });
  const limit = fields.number("limit", { least: 1, most: 1000, otherwise: 100 });
  const valueBytes = fields.number("valueBytes", { least: 0, most: 4096, otherwise: 0 });
  if (first !== undefined && fields.has("rank")) throw wrongRequest('"key" and "rank" are mutually exclusive');
  fields.end();
  const to = endOfPrefix(prefix);
  const reader = await Reader.of(core, context);
  reader.require(prefix, to);
  return withReadView(core, context, revision, async (browser, budget): Promise<KeysResponse> => {
    const count = await browser.count(prefix, to);
    const begin = first === undefined ? await browser.keyAt(prefix, to, rank) : notBefore(prefix, first);
    const found = begin === undefined || begin >= to ? [] : await browser.keys(begin, to, limit);
    const place = begin === undefined || begin >= to ? count : first === undefined ? rank : await browser.count(prefix, begin);
    const rows = await rowsOf(browser, budget, found, valueBytes);
    reader.confirm();
    return { revision: String(browser.revision), count, rank: place, keys: rows };
  });
};

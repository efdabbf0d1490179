/** The `search` call: finds keys by a substring of the key or value. */
import { isUtf8 } from "node:buffer";
import { type KeyString, keyStringOf } from "../../../base/bytes/bytes.ts";
import { endOfPrefix } from "../../../base/bytes/range-end.ts";
import type { StoreBrowser } from "../../../mvcc/index.ts";
import type { SearchResponse } from "../../ui/contract.ts";
import { notBefore } from "./browse.ts";
import { type CallBudget, withReadView } from "./call-budget.ts";
import { type ConsoleHandler, Reader } from "./console-core.ts";
import { encoded, Fields, nextPage, wrongRequest } from "./request.ts";

/** Values per batch, and bytes per call. Values are read from the disk, which writes also need. */
const VALUES = 64;
const VALUE_BYTES_MAX = 8 * 1024 * 1024;

/**
 * Like `indexOf`: the position of the next match at or after `from`, or negative if there is none.
 */
type Find = (text: string, from: number) => number;

interface Found {
  readonly keys: readonly KeyString[];
  /** The key to continue from; undefined if the scan is complete. */
  readonly next: KeyString | undefined;
}

export const search: ConsoleHandler = async (core, request, context) => {
  const fields = new Fields(request);
  const text = fields.bytes("text") ?? ("" as KeyString);
  const prefix = fields.bytes("prefix") ?? ("" as KeyString);
  const start = notBefore(prefix, fields.bytes("start"));
  const end = fields.bytes("end");
  const ignoreCase = fields.flag("ignoreCase", false);
  const inValues = fields.flag("inValues", false);
  const revision = fields.revision("revision");
  const limit = fields.number("limit", { least: 1, most: 1000, otherwise: 100 });
  const page = fields.next();
  fields.end();
  if (text.length < 1 || text.length > 1024) throw wrongRequest('"text" must be 1 to 1024 bytes');
  const to = end !== undefined && end < endOfPrefix(prefix) ? end : endOfPrefix(prefix);
  if (start >= to) throw wrongRequest('"start" and "end" must include a key under "prefix"');
  const reader = await Reader.of(core, context);
  reader.require(start, to);
  const find = ignoreCase ? anyCase(text) : exactly(text);
  return withReadView(core, context, page?.revision ?? revision, async (browser, budget): Promise<SearchResponse> => {
    // Count first: counting gets slower as more changes follow the read revision.
    const count = await browser.count(start, to);
    const begin = notBefore(start, page?.key);
    const { keys: found, next } = inValues
      ? await searchValues(browser, budget, begin, to, find, limit)
      : await browser.search(begin, to, { find, length: text.length }, limit, budget.isExhausted);
    const looked = next === undefined ? count : Math.min(count, browser.countNow(start, next));
    reader.confirm();
    return {
      revision: String(browser.revision),
      keys: found.map(encoded),
      looked,
      count,
      ...(next === undefined ? {} : { next: nextPage(browser.revision, next) }),
    };
  });
};

async function searchValues(
  browser: StoreBrowser,
  budget: CallBudget,
  from: KeyString,
  to: KeyString,
  find: Find,
  max: number,
): Promise<Found> {
  const keys: KeyString[] = [];
  let next: KeyString | undefined = from;
  let bytes = 0;
  do {
    const changes = await browser.keys(next, to, VALUES);
    let stopped: KeyString | undefined;
    await browser.pairs(changes, (pair, at) => {
      const { key } = changes[at] as (typeof changes)[0];
      if (keys.length === max) stopped ??= key;
      else if (pair !== undefined && find(keyStringOf(pair.valueBytes), 0) >= 0) keys.push(key);
      bytes += pair?.valueBytes.length ?? 0;
    });
    const last = changes.at(-1)?.key;
    next = stopped ?? (last === undefined || changes.length < VALUES ? undefined : (`${last}\0` as KeyString));
  } while (next !== undefined && keys.length < max && bytes < VALUE_BYTES_MAX && !budget.isExhausted());
  return { keys, next };
}

function exactly(part: KeyString): Find {
  return (text, from) => text.indexOf(part, from);
}

/** Ignores the case of UTF-8 letters, or of ASCII letters only if the text is not UTF-8. */
function anyCase(text: KeyString): Find {
  const bytes = Buffer.from(text, "latin1");
  const encoding = isUtf8(bytes) ? "utf8" : "latin1";
  const patterns = Array.from(bytes.toString(encoding), (char) => {
    const cases = encoding === "utf8" || char < "\x80" ? [char, char.toLowerCase(), char.toUpperCase()] : [char];
    // A match must be as long as the text.
    const forms = [...new Set(cases)].map((one) => Buffer.from(one, encoding).toString("hex"));
    return `(?:${forms
      .filter((hex) => hex.length === forms[0]?.length)
      .join("|")
      .replace(/\w\w/g, "\\x$&")})`;
  });
  if (!patterns.some((pattern) => pattern.includes("|"))) return exactly(text);
  const expression = new RegExp(patterns.join(""), "g");
  return (searched, from) => {
    expression.lastIndex = from;
    return expression.test(searched) ? expression.lastIndex - text.length : -1;
  };
}

/**
 * The `compare` call: the keys that differ between two revisions. It merges the two key lists, so
 * the result does not depend on how many changes lie between them.
 */
import { type KeyString, keyStringOf } from "../../../base/bytes/bytes.ts";
import { endOfPrefix } from "../../../base/bytes/range-end.ts";
import type { KnownChange, StoreBrowser } from "../../../mvcc/index.ts";
import type { CompareResponse, DifferenceKind } from "../../ui/contract.ts";
import { notBefore } from "./browse.ts";
import { withReadView } from "./call-budget.ts";
import { type ConsoleHandler, Reader } from "./console-core.ts";
import { encoded, Fields, nextPage, wrongRequest } from "./request.ts";

/** The keys read from each revision per step. */
const KEYS = 256;

export const compare: ConsoleHandler = async (core, request, context) => {
  const fields = new Fields(request);
  const prefix = fields.bytes("prefix") ?? ("" as KeyString);
  const [base, target] = [fields.revision("base"), fields.revision("target")];
  const limit = fields.number("limit", { least: 1, most: 1000, otherwise: 100 });
  const page = fields.next();
  fields.end();
  if (!base || !target) throw wrongRequest('"base" and "target" must be revisions');
  const to = endOfPrefix(prefix);
  const reader = await Reader.of(core, context);
  reader.require(prefix, to);
  return withReadView(core, context, base, (before, baseBudget) =>
    withReadView(core, context, target, async (after, budget): Promise<CompareResponse> => {
      const differences: CompareResponse["differences"][number][] = [];
      let next: KeyString | undefined;
      let last: KeyString | undefined;
      for await (const [key, old, current] of merged(before, after, notBefore(prefix, page?.key), to)) {
        if (differences.length === limit || (last !== undefined && (budget.isExhausted() || baseBudget.isExhausted()))) {
          next = key;
          break;
        }
        last = key;
        const kind = await kindOf(after, old, current);
        if (kind !== undefined) differences.push({ key: encoded(key), kind });
      }
      reader.confirm();
      return { revision: String(after.revision), differences, ...(next === undefined ? {} : { next: nextPage(after.revision, next) }) };
    }),
  );
};

type Versions = readonly [KeyString, old: KnownChange | undefined, current: KnownChange | undefined];

/**
 * Yields the keys of [from, to) whose version differs, in order. It also yields the last key of each
 * step, so that the caller can stop within a long run of unchanged keys.
 */
async function* merged(before: StoreBrowser, after: StoreBrowser, from: KeyString, to: KeyString): AsyncGenerator<Versions> {
  for (let begin = from; ;) {
    const [olds, currents] = [await before.keys(begin, to, KEYS), await after.keys(begin, to, KEYS)];
    let [i, j] = [0, 0];
    let versions: Versions | undefined;
    // Past the end of a full list, the other revision's keys are not known yet.
    while (i < KEYS && j < KEYS) {
      const [old, current] = [olds[i], currents[j]];
      const key = old === undefined || (current !== undefined && current.key < old.key) ? current?.key : old.key;
      if (key === undefined) return;
      versions = [key, old?.key === key ? olds[i++] : undefined, current?.key === key ? currents[j++] : undefined];
      if (versions[1]?.main !== versions[2]?.main || i === KEYS || j === KEYS) yield versions;
    }
    begin = `${versions?.[0]}\0` as KeyString;
  }
}

/** Undefined if both versions have the same value. */
async function kindOf(
  browser: StoreBrowser,
  old: KnownChange | undefined,
  current: KnownChange | undefined,
): Promise<DifferenceKind | undefined> {
  if (old === undefined) return "added";
  if (current === undefined) return "removed";
  if (old.main === current.main) return undefined;
  const values: (string | undefined)[] = [];
  await browser.pairs([old, current], (pair) => values.push(pair && keyStringOf(pair.valueBytes)));
  return values[0] === values[1] ? undefined : "changed";
}

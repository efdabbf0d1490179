/**
 * Compares all records with the declared indexes.
 *
 * A quick pass reads the records and their `owned` keys at one revision, and only counts the
 * entries. If it finds a difference, or a compaction overtakes it, an exact pass also reads each
 * entry, with a revision for each page.
 */
import { isRpcError } from "../../api/index.ts";
import { valueAt } from "../../layouts/stored-index.ts";
import { IndexMismatchError } from "../concurrency/errors.ts";
import type { WaitOptions } from "../concurrency/session.ts";
import { readMany } from "../kv/many-keys.ts";
import { op } from "../kv/txn.ts";
import { type Index, partsIn } from "./layout.ts";
import { misfitOf } from "./prepared.ts";
import { despiteCompaction, type ReadOptions, type Stored } from "./stored.ts";

const PAGE_SIZE = 500;
const REPORTED_MAX = 100;
const PLAIN_WRITE = "a plain put or delete has bypassed it; call rebuild()";

interface Difference {
  readonly index: Index;
  readonly id: string;
  readonly problem: string;
}

interface Compared {
  readonly differences: Difference[];
  /** The number of entries that the records own. */
  readonly count: number;
  readonly last: string | undefined;
}

/** False if an index has become incomplete. @throws IndexMismatchError */
export async function verify<T>(stored: Stored<T>, options: WaitOptions): Promise<boolean> {
  const { indexes, name } = stored.layout;
  if (indexes.length === 0) return true;
  if (await passesQuickly(stored, options).catch((error) => (isRpcError(error, "compacted") ? false : Promise.reject(error)))) return true;
  const differences: Difference[] = [];
  for (let next: string | undefined = ""; next !== undefined && differences.length < REPORTED_MAX * indexes.length;) {
    const after: string = next;
    const page = await despiteCompaction(async () => {
      const revision = (await entryCounts(stored, options, false))?.revision;
      return revision === undefined ? undefined : comparePage(stored, after, { ...options, revision }, true);
    });
    if (page === undefined) return false;
    differences.push(...page.differences);
    next = page.last;
  }
  const [first] = differences;
  if (first === undefined) return true;
  const same = differences.filter(({ index, problem }) => index === first.index && problem === first.problem);
  const ids = same.slice(0, REPORTED_MAX).map(({ id }) => partsIn(id));
  throw new IndexMismatchError({ collection: name, index: first.index.name, ids, problem: first.problem });
}

async function passesQuickly<T>(stored: Stored<T>, options: WaitOptions): Promise<boolean> {
  const state = await entryCounts(stored, options, true);
  if (state === undefined) return false;
  for (let after: string | undefined = ""; after !== undefined;) {
    const page: Compared = await comparePage(stored, after, { ...options, revision: state.revision }, false);
    if (page.differences.length > 0) return false;
    state.count -= page.count;
    after = page.last;
  }
  return state.count === 0;
}

/**
 * The current revision, and with `counts` the number of all entries. Undefined if an index is
 * incomplete.
 */
async function entryCounts<T>({ client, layout }: Stored<T>, options: WaitOptions, counts: boolean) {
  const { indexes } = layout;
  const { results, revision } = await client
    .txn()
    .do(...indexes.flatMap(({ registration, pending }) => [op.get(registration), op.get(pending)]))
    .commit(options);
  if (results.some((kv, at) => (kv === undefined) === (at % 2 === 0))) return undefined;
  let count = 0;
  for (const { entries } of counts ? indexes : []) count += await client.count(entries, { ...options, prefix: true, revision });
  return { revision, count };
}

/** Compares the records whose IDs follow `after`. */
async function comparePage<T>(stored: Stored<T>, after: string, options: ReadOptions, isExact: boolean): Promise<Compared> {
  const { client, layout } = stored;
  const { kvs: records, last } = await stored.folder(layout.records, { after, limit: PAGE_SIZE }, options);
  const lists = (await stored.folder(layout.owned, { after, last }, options)).kvs;
  const ids = [...new Set([...records.keys(), ...lists.keys()])].sort();
  let owned = ids.map((id) => layout.ownedKeys(lists.get(id)?.value));
  if (isExact) {
    const exists = (await readMany(client.coding, client.caller, owned.flat(), options, (kv) => kv !== undefined)).values();
    owned = owned.map((keys) => keys.filter(() => exists.next().value));
  }
  const differences: Difference[] = [];
  let count = 0;
  for (const [at, id] of ids.entries()) {
    const value = records.get(id)?.value;
    const read = value && readBoth(stored, value);
    const parsed = read?.parsed;
    for (const index of layout.indexes) {
      const keys = owned[at] ?? [];
      const entries = keys.filter((key) => key.startsWith(index.entries));
      count += entries.length;
      let problem = value !== undefined && parsed === undefined ? "the codec cannot parse them; put or delete them" : undefined;
      try {
        const expected = index.keysOf(parsed).map((key) => index.entries + key + id);
        const isSame = expected.length === entries.length && expected.every((entry) => entries.includes(entry));
        problem ??= isSame || keys.includes(index.pending + id) ? read && schemaMismatch(stored, index, read) : PLAIN_WRITE;
      } catch (error) {
        problem = (error as Error).message;
      }
      if (problem !== undefined) differences.push({ index, id, problem });
    }
  }
  return { differences, count, last };
}

interface Read<T> {
  readonly value: Uint8Array;
  /** As an index sees it. */
  readonly parsed: unknown;
  /** As the program sees it. Undefined if the schema rejects it. */
  readonly record: T | undefined;
}

export function readBoth<T>(stored: Stored<T>, value: Uint8Array): Read<T> {
  const parsed = stored.parse(value);
  const record = stored.decodable(value, parsed);
  // Its check may have added defaults in place.
  return { value, record, parsed: record === parsed ? stored.parse(value) : parsed };
}

/** Why the index lacks the record at the keys that the program reads in it. */
export function schemaMismatch<T>(stored: Stored<T>, index: Index, read: Read<T>): string | undefined {
  return misfitOf(index, read.record, read.parsed) ?? conversionIn(stored, index, read);
}

/**
 * A lookup by the value that a program reads misses a stored one that the schema converts. A fallback
 * is no conversion, because the stored value may be a newer release's, and is then the right key.
 */
function conversionIn<T>(stored: Stored<T>, index: Index, { value, record, parsed }: Read<T>): string | undefined {
  for (const { names, isTime } of [...index.parts, ...index.conditions]) {
    const [seen, kept] = [valueAt(record, names), valueAt(parsed, names)];
    if (isTime || seen === kept || seen === undefined) continue;
    const keys = [kept].flat();
    const converted = [seen].flat().filter((key) => typeof key !== "object" && !keys.includes(key));
    if (converted.length === 0) continue;
    // Only a fallback returns the same for a value that no schema accepts.
    const probe = stored.parse(value);
    Object(valueAt(probe, names.slice(0, -1)))[names.at(-1) as string] = Array.isArray(kept) ? kept.map(() => ({})) : {};
    const fallbacks = [valueAt(stored.decodable(value, probe), names)].flat();
    if (!converted.every((key) => fallbacks.includes(key)))
      return `the schema converts the stored field ${names.join(".")}; store its result with updateAll, through a schema that leaves the field as it is`;
  }
  return undefined;
}

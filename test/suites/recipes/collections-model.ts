/** The model of `collections.ts`: the records at each revision of the store's history. */
import { isDeepStrictEqual } from "node:util";
import type { IndexDefinitions, RecordSelection } from "../../../src/client/concurrency/index.ts";
import type { WatchEvent } from "../../../src/client/index.ts";
import { check } from "./checks.ts";

export interface Item {
  readonly id: number;
  readonly name: string | null;
  readonly team: number;
  readonly rank: number;
  /** The schema generates it for a put, and an update keeps it. That of `create` begins with "c". */
  readonly token: string;
  /** Only the newer schema has it. */
  readonly note?: string | undefined;
  /** Whether the program that has set the name declares a unique index. */
  readonly isChecked: boolean;
  /** A revision from before that call. */
  readonly since: number;
}

/** A page, range or live list that is compared once the history has its revision. */
export interface Seen {
  readonly collection: string;
  readonly revision: number;
  readonly records: readonly Item[];
  /** After plain puts, an index may lack records. */
  readonly mayLack: boolean;
  expected(items: readonly Item[]): Item[];
}

type Part = number | string;

/** A count has no revision, so it must be right at one of those of its call. */
export interface Counted extends Pick<Seen, "collection" | "expected"> {
  readonly revisions: readonly [first: number, last: number];
  readonly count: number;
}

/** One for each entry in the selection, in order: the record at its first entry, and undefined at its others. */
export function entriesIn(
  items: readonly Item[],
  indexes: IndexDefinitions<Item>,
  { index, parts = [], from }: RecordSelection,
): (Item | undefined)[] {
  const definition = index === undefined ? undefined : indexes[index];
  const isInside = (key: readonly Part[]): boolean =>
    key.length > 0 && parts.every((part, at) => key[at] === part) && (from === undefined || (key[parts.length] as Part) >= (from as Part));
  const placed = items.flatMap((item) =>
    [...new Set(definition === undefined ? [item.id] : (definition.keys?.(item) ?? [definition.key?.(item)]))]
      .map((key) => [key ?? []].flat() as Part[])
      .filter(isInside)
      .map((key) => ({ item, key: [...key, item.id] })),
  );
  const order = (a: readonly Part[], b: readonly Part[]): number => {
    const at = a.findIndex((part, n) => part !== b[n]);
    return (a[at] as Part) < (b[at] as Part) ? -1 : 1;
  };
  const seen = new Set<Item>();
  return placed.sort((a, b) => order(a.key, b.key)).map(({ item }) => (seen.has(item) ? undefined : seen.add(item) && item));
}

export function select(items: readonly Item[], indexes: IndexDefinitions<Item>, selection: RecordSelection): Item[] {
  return entriesIn(items, indexes, selection).filter((item) => item !== undefined);
}

interface Version {
  readonly item: Item;
  /** The revision at which it got its name. */
  readonly namedAt: number;
}

const collectionOf = (key: string): string => key.slice(0, key.indexOf("/"));

/** Returns the number of pages that it has compared. */
export function checkHistory(history: readonly (readonly WatchEvent[])[], seen: readonly Seen[], counts: readonly Counted[]): number {
  const stored = new Map<string, Version>();
  const versionsIn = (collection: string): Version[] => [...stored].flatMap(([key, one]) => (collectionOf(key) === collection ? one : []));
  const itemsIn = (collection: string): Item[] => versionsIn(collection).map(({ item }) => item);
  /** By collection, the revision at which a version of its unique index was first complete. */
  const completedAt = new Map<string, number>();
  const leaseOwners = new Map<bigint, string>();
  const pagesAt = Map.groupBy(seen, ({ revision }) => revision);
  const unmatched = new Set(counts);
  let compared = 0;
  for (const events of history) {
    const named: [collection: string, Version][] = [];
    for (const event of events) {
      const { key, revision } = event;
      const collection = collectionOf(key);
      check(collection !== "unused", `a read has written ${key}`);
      if (event.type !== "put") {
        stored.delete(key);
        if (/\.unique(\.multi)?\/pending\/$/.test(key) && !completedAt.has(collection)) completedAt.set(collection, revision);
      } else if (key.includes("/records/")) {
        const { value, lease } = event.kv;
        if (lease) check(leaseOwners.getOrInsert(lease, collection) === collection, `${key} shares a lease with another collection`);
        const [item, before] = [JSON.parse(value) as Item, stored.get(key)];
        checkForm(item, before?.item);
        const version = { item, namedAt: before?.item.name === item.name ? before.namedAt : revision };
        stored.set(key, version);
        if (version.namedAt === revision) named.push([collection, version]);
      }
    }
    for (const [collection, version] of named)
      if (collection === "strict" || version.item.since >= (completedAt.get(collection) ?? Number.POSITIVE_INFINITY))
        checkUnique(version, versionsIn(collection));
    const now = events[0]?.revision ?? 0;
    for (const page of pagesAt.get(now) ?? []) {
      checkPage(page, itemsIn(page.collection));
      compared += 1;
    }
    for (const one of unmatched)
      if (now >= one.revisions[0] && now <= one.revisions[1] && one.expected(itemsIn(one.collection)).length === one.count)
        unmatched.delete(one);
  }
  // The history has no events for the first revision.
  for (const one of unmatched) check(one.revisions[0] === 1, `a count is wrong: ${JSON.stringify(one)}`);
  return compared;
}

function checkForm(item: Item, before: Item | undefined): void {
  const isValidated = typeof item.token === "string" && !("role" in item) && item.name === (item.name?.toLowerCase() ?? null);
  check(isValidated, `${JSON.stringify(item)} is not stored as it was validated`);
  check(!item.token.startsWith("c") || (before ?? item).token === item.token, `create has replaced ${JSON.stringify(before)}`);
  check(before?.token !== item.token || before.note === item.note, `an update has lost the note of ${JSON.stringify(before)}`);
}

/**
 * A duplicate is not the writer's own only if a program without the index has written it during the
 * call.
 */
function checkUnique({ item }: Version, all: readonly Version[]): void {
  if (!item.isChecked || item.name === null) return;
  const holder = all.find((one) => one.item !== item && one.item.name === item.name && (one.item.isChecked || one.namedAt <= item.since));
  check(holder === undefined, `a program with the unique index has stored a duplicate: ${JSON.stringify([holder, item])}`);
}

function checkPage({ collection, revision, records, mayLack, expected }: Seen, items: readonly Item[]): void {
  const [found, wanted] = [records, expected(items)].map((some) => some.map(({ note: _, ...known }) => known)) as [object[], object[]];
  const isRight = mayLack ? found.every((one) => wanted.some((other) => isDeepStrictEqual(one, other))) : isDeepStrictEqual(found, wanted);
  if (!isRight)
    check(false, `in ${collection} at revision ${revision}, a page has ${JSON.stringify(found)} instead of ${JSON.stringify(wanted)}`);
}

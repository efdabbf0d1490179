/** The model of `collections.ts`: the records at each revision of the store's history. */
import { isDeepStrictEqual } from "node:util";
import type { IndexDefinitions, RecordPageOptions } from "../../../src/client/concurrency/index.ts";
import { keyPath, type WatchEvent } from "../../../src/client/index.ts";
import { check } from "./checks.ts";

export interface Item {
  readonly id: number;
  readonly name: string | null;
  readonly team: number;
  readonly rank: number;
  /** The older schema rejects "held", and the newer one "void". */
  readonly status: "paid" | "held" | "void";
  /** The name, and a second key that follows from it. */
  readonly aliases: readonly string[];
  readonly labels: readonly number[];
  /** Whether the last write was by a replica of 0.10.0. */
  readonly isOld: boolean;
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
  /** The IDs that it has reported as undecodable, and the status that its schema rejects. */
  readonly undecodable: readonly unknown[];
  readonly rejected: Item["status"];
  /** It has failed, and reported only its first undecodable record. */
  readonly hasFailed?: boolean;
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

interface Definition {
  readonly parts: readonly (keyof Item)[];
  readonly where: Readonly<Partial<Record<keyof Item, unknown>>>;
}

/** The model's own reading of a definition. */
function keysOf(item: Item, { parts, where }: Definition): Part[][] {
  const matches = Object.entries(where).every(([field, constants]) => [constants].flat().includes(item[field as keyof Item]));
  if (!matches || parts.some((field) => item[field] === null)) return [];
  const [first, ...rest] = parts.map((field) => item[field]);
  return [...new Set([first].flat())].map((part) => [part, ...rest] as Part[]);
}

/** One for each entry in the selection, in order: the record at its first entry, and undefined at its others. */
export function entriesIn(
  items: readonly Item[],
  indexes: IndexDefinitions<Item>,
  { index, parts = [], from, descending }: RecordPageOptions,
): (Item | undefined)[] {
  const { key = "id", keys = key, where = {} } = indexes[index ?? ""] ?? {};
  const isInside = (key: readonly Part[]): boolean =>
    parts.every((part, at) => key[at] === part) && (from === undefined || (key[parts.length] as Part) >= (from as Part));
  const placed = items.flatMap((item) =>
    keysOf(item, { parts: [keys].flat() as (keyof Item)[], where })
      .filter(isInside)
      .map((key) => ({ item, key: [...key, item.id] })),
  );
  const order = (a: readonly Part[], b: readonly Part[]): number => {
    const at = a.findIndex((part, n) => part !== b[n]);
    return (a[at] as Part) < (b[at] as Part) !== (descending === true) ? -1 : 1;
  };
  const seen = new Set<Item>();
  return placed.sort((a, b) => order(a.key, b.key)).map(({ item }) => (seen.has(item) ? undefined : seen.add(item) && item));
}

export function select(items: readonly Item[], indexes: IndexDefinitions<Item>, selection: RecordPageOptions): Item[] {
  return entriesIn(items, indexes, selection).filter((item) => item !== undefined);
}

interface Version {
  readonly item: Item;
  /** The revision at which it got its name. */
  readonly namedAt: number;
  /** That write had to reject a duplicate: its program declared a unique index, or could read one. */
  readonly isBound: boolean;
}

const collectionOf = (key: string): string => key.slice(0, key.indexOf("/"));

/** Returns the number of pages that it has compared. */
export function checkHistory(history: readonly (readonly WatchEvent[])[], seen: readonly Seen[], counts: readonly Counted[]): number {
  const stored = new Map<string, Version>();
  const versionsIn = (collection: string): Version[] => [...stored].flatMap(([key, one]) => (collectionOf(key) === collection ? one : []));
  const itemsIn = (collection: string): Item[] => versionsIn(collection).map(({ item }) => item);
  /** By collection, the revision at which a version of its unique index was first complete. */
  const completedAt = new Map<string, number>();
  /** By the prefix of their keys. */
  const definitions = new Map<string, Definition & { readonly unique: boolean }>();
  const registered = new Set<string>();
  /** By the folder of an index. A rebuild has deleted the entries after its cursor. */
  const cursors = new Map<string, string>();
  /** By the key of the record. */
  const indexKeys = new Map<string, Set<string>>();
  const leaseOwners = new Map<bigint, string>();
  const pagesAt = Map.groupBy(seen, ({ revision }) => revision);
  const unmatched = new Set(counts);
  let compared = 0;
  for (const events of history) {
    const named: [collection: string, Version][] = [];
    const written: [key: string, Item][] = [];
    for (const event of events) {
      const { key, revision } = event;
      const collection = collectionOf(key);
      check(collection !== "unused", `a read has written ${key}`);
      const id = /\/index\/.*(?:!|\/pending\/)(#.*)/.exec(key)?.[1];
      if (id !== undefined) indexKeys.getOrInsert(`${collection}/records/${id}`, new Set())[event.type === "put" ? "add" : "delete"](key);
      if (key.includes("/indexes/")) registered[event.type === "put" ? "add" : "delete"](`${key.replace("/indexes/", "/index/")}/`);
      if (key.endsWith("/pending/") && event.type === "put") cursors.set(key.slice(0, -"pending/".length), event.kv.value);
      else if (key.endsWith("/pending/")) cursors.delete(key.slice(0, -"pending/".length));
      const folder = /(.*\/)definition$/.exec(key)?.[1];
      if (folder !== undefined && event.type === "put") definitions.set(folder, JSON.parse(event.kv.value));
      else if (folder !== undefined) definitions.delete(folder);
      if (event.type !== "put") {
        stored.delete(key);
        if (/\.unique(\.multi)?\/pending\/$/.test(key) && !completedAt.has(collection)) completedAt.set(collection, revision);
      } else if (key.includes("/records/")) {
        const { value, lease } = event.kv;
        if (lease) check(leaseOwners.getOrInsert(lease, collection) === collection, `${key} shares a lease with another collection`);
        const [item, before] = [JSON.parse(value) as Item, stored.get(key)];
        checkForm(item, before?.item);
        const hasUnique = [...definitions].some(([one, { unique }]) => unique && collectionOf(one) === collection);
        const isBound = item.isChecked || (hasUnique && !item.isOld);
        const version = before?.item.name === item.name ? { ...before, item } : { item, namedAt: revision, isBound };
        // A write of the same value may be a touch for fairness, which has no other keys.
        if (collection !== "plain" && !isDeepStrictEqual(item, before?.item)) written.push([key, item]);
        stored.set(key, version);
        if (version.namedAt === revision) named.push([collection, version]);
      }
    }
    for (const [key, item] of written)
      for (const folder of registered)
        if (collectionOf(folder) === collectionOf(key) && keyPath(item.id) <= (cursors.get(folder) ?? "~"))
          checkEntries(item, folder, definitions.get(folder), indexKeys.get(key) ?? []);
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

/** Each release leaves a mark in the indexes of the other. Those of 0.10.0 have no definition. */
function checkEntries(item: Item, folder: string, definition: Definition | undefined, stored: Iterable<string>): void {
  if (item.isOld && definition === undefined) return;
  const id = keyPath(item.id);
  const expected =
    item.isOld || definition === undefined
      ? [`pending/${id}`]
      : keysOf(item, definition).map((key) => `entries/${keyPath.prefix(...key)}!${id}`);
  const found = [...stored].flatMap((key) => (key.startsWith(folder) ? key.slice(folder.length) : []));
  check(found.sort().join() === expected.sort().join(), `the index has the keys ${found} in ${folder} for ${JSON.stringify(item)}`);
}

/** A duplicate is not the writer's own only if a write that was not bound has stored it during the call. */
function checkUnique({ item, isBound }: Version, all: readonly Version[]): void {
  if (!isBound || item.name === null) return;
  const holder = all.find((one) => one.item !== item && one.item.name === item.name && (one.isBound || one.namedAt <= item.since));
  check(holder === undefined, `a program with the unique index has stored a duplicate: ${JSON.stringify([holder, item])}`);
}

function checkPage(
  { collection, revision, records, undecodable, rejected, hasFailed, mayLack, expected }: Seen,
  items: readonly Item[],
): void {
  const selected = expected(items);
  const [decoded, failing] = [selected.filter(({ status }) => status !== rejected), selected.filter(({ status }) => status === rejected)];
  const known = (some: readonly Item[]): unknown[] => some.map(({ note: _, ...fields }) => fields);
  const found = [...known(records), ...undecodable];
  const wanted = [...(hasFailed ? [] : known(decoded)), ...failing.slice(0, hasFailed && !mayLack ? 1 : undefined).map(({ id }) => id)];
  const isRight = mayLack ? found.every((one) => wanted.some((other) => isDeepStrictEqual(one, other))) : isDeepStrictEqual(found, wanted);
  if (!isRight)
    check(false, `in ${collection} at revision ${revision}, a page has ${JSON.stringify(found)} instead of ${JSON.stringify(wanted)}`);
}

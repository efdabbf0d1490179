/**
 * Keeps a collection's indexes right when the console or `restore-prefix` writes its keys. They act
 * as a program that declares no index: client/concurrency/collection/layout.ts describes the keys.
 * Keys and values have one character per byte, and keys may begin with a client's namespace.
 *
 * Invariants:
 * 1. The transaction that writes a record also deletes the keys that it owned, and marks it as
 *    pending in each registered index. It fails if the registrations or the owned keys have changed.
 * 2. The keys of an index are never edited or restored. They follow from the records, and an older
 *    version of one may contradict them. A program fills an index again if it is not registered.
 */

const INDEX = String.raw`[\w-]+\.[1-9]\d*(?:\.unique)?(?:\.multi)?`;
const INDEX_ID = new RegExp(`^${INDEX}$`);
const IN_INDEX = new RegExp(`^${INDEX}/(?:entries|pending|skipped|duplicates)/`);
const GUARD = /^unique\/[\w-]+\/guard$/;
const INDEX_FOLDERS = ["index/", "indexes/", "owned/"];
const RECORDS = "records/";
/** A transaction has room for fewer, and a folder named `indexes/` may hold other data. */
const INDEXES_MAX = 128;

/** One key, or all keys that begin with it. */
export interface Keys {
  readonly key: string;
  readonly isPrefix?: boolean;
}

/** Without a value, it deletes the keys. A lease is a decimal ID, and "0" is none. */
export interface KeyWrite extends Keys {
  readonly value?: string;
  readonly lease?: string;
  /** Instead of `lease`. */
  readonly keepsLease?: boolean;
}

interface StoredKey {
  readonly key: string;
  readonly value: string;
  readonly lease: string;
}

/** A linearizable read. It returns undefined if the user may not read the keys. */
export type ReadKeys = (keys: Keys & { readonly limit: number }) => Promise<{ revision: bigint; kvs: readonly StoredKey[] } | undefined>;

/** What a write's own transaction must also contain. */
export interface Upkeep {
  /** Comparisons of the modification revision of each of these keys. */
  readonly guards: (Keys & { readonly result: "LESS" | "GREATER"; readonly revision: bigint })[];
  readonly writes: KeyWrite[];
}

/** Yields each way to split the key into a collection's prefix and the rest. An ID may contain slashes. */
function* splitsOf(key: string): Generator<[root: string, rest: string]> {
  for (let end = key.indexOf("/") + 1; end > 0; end = key.indexOf("/", end) + 1) yield [key.slice(0, end), key.slice(end)];
}

/** The keys in a value of `owned/`, relative to `index/`. */
function ownedIn(value: string | undefined): string[] {
  try {
    const keys: unknown = JSON.parse(value ?? "{}").keys;
    return Array.isArray(keys) && keys.every((key) => typeof key === "string" && IN_INDEX.test(key)) ? keys : [];
  } catch {
    return []; // Another program wrote the value.
  }
}

/** Judges by the form alone, because the rest of the collection may be deleted. */
export function isIndexKey(key: string, value: string): boolean {
  for (const [, rest] of splitsOf(key)) {
    const folder = INDEX_FOLDERS.find((one) => rest.startsWith(one));
    const name = rest.slice(folder?.length);
    if (folder === "index/" && IN_INDEX.test(name) && (value === "" || name.endsWith("/pending/"))) return true;
    if (folder === "indexes/" && INDEX_ID.test(name) && value === "") return true;
    if (GUARD.test(rest) && /^\d*$/.test(value)) return true;
    if (folder === "owned/" && ownedIn(value).length > 0) return true;
  }
  return false;
}

/** Returns "index-key" if the write must be rejected. If a guard fails, call it again. */
export async function upkeepOf(write: KeyWrite, read: ReadKeys): Promise<Upkeep | "index-key"> {
  if (write.value !== undefined && isIndexKey(write.key, write.value)) return "index-key";
  const upkeep: Upkeep = { guards: [], writes: [] };
  const readGuarded = async (keys: Keys): Promise<readonly StoredKey[]> => {
    const found = await read({ ...keys, limit: INDEXES_MAX });
    if (found !== undefined) upkeep.guards.push({ ...keys, result: "LESS", revision: found.revision + 1n });
    return found?.kvs ?? [];
  };
  for (const [root, rest] of splitsOf(write.key)) {
    // A prefix that covers the whole collection leaves nothing to keep right.
    const reaches = (folder: string): boolean =>
      rest.startsWith(folder) || (write.isPrefix === true && rest !== "" && folder.startsWith(rest));
    // A single key of `unique/` may be restored, because it keeps a unique index enforced.
    if (![RECORDS, ...INDEX_FOLDERS, ...(write.isPrefix ? ["unique/"] : [])].some(reaches)) continue;
    const registrations = `${root}indexes/`;
    const indexes = (await readGuarded({ key: registrations, isPrefix: true }))
      .filter(({ key, value }) => value === "" && INDEX_ID.test(key.slice(registrations.length)))
      .map(({ key }) => key.slice(registrations.length));
    if (indexes.length === 0) continue;
    if (!reaches(RECORDS)) return "index-key";
    // The guard of the range cannot see that a registration has been deleted.
    for (const index of indexes) upkeep.guards.push({ key: registrations + index, result: "GREATER", revision: 0n });
    const id = rest.slice(RECORDS.length);
    if (write.isPrefix === true) upkeep.writes.push(...refill(root, id, indexes));
    else if (id !== "") {
      const [owned] = await readGuarded({ key: `${root}owned/${id}` });
      const { lease = "0" } = (write.keepsLease ? (await readGuarded({ key: write.key }))[0] : write) ?? {};
      upkeep.writes.push(...markPending(root, id, lease, write.value === undefined ? [] : indexes, ownedIn(owned?.value)));
    }
  }
  return upkeep;
}

function markPending(root: string, id: string, lease: string, indexes: readonly string[], owned: readonly string[]): KeyWrite[] {
  const keys = indexes.map((index) => `${index}/pending/${id}`);
  return [
    ...owned.filter((key) => !keys.includes(key)).map((key) => ({ key: `${root}index/${key}` })),
    ...keys.map((key) => ({ key: `${root}index/${key}`, value: "", lease })),
    { key: `${root}owned/${id}`, ...(keys.length > 0 && { value: JSON.stringify({ keys }), lease }) },
  ];
}

/** The entries of many records do not fit one transaction, so each index restarts its backfill. */
function refill(root: string, idPrefix: string, indexes: readonly string[]): KeyWrite[] {
  const restarts = indexes.flatMap((index) => [
    ...["entries", "skipped", "duplicates"].map((folder) => ({ key: `${root}index/${index}/${folder}/`, isPrefix: true })),
    { key: `${root}index/${index}/pending/`, value: "" },
    // Without this, a unique index that 0.9.0 has completed would seem to be in its first backfill.
    { key: `${root}indexes/${index}`, value: "" },
  ]);
  return [{ key: `${root}owned/${idPrefix}`, isPrefix: true }, ...restarts];
}

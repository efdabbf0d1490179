/**
 * Plans a write to a collection's keys for the console and `restore-prefix`, which have no schema.
 * client/collections/layout.ts describes the keys. Keys and values have one character
 * per byte, and keys may begin with a client's namespace.
 *
 * Invariants:
 * 1. The transaction that writes a record also gives it exactly its entries in each registered
 *    index, and takes no unique key of another record. Otherwise the write is rejected. It fails if
 *    a key that the plan depends on has changed.
 * 2. The keys of an index are never edited or restored. They follow from the records, and an older
 *    version of one may contradict them. A program fills an index again if it is not registered.
 */
import { ENTRIES_MAX, IndexKeys, StoredIndex, tooManyKeys } from "./stored-index.ts";

const INDEX = String.raw`[\w-]+\.[1-9]\d*(?:\.unique)?(?:\.multi)?`;
const INDEX_ID = new RegExp(`^${INDEX}$`);
const IN_INDEX = new RegExp(`^${INDEX}/(?:entries|pending|skipped|duplicates)/`);
const DEFINITION = new RegExp(`^${INDEX}/definition$`);
const GUARD = /^unique\/[\w-]+\/guard$/;
const INDEX_FOLDERS = ["index/", "indexes/", "owned/"];
const RECORDS = "records/";
/** A transaction has room for fewer, and a folder named `indexes/` may hold other data. */
export const INDEXES_MAX = 128;
/** The check of a unique key reads so many records that have no entry yet. */
const UNLISTED_MAX = 1000;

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
export interface Plan {
  /** Comparisons of the modification revision of each of these keys. */
  readonly guards: (Keys & { readonly result: "LESS" | "GREATER"; readonly revision: bigint })[];
  readonly writes: KeyWrite[];
}

/** Why a write cannot keep the indexes exact. */
export class Rejection extends Error {
  readonly reason: "index-key" | "duplicate" | "not-ready" | "unknown-format" | "invalid-value" | "permission";

  constructor(reason: Rejection["reason"], message: string) {
    super(message);
    this.reason = reason;
  }
}

/** Parses MessagePack as `holdfast/msgpack` writes it. */
export type Unpack = (stored: Uint8Array) => unknown;

const bytesOf = (value: string): Uint8Array => Uint8Array.from(value, (one) => one.charCodeAt(0));
const textOf = (value: string): string => new TextDecoder().decode(bytesOf(value));
const storedOf = (text: string): string => Array.from(new TextEncoder().encode(text), (byte) => String.fromCharCode(byte)).join("");

/** Each way to split the key into a collection's prefix and the rest. An ID may have slashes. */
function* splitsOf(key: string): Generator<[root: string, rest: string]> {
  for (let end = key.indexOf("/") + 1; end > 0; end = key.indexOf("/", end) + 1) yield [key.slice(0, end), key.slice(end)];
}

/** The prefixes of the collections that the key would be a record of. */
export function rootsOf(key: string): string[] {
  return [...splitsOf(key)].filter(([, rest]) => rest.startsWith(RECORDS)).map(([root]) => root);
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
    if (folder === "index/" && DEFINITION.test(name) && value.startsWith('{"format":')) return true;
    if (folder === "indexes/" && INDEX_ID.test(name) && value === "") return true;
    if (GUARD.test(rest) && /^\d*$/.test(value)) return true;
    if (folder === "owned/" && ownedIn(value).length > 0) return true;
  }
  return false;
}

/** Whether a key may be a record, for a user who may not read the registrations. */
type MayBeRecord = (key: string) => Promise<boolean>;

/** If a guard fails, call it again. Without `unpack`, it rejects indexed MessagePack records. */
export async function planOf(write: KeyWrite, read: ReadKeys, unpack?: Unpack, mayBeRecord?: MayBeRecord): Promise<Plan | Rejection> {
  const planner = new Planner(read, unpack, mayBeRecord);
  try {
    if (write.value !== undefined && isIndexKey(write.key, write.value)) throw indexKeyRejection();
    for (const [root, rest] of splitsOf(write.key)) await planner.add(write, root, rest);
    return planner.plan;
  } catch (error) {
    if (error instanceof Rejection) return error;
    throw error;
  }
}

function indexKeyRejection(): Rejection {
  return new Rejection("index-key", "the key belongs to an index of a collection, and follows from its records; change those instead");
}

class Planner {
  readonly plan: Plan = { guards: [], writes: [] };
  readonly #read: ReadKeys;
  readonly #unpack: Unpack | undefined;
  readonly #mayBeRecord: MayBeRecord;

  constructor(read: ReadKeys, unpack: Unpack | undefined, mayBeRecord: MayBeRecord = async () => true) {
    this.#mayBeRecord = mayBeRecord;
    this.#read = read;
    this.#unpack = unpack;
  }

  /** Plans the write for the collection at `root`, if there is one. */
  async add(write: KeyWrite, root: string, rest: string): Promise<void> {
    // A prefix that covers the whole collection leaves nothing to keep exact.
    const reaches = (folder: string): boolean =>
      rest.startsWith(folder) || (write.isPrefix === true && rest !== "" && folder.startsWith(rest));
    // A single key of `unique/` may be restored, because it keeps a unique index enforced.
    if (![RECORDS, ...INDEX_FOLDERS, ...(write.isPrefix ? ["unique/"] : [])].some(reaches)) return;
    const registrations = { key: `${root}indexes/`, isPrefix: true };
    const found = await this.#read({ ...registrations, limit: INDEXES_MAX });
    if (found === undefined) {
      if (!reaches(RECORDS) || !(await this.#mayBeRecord(rest.startsWith(RECORDS) ? write.key : root + RECORDS))) return;
      throw new Rejection(
        "permission",
        `the write may change a collection's indexes; it needs permission to read and write ${textOf(root)}`,
      );
    }
    this.plan.guards.push({ ...registrations, result: "LESS", revision: found.revision + 1n });
    const indexes = found.kvs
      .map(({ key, value }) => (value === "" ? key.slice(registrations.key.length) : ""))
      .filter((id) => INDEX_ID.test(id))
      .map((id) => new IndexKeys(root, id));
    if (indexes.length === 0) return;
    if (!reaches(RECORDS)) throw indexKeyRejection();
    for (const { registration } of indexes) this.#requirePresent(registration);
    const id = rest.slice(RECORDS.length);
    if (write.isPrefix === true) this.plan.writes.push(...withoutRecords(root, id, indexes));
    else if (id !== "") await this.#record(write, root, id, indexes);
  }

  async #record(write: KeyWrite, root: string, id: string, registered: readonly IndexKeys[]): Promise<void> {
    const [listed] = await this.#guarded({ key: `${root}owned/${id}` });
    const [current] = await this.#guarded({ key: write.key });
    const { lease = "0" } = (write.keepsLease ? current : write) ?? {};
    const keys: string[] = [];
    if (write.value !== undefined) {
      const indexes = await Promise.all(registered.map((index) => this.#defined(root, index)));
      const defined = indexes.filter((index) => index instanceof StoredIndex);
      for (const index of defined) {
        const sames = this.#keysOf(index, write.value);
        keys.push(...sames.map((same) => same + id));
        const held = current === undefined ? [] : this.#storedKeysOf(index, current.value);
        const claimed = sames.filter((same) => !held.includes(same));
        if (index.isUnique && claimed.length > 0) await this.#claim(root, index, id, claimed);
      }
      if (keys.length > ENTRIES_MAX) throw new Rejection("invalid-value", tooManyKeys(keys.length));
      // An index of 0.10.0 has no definition. Its programs replace the mark with the entries.
      for (const index of indexes.filter((one) => !(one instanceof StoredIndex))) {
        keys.push(index.pending + id);
        if (index.isUnique && !defined.some(({ name, isUnique }) => isUnique && name === index.name))
          throw new Rejection(
            "unknown-format",
            `the unique index ${index.name} is a function of a 0.10.0 program; write the record with that program, or declare the index by its fields`,
          );
      }
    }
    const folder = `${root}index/`;
    const owned = keys.length === 0 ? {} : { value: JSON.stringify({ keys: keys.map((key) => key.slice(folder.length)) }), lease };
    this.plan.writes.push(
      ...ownedIn(listed?.value).flatMap((key) => (keys.includes(folder + key) ? [] : [{ key: folder + key }])),
      ...keys.map((key) => ({ key, value: "", lease })),
      { key: `${root}owned/${id}`, ...owned },
    );
  }

  async #defined(root: string, keys: IndexKeys): Promise<IndexKeys | StoredIndex> {
    // The registration's guards cover it.
    const [definition] = (await this.#permitted({ key: keys.definitionKey }, 1)).kvs;
    const index = definition === undefined ? keys : StoredIndex.parse(root, keys, textOf(definition.value));
    if (index !== undefined) return index;
    throw new Rejection("unknown-format", `a later release has defined the index ${keys.name}; write the record with that release`);
  }

  /** The prefixes of the value's entries. @throws Rejection */
  #keysOf(index: StoredIndex, value: string): string[] {
    const { format } = index.definition;
    const parse = { json: parseJson, msgpack: this.#unpack, custom: undefined }[format];
    const codec = format === "custom" ? "a codec of your program" : "MessagePack";
    if (parse === undefined)
      throw new Rejection("unknown-format", `the index ${index.name} needs ${codec} to read the record; write it through your program`);
    try {
      return index.keysOf(parse(bytesOf(value))).map((key) => index.entries + storedOf(key));
    } catch (error) {
      throw new Rejection("invalid-value", `the index ${index.name} cannot hold the record: ${(error as Error).message}`);
    }
  }

  /** An index leaves out a stored record that it cannot hold. */
  #storedKeysOf(index: StoredIndex, value: string): string[] {
    try {
      return this.#keysOf(index, value);
    } catch {
      return [];
    }
  }

  /** @throws Rejection if another record has one of the keys */
  async #claim(root: string, index: StoredIndex, id: string, sames: readonly string[]): Promise<void> {
    const records = root + RECORDS;
    const marks = await this.#guarded({ key: index.pending, isPrefix: true }, UNLISTED_MAX + 1);
    const isFilling = marks[0]?.key === index.pending;
    const others = isFilling ? [...(await this.#permitted({ key: records, isPrefix: true }, UNLISTED_MAX + 1)).kvs] : [];
    if (Math.max(others.length, marks.length) > UNLISTED_MAX)
      throw new Rejection("not-ready", `the unique index ${index.name} is not complete yet; call indexed() in your program, and try again`);
    const ids = isFilling ? [] : marks.map(({ key }) => key.slice(index.pending.length));
    for (const same of sames) ids.push(...(await this.#guarded({ key: same, isPrefix: true })).map(({ key }) => key.slice(same.length)));
    for (const other of ids) others.push(...(await this.#permitted({ key: records + other }, 1)).kvs);
    const holder = others.find(
      ({ key, value }) => key !== records + id && this.#storedKeysOf(index, value).some((one) => sames.includes(one)),
    );
    if (holder !== undefined)
      throw new Rejection(
        "duplicate",
        `the record ${textOf(holder.key.slice(records.length))} has the same key in the unique index ${index.name}`,
      );
    // While the guard exists, the claims of programs conflict only through it.
    const [guard] = await this.#guarded({ key: index.guard });
    if (guard === undefined || this.plan.writes.some(({ key }) => key === guard.key)) return;
    this.#requirePresent(guard.key);
    this.plan.writes.push({ key: guard.key, value: guard.value === "0" ? "1" : "0", keepsLease: true });
  }

  /** The guard of a range cannot see that a key has been deleted. */
  #requirePresent(key: string): void {
    this.plan.guards.push({ key, result: "GREATER", revision: 0n });
  }

  /** A later put of these keys fails the transaction. */
  async #guarded(keys: Keys, limit = INDEXES_MAX): Promise<readonly StoredKey[]> {
    const { kvs, revision } = await this.#permitted(keys, limit);
    this.plan.guards.push({ ...keys, result: "LESS", revision: revision + 1n });
    return kvs;
  }

  async #permitted(keys: Keys, limit: number): Promise<{ revision: bigint; kvs: readonly StoredKey[] }> {
    const found = await this.#read({ ...keys, limit });
    if (found !== undefined) return found;
    throw new Rejection("permission", `the indexes of the record need the permission to read ${textOf(keys.key)}`);
  }
}

function parseJson(stored: Uint8Array): unknown {
  try {
    return JSON.parse(new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(stored));
  } catch {
    throw new Error("the value is not JSON");
  }
}

/**
 * For a deletion of the IDs with a prefix. Their entries do not fit one transaction, so each index
 * restarts its backfill, unless no record is left.
 */
function withoutRecords(root: string, idPrefix: string, indexes: readonly IndexKeys[]): KeyWrite[] {
  const emptied = indexes.flatMap(({ folder, pending, registration }) => [
    ...["entries/", "skipped/", "duplicates/"].map((name) => ({ key: folder + name, isPrefix: true })),
    { key: pending + idPrefix, isPrefix: true },
    ...(idPrefix === "" ? [] : [{ key: pending, value: "" }]),
    // A running backfill compares it.
    { key: registration, value: "" },
  ]);
  const completed = new Set(indexes.flatMap((index) => (idPrefix === "" && index.isUnique ? index.completed : [])));
  return [{ key: `${root}owned/${idPrefix}`, isPrefix: true }, ...emptied, ...Array.from(completed, (key) => ({ key, value: "" }))];
}

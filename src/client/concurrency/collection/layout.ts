/**
 * The keys of a collection, below `<name>/`. docs/internals/formats.md specifies them.
 *
 *     records/<id>                       the record
 *     owned/<id>                         the keys below `index/` that belong to the record
 *     indexes/<index>                    the index is registered
 *     index/<index>/entries/<parts>!<id>
 *     index/<index>/pending/             the backfill has passed the ID in this key's value
 *     index/<index>/pending/<id>         a program without the index has written the record
 *     index/<index>/skipped/<id>         the record could not be decoded
 *     index/<index>/duplicates/<parts>   a unique index may have several such entries
 *     unique/<name>/completed            a version of this unique index has been complete
 *     unique/<name>/guard                writes of new unique keys conflict with each other
 *
 * A collection keeps five rules. The named files state how.
 * - A record reads back as it was validated (`validation.ts`).
 * - A selection means what it says, or is rejected (`key-range.ts`, `bulk.ts`).
 * - A read by index returns only records that match it (`selection.ts`, `verifier.ts`).
 * - A program that declares a unique index never stores a duplicate (`unique-keys.ts`).
 * - It works from any replica and for any tenant (`stm.ts`, `selection.ts`, `record-writes.ts`).
 *
 * Invariants of the keys:
 * 1. For each registered index, a record that the backfill has passed owns exactly one of: its right
 *    entries, a `pending` key, a `skipped` key, or nothing if the index leaves it out.
 * 2. A write replaces the record and all that it owns in one transaction, on one lease. It needs
 *    neither the old record nor the functions of other programs' indexes, so no entry is ever stale.
 * 3. That transaction fails if an index was registered since it read `indexes/`.
 * 4. A record owns few enough keys for one transaction to delete them.
 * 5. An index with `keys` has another `<index>` than one with `key`. A program that does not declare
 *    it, such as 0.9.0, therefore replaces all of a record's entries with a `pending` key.
 */
import { type Codec, codecIn, json } from "../../codec.ts";
import { InvalidUseError } from "../../errors.ts";
import { type KeyPart, keyPath } from "../../key-path.ts";
import { checkValue, FLAG, OptionNames, shown, type Values } from "../../option-names.ts";
import { isStandardSchema } from "../../schema.ts";
import { decodeRecord } from "../records.ts";
import type { CollectionOptions, IndexDefinition, IndexDefinitions, KeyParts, MultiKeyIndexDefinition } from "./types.ts";

const NAME: Values = {
  expected: 'a text of letters, digits, "_" and "-"',
  includes: (name) => typeof name === "string" && /^[\w-]+$/.test(name),
};
const FUNCTION: Values = { expected: "a function", includes: (value) => typeof value === "function" };
const VERSION: Values = { expected: "a positive integer", includes: (value) => Number.isSafeInteger(value) && (value as number) > 0 };
const OPTIONS = new OptionNames<CollectionOptions<unknown, unknown, unknown>>({ schema: true, codec: true, id: true, indexes: true });
const INDEX_OPTIONS = new OptionNames<IndexDefinition<unknown>>({ key: true, keys: true, unique: FLAG, version: VERSION });
/** No key part contains it, and it sorts before every part. */
const END_OF_PARTS = "!";
/** A write can replace so many entries within the default limit of 128 operations. */
export const ENTRIES_MAX = 60;

export function tooManyEntries(owner: string, count: number): InvalidUseError {
  const limit = `one transaction can replace at most ${ENTRIES_MAX}`;
  return new InvalidUseError(`a record has ${count} keys in ${owner}, but ${limit}; store a long list as records of its own`);
}

export function listOf(parts: KeyParts): readonly KeyPart[] {
  return Array.isArray(parts) ? parts : [parts as KeyPart];
}

/** The first key after all that begin with `prefix`, whose last character is a separator. */
export function endOf(prefix: string): string {
  return prefix.slice(0, -1) + String.fromCharCode(prefix.charCodeAt(prefix.length - 1) + 1);
}

/** The inverse of `keyPath(...listOf(parts))`. A key that a plain put has written stays as it is. */
export function partsIn(path: string): KeyParts {
  try {
    const parts = keyPath.parse(path);
    return parts.length === 1 ? (parts[0] as KeyPart) : parts;
  } catch {
    return path;
  }
}

export class Index<T> {
  readonly name: string;
  readonly isUnique: boolean;
  readonly isMultiKey: boolean;
  /** Its name in keys. Another version is another index. */
  readonly id: string;
  readonly registration: string;
  readonly folder: string;
  readonly entries: string;
  readonly pending: string;
  readonly skipped: string;
  readonly duplicates: string;
  /** These two belong to all unique versions of the index, and outlast them. */
  readonly completed: string;
  readonly guard: string;
  readonly #definition: IndexDefinition<T> | MultiKeyIndexDefinition<T>;

  constructor(layout: Layout<T>, name: string, definition: IndexDefinition<T> | MultiKeyIndexDefinition<T>) {
    checkValue("an index's name", name, NAME);
    INDEX_OPTIONS.check(`the index ${name}`, definition);
    checkValue(`the key of the index ${name}`, definition?.key ?? definition?.keys, FUNCTION);
    this.isMultiKey = definition.keys !== undefined;
    if (this.isMultiKey && definition.key !== undefined) throw new InvalidUseError(`the index ${name} needs either key or keys, not both`);
    this.#definition = definition;
    this.name = name;
    this.isUnique = definition.unique === true;
    this.id = `${name}.${definition.version ?? 1}${this.isUnique ? ".unique" : ""}${this.isMultiKey ? ".multi" : ""}`;
    this.registration = layout.registrations + this.id;
    this.folder = `${layout.indexFolders}${this.id}/`;
    this.entries = `${this.folder}entries/`;
    this.pending = layout.pendingOf(this.id);
    this.skipped = `${this.folder}skipped/`;
    this.duplicates = `${this.folder}duplicates/`;
    this.completed = layout.uniqueKeyOf(name, "completed");
    this.guard = layout.uniqueKeyOf(name, "guard");
  }

  /** The prefix of the entries with exactly these parts. */
  entriesWith(parts: KeyParts): string {
    try {
      if (listOf(parts).length === 0) throw new Error("it needs at least one part");
      return this.entries + keyPath.prefix(...listOf(parts)) + END_OF_PARTS;
    } catch (error) {
      throw new InvalidUseError(`a key of the index ${this.name} is invalid: ${(error as Error).message}`);
    }
  }

  /** Empty if the index leaves the record out. */
  keysOf(record: T): readonly KeyParts[] {
    const definition = this.#definition;
    if (definition.keys === undefined) {
      const key = definition.key(record) ?? undefined;
      return key === undefined ? [] : [key];
    }
    const keys = definition.keys(record) ?? [];
    if (!Array.isArray(keys)) throw new InvalidUseError(`keys of the index ${this.name} must return an array`);
    return keys;
  }

  entriesOf(record: T, id: string): string[] {
    const entries = this.keysOf(record).map((key) => this.entriesWith(key) + id);
    if (entries.length < 2) return entries;
    const distinct = [...new Set(entries)];
    if (distinct.length > ENTRIES_MAX) throw tooManyEntries(`the index ${this.name}`, distinct.length);
    return distinct;
  }

  /** Splits an entry into the prefix that {@link entriesWith} returns, and the record's ID. */
  split(entry: string): [same: string, id: string] {
    const end = entry.indexOf(END_OF_PARTS, this.entries.length) + 1;
    return [entry.slice(0, end), entry.slice(end)];
  }
}

/** An ID is passed around as its `keyPath`. */
export class Layout<T> {
  readonly name: string;
  readonly codec: Codec<T>;
  readonly records: string;
  readonly owned: string;
  readonly registrations: string;
  readonly indexFolders: string;
  readonly indexes: readonly Index<T>[];
  /** The functions that give the keys of the ID and of each index, by their names in errors. */
  readonly keyFunctions: ReadonlyMap<string, (record: T) => readonly KeyParts[]>;
  readonly #idOf: (record: T) => KeyParts;

  /** @throws InvalidUseError */
  constructor(name: string, options: CollectionOptions<T, KeyParts, IndexDefinitions<T>>) {
    checkValue("a collection's name", name, NAME);
    OPTIONS.check("Collection", options);
    checkValue("id", options?.id, FUNCTION);
    const { schema, indexes = {} } = options;
    const codec = codecIn(options) as Codec<T> | undefined;
    if (codec === undefined ? !isStandardSchema(schema) : schema !== undefined)
      throw new InvalidUseError("a collection needs either schema, a Standard Schema such as zod's, or codec, such as json()");
    this.name = name;
    this.codec = codec ?? json(schema as NonNullable<typeof schema>);
    this.#idOf = options.id;
    this.records = `${name}/records/`;
    this.owned = `${name}/owned/`;
    this.registrations = `${name}/indexes/`;
    this.indexFolders = `${name}/index/`;
    this.indexes = Object.entries(indexes).map(([indexName, definition]) => new Index(this, indexName, definition));
    const keys = this.indexes.map((index) => [`the key of the index ${index.name}`, (record: T) => index.keysOf(record)] as const);
    this.keyFunctions = new Map([["the ID", (record: T): readonly KeyParts[] => [options.id(record)]], ...keys]);
  }

  idOf(record: T): string {
    return keyPath(...listOf(this.#idOf(record)));
  }

  pendingOf(indexId: string): string {
    return `${this.indexFolders}${indexId}/pending/`;
  }

  uniqueKeyOf(indexName: string, key: "completed" | "guard"): string {
    return `${this.name}/unique/${indexName}/${key}`;
  }

  /** The `completed` key of a registered index. Undefined unless it is unique. */
  completedOf(registration: string): string | undefined {
    const [indexName = "", , unique] = registration.slice(this.registrations.length).split(".");
    return unique === "unique" ? this.uniqueKeyOf(indexName, "completed") : undefined;
  }

  /** Decodes the value of an `owned` key. */
  ownedKeys(stored: Uint8Array | undefined): string[] {
    const keys = stored && decodeRecord<{ keys: unknown }>(stored).keys;
    return Array.isArray(keys) ? keys.map((key) => this.indexFolders + key) : [];
  }

  /** @throws InvalidUseError */
  index(name: string, mustBeUnique = false): Index<T> {
    const index = this.indexes.find((one) => one.name === name);
    if (index === undefined) throw new InvalidUseError(`the collection ${this.name} declares no index ${shown(name)}`);
    if (mustBeUnique && !index.isUnique) throw new InvalidUseError(`the index ${name} is not unique; read it with page`);
    return index;
  }
}

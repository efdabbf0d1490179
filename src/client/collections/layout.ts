/**
 * The keys of a collection, below `<name>/`. src/layouts/formats.md specifies them.
 *
 *     records/<id>                       the record
 *     owned/<id>                         the keys below `index/` that belong to the record
 *     indexes/<index>                    the index is registered
 *     index/<index>/definition           its definition (`layouts/stored-index.ts`)
 *     index/<index>/entries/<parts>!<id>
 *     index/<index>/pending/             the backfill has passed the ID in this key's value
 *     unique/<name>/completed            a unique index of this name has been complete
 *
 * `pending-marks.ts` has the further keys that a deploy beside 0.10.0 needs.
 *
 * A collection keeps five rules. The named files state how.
 * - A record reads back as it was validated (`validation.ts`).
 * - A selection means what it says, or is rejected (`key-range.ts`, `bulk.ts`).
 * - A read by index returns or reports exactly the records that match it (`selection.ts`).
 * - No write stores a duplicate in a registered unique index (`unique-keys.ts`).
 * - It works from any replica and for any tenant (`stm.ts`, `selection.ts`, `record-writes.ts`).
 *
 * Invariants of the keys:
 * 1. In each registered index, a record that the backfill has passed owns exactly the entries of
 *    its stored value, or a pending mark. A write that cannot ensure that is rejected.
 * 2. A write replaces the record and all that it owns in one transaction, on one lease.
 * 3. That transaction fails if an index was registered or dropped since it read `indexes/`.
 * 4. A record owns few enough keys for one transaction to delete them.
 */
import { type Format, type Part, StoredIndex } from "../../layouts/stored-index.ts";
import { decodeRecord } from "../concurrency/records.ts";
import { InvalidUseError } from "../errors.ts";
import { checkValue, FLAG, OptionNames, shown, type Values } from "../option-names.ts";
import { type Codec, codecIn, json } from "../values/codec.ts";
import { type KeyPart, keyPath } from "../values/key-path.ts";
import { isStandardSchema } from "../values/schema.ts";
import { formatOf } from "../values/stored-format.ts";
import type { CollectionOptions, KeyParts } from "./types.ts";

export type Index = StoredIndex;
type Declaration = Partial<Record<"key" | "keys" | "unique" | "where", unknown>>;

const NAME: Values = {
  expected: 'a text of letters, digits, "_" and "-"',
  includes: (name) => typeof name === "string" && /^[\w-]+$/.test(name),
};
const FUNCTION: Values = { expected: "a function", includes: (value) => typeof value === "function" };
const isPath = (path: unknown): boolean => typeof path === "string" && !path.split(".").includes("");
const isPart = (part: unknown): boolean => isPath(part) || (isPath(Object(part).time) && Object.keys(part as object).length === 1);
const isConstant = (one: unknown): boolean => one === null || ["string", "boolean"].includes(typeof one) || Number.isFinite(one);
const oneOrMore = (given: unknown, isValid: (one: unknown) => boolean): boolean =>
  [given].flat().length > 0 && [given].flat().every(isValid);
const PARTS: Values = {
  expected: 'a path such as "address.city" or { time: "start" }, or a list of paths',
  includes: (parts) => oneOrMore(parts, isPart),
};
const WHERE: Values = {
  expected: 'an object with a constant or a list of constants for each path, such as { status: ["held", "paid"] }',
  includes: (where) =>
    where?.constructor?.name === "Object" && Object.entries(where).every(([path, some]) => isPath(path) && oneOrMore(some, isConstant)),
};
const OPTIONS = new OptionNames<CollectionOptions<unknown, unknown, unknown>>({ schema: true, codec: true, id: true, indexes: true });
const INDEX_OPTIONS = new OptionNames<Declaration>({ key: true, keys: true, unique: FLAG, where: WHERE }, (name) =>
  name === "version" ? "remove it, because a changed definition is another index" : undefined,
);

export function listOf(parts: KeyParts): readonly KeyPart[] {
  return Array.isArray(parts) ? parts : [parts as KeyPart];
}

/** The first key after all that begin with `prefix`, whose last character is a separator. */
export function endOf(prefix: string): string {
  return prefix.slice(0, -1) + String.fromCharCode(prefix.charCodeAt(prefix.length - 1) + 1);
}

/**
 * The inverse of `keyPath(...listOf(parts))`. A key that a plain put has written stays as it is.
 */
export function partsIn(path: string): KeyParts {
  try {
    const parts = keyPath.parse(path);
    return parts.length === 1 ? (parts[0] as KeyPart) : parts;
  } catch {
    return path;
  }
}

function declared(root: string, name: string, format: Format, declaration: Declaration | undefined): Index {
  checkValue("an index's name", name, NAME);
  const { key, keys, unique, where = {} } = declaration ?? {};
  if (typeof (key ?? keys) === "function")
    throw new InvalidUseError(
      `the index ${name} has a function, but needs the paths of stored fields, such as key: "email", key: ["room", "start"] or ` +
        'keys: "tags"; store a computed key or a default as a field, and write a condition as where: { status: ["held", "paid"] }',
    );
  INDEX_OPTIONS.check(`the index ${name}`, declaration);
  checkValue(`the key of the index ${name}`, key ?? keys, PARTS);
  if (key !== undefined && keys !== undefined) throw new InvalidUseError(`the index ${name} needs either key or keys, not both`);
  return new StoredIndex(root, name, {
    format,
    parts: [key ?? keys].flat() as Part[],
    multi: keys !== undefined,
    unique: unique === true,
    where: Object.fromEntries(Object.entries(where as object).map(([path, constants]) => [path, [constants].flat()])),
  });
}

/** An ID is passed around as its `keyPath`. */
export class Layout<T> {
  readonly name: string;
  readonly codec: Codec<T>;
  readonly format: Format;
  readonly idOf: (record: T) => KeyParts;
  readonly root: string;
  readonly records: string;
  readonly owned: string;
  readonly registrations: string;
  readonly indexFolders: string;
  /** Those that this program declares. */
  readonly indexes: readonly Index[];

  /** @throws InvalidUseError */
  constructor(name: string, options: CollectionOptions<T, KeyParts, object, unknown>) {
    checkValue("a collection's name", name, NAME);
    OPTIONS.check("Collection", options);
    checkValue("id", options?.id, FUNCTION);
    const { schema, indexes = {} } = options;
    const codec = codecIn(options) as Codec<T> | undefined;
    if (codec === undefined ? !isStandardSchema(schema) : schema !== undefined)
      throw new InvalidUseError("a collection needs either schema, a Standard Schema such as zod's, or codec, such as json()");
    this.name = name;
    this.codec = codec ?? json(schema as NonNullable<typeof schema>);
    this.format = formatOf(this.codec);
    this.idOf = options.id;
    this.root = `${name}/`;
    this.records = `${name}/records/`;
    this.owned = `${name}/owned/`;
    this.registrations = `${name}/indexes/`;
    this.indexFolders = `${name}/index/`;
    this.indexes = Object.entries(indexes).map(([indexName, one]) => declared(this.root, indexName, this.format, one));
  }

  /** Decodes the value of an `owned` key. */
  ownedKeys(stored: Uint8Array | undefined): string[] {
    const keys = stored && decodeRecord<{ keys: unknown }>(stored).keys;
    return Array.isArray(keys) ? keys.map((key) => this.indexFolders + key) : [];
  }

  /** @throws InvalidUseError */
  index(name: string, mustBeUnique = false): Index {
    const index = this.indexes.find((one) => one.name === name);
    if (index === undefined) throw new InvalidUseError(`the collection ${this.name} declares no index ${shown(name)}`);
    if (mustBeUnique && !index.isUnique) throw new InvalidUseError(`the index ${name} is not unique; read it with page`);
    return index;
  }
}

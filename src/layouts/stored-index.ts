/**
 * An index of a collection, as all writers see it: a stored definition, and the keys that it gives
 * to a stored value. src/layouts/formats.md specifies both.
 *
 * Invariants:
 * 1. A record's keys depend only on the definition and the stored value, never on a schema.
 * 2. An index's ID follows from its name and definition, so a changed definition is another index.
 * 3. Distinct values have distinct keys. In a part that is marked as a time, the value is the time.
 */
import { closed, encodePart, encodeTime, KeyPartError } from "./key-parts.ts";

/** "custom" is any other codec. Only a program that has it can read the fields. */
export type Format = "json" | "msgpack" | "custom";
/** The path of a field, with dots between its names. */
export type Part = string | { readonly time: string };
export type Constant = string | number | boolean | null;

export interface Definition {
  readonly format: Format;
  readonly parts: readonly Part[];
  /** One part may be a list. The record has a key for each of its items. */
  readonly multi: boolean;
  readonly unique: boolean;
  /**
   * By path. Each of these fields must have one of its constants. Null also matches an absent one.
   */
  readonly where: Readonly<Record<string, readonly Constant[]>>;
}

/** No key part contains it, and it sorts before every part. */
export const END_OF_PARTS = "!";
/** A write can replace so many entries within the default limit of 128 operations. */
export const ENTRIES_MAX = 60;
const FORMATS: readonly unknown[] = ["json", "msgpack", "custom"];

interface Field {
  readonly names: readonly string[];
  readonly isTime: boolean;
}

function fieldOf(part: Part): Field {
  return typeof part === "string" ? { names: part.split("."), isTime: false } : { names: part.time.split("."), isTime: true };
}

export function tooManyKeys(count: number): string {
  return `the record has ${count} keys, but one transaction can replace at most ${ENTRIES_MAX}; store a long list as records of its own`;
}

/** The keys of one index. `root` is the collection's prefix, which ends with a slash. */
export class IndexKeys {
  readonly id: string;
  readonly name: string;
  readonly isUnique: boolean;
  readonly registration: string;
  readonly folder: string;
  readonly definitionKey: string;
  readonly entries: string;
  /** The backfill's cursor, and the prefix of the marks that 0.10.0 leaves. */
  readonly pending: string;
  /** These two belong to all unique indexes of this name, and outlast them. */
  readonly completed: string;
  readonly guard: string;

  constructor(root: string, id: string) {
    const [name = "", , unique] = id.split(".");
    this.id = id;
    this.name = name;
    this.isUnique = unique === "unique";
    this.registration = `${root}indexes/${id}`;
    this.folder = `${root}index/${id}/`;
    this.definitionKey = `${this.folder}definition`;
    this.entries = `${this.folder}entries/`;
    this.pending = `${this.folder}pending/`;
    this.completed = `${root}unique/${name}/completed`;
    this.guard = `${root}unique/${name}/guard`;
  }

  /** Splits an entry into the prefix of all entries with its key, and the record's ID. */
  split(entry: string): [same: string, id: string] {
    const end = entry.indexOf(END_OF_PARTS, this.entries.length) + 1;
    return [entry.slice(0, end), entry.slice(end)];
  }
}

export class StoredIndex extends IndexKeys {
  readonly definition: Definition;
  /** The value of `definitionKey`. Equal definitions have the same text. */
  readonly text: string;
  readonly parts: readonly Field[];
  readonly conditions: readonly (Field & { readonly constants: readonly unknown[] })[];

  constructor(root: string, name: string, { format, parts, multi, unique, where }: Definition) {
    const conditions = Object.keys(where)
      .sort()
      .map((path) => [path, sortedConstants(where[path] ?? [])] as const);
    const definition = { format, parts, multi, unique, where: Object.fromEntries(conditions) };
    const text = JSON.stringify(definition);
    super(root, `${name}.${hashOf(text)}${unique ? ".unique" : ""}${multi ? ".multi" : ""}`);
    this.definition = definition;
    this.text = text;
    this.parts = parts.map(fieldOf);
    this.conditions = conditions.map(([path, constants]) => ({ ...fieldOf(path), constants }));
  }

  /** Undefined unless this release would store the same text under the same ID. */
  static parse(root: string, { id, name }: IndexKeys, text: string): StoredIndex | undefined {
    try {
      const index = new StoredIndex(root, name, JSON.parse(text));
      return index.id === id && index.text === text && FORMATS.includes(index.definition.format) ? index : undefined;
    } catch {
      return undefined;
    }
  }

  /**
   * The distinct keys of a parsed value. An entry is `entries`, such a key, and the record's ID.
   * @throws KeyPartError if a field cannot be a part, or there are too many keys
   */
  keysOf(value: unknown): string[] {
    for (const { names, constants } of this.conditions) if (!constants.includes(valueAt(value, names) ?? null)) return [];
    const fields = this.parts.map(({ names }) => valueAt(value, names));
    if (fields.includes(undefined)) return [];
    const keyOf = (parts: readonly unknown[]): string =>
      parts.reduce<string>((key, part, at) => key + this.#encode(at, part), "") + END_OF_PARTS;
    const listAt = this.definition.multi ? fields.findIndex(Array.isArray) : -1;
    if (listAt < 0) return [keyOf(fields)];
    if (fields.slice(listAt + 1).some(Array.isArray)) throw new KeyPartError("only one of its fields may be a list");
    const keys = new Set((fields[listAt] as unknown[]).map((item) => keyOf(fields.map((field, at) => (at === listAt ? item : field)))));
    if (keys.size > ENTRIES_MAX) throw new KeyPartError(tooManyKeys(keys.size));
    return [...keys];
  }

  #encode(at: number, field: unknown): string {
    const { names, isTime } = this.parts[at] as Field;
    const encoded = isTime ? encodeTime(field) : (encodePart(field) ?? (typeof field === "object" ? encodeTime(field) : undefined));
    if (encoded !== undefined) return closed(encoded);
    // The value may be personal data, so it stays out of the message.
    const expected = isTime
      ? "a date, Unix milliseconds, or an ISO 8601 time with an offset"
      : "a well-formed string, a number within the safe integers, a bigint, a boolean or a date";
    throw new KeyPartError(`the field ${names.join(".")} must be ${expected}${Array.isArray(field) ? "; index a list with keys" : ""}`);
  }
}

/** Undefined if the field is absent or null. Below a list, it is the list of the items' fields. */
export function valueAt(value: unknown, names: readonly string[], depth = 0): unknown {
  if (typeof value !== "object" || value === null)
    return depth < names.length || typeof value === "function" ? undefined : (value ?? undefined);
  if (Array.isArray(value) || (value as Set<unknown>)[Symbol.toStringTag] === "Set")
    return [...(value as unknown[])].flatMap((item) => valueAt(item, names, depth) ?? []);
  return depth === names.length ? value : valueAt((value as Record<string, unknown>)[names[depth] as string], names, depth + 1);
}

function sortedConstants(constants: readonly Constant[]): Constant[] {
  return [...new Set(constants.map((one) => JSON.stringify(one)))].sort().map((one) => JSON.parse(one));
}

/**
 * FNV-1a, as ten digits. 0.10.0 takes them for the version of an index that it does not declare.
 */
function hashOf(text: string): bigint {
  let hash = 0xcbf29ce484222325n;
  for (const byte of new TextEncoder().encode(text)) hash = BigInt.asUintN(64, (hash ^ BigInt(byte)) * 0x100000001b3n);
  return 1_000_000_000n + (hash % 9_000_000_000n);
}

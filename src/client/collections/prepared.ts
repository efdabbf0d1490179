/** The part of a write that needs no transaction. */
import { valueAt } from "../../layouts/stored-index.ts";
import { InvalidUseError } from "../errors.ts";
import { typeName } from "../values/fingerprint.ts";
import { keyPath } from "../values/key-path.ts";
import { type Written, withoutSchema, written } from "../values/validation.ts";
import { type Index, type Layout, listOf } from "./layout.ts";
import type { Stored } from "./stored.ts";
import type { KeyParts } from "./types.ts";

/** Their texts do not sort by time: "…:00.5Z" is less than "…:00Z". */
const UNSORTED = new Set(["Temporal.Instant", "Temporal.ZonedDateTime", "Temporal.Duration"]);
/** The length of a date's JSON text in the years 0 to 9999. */
const DATE_LENGTH = 24;

export interface Prepared<T> extends Written<T> {
  readonly id: string;
  readonly parts: KeyParts;
  /** The stored value without a schema. */
  readonly parsed: unknown;
}

/**
 * `stored` is the encoded `value`. An update passes the ID that the record must keep.
 * @throws InvalidUseError
 */
export function prepare<T>(
  collection: Stored<T>,
  value: T,
  { stored, record }: Written<T> = written(collection.layout.codec, value),
  updatedId?: string,
): Prepared<T> {
  const { layout } = collection;
  const [parts, parsed] = [layout.idOf(record), collection.parse(stored)];
  rejectUnsortedId(layout, value, parts);
  const id = keyPath(...listOf(parts));
  if (id !== (updatedId ?? id)) throw new InvalidUseError("an update must not change a record's ID; delete it and put another");
  for (const index of layout.indexes) {
    const problem = misfitOf(index, withoutSchema(layout.codec) === layout.codec ? value : record, parsed, updatedId !== undefined);
    if (problem !== undefined) throw cannotHold(layout, index, problem);
  }
  return { id, parts, stored, record, parsed };
}

export function cannotHold<T>({ name, indexes }: Layout<T>, index: Index, problem: string): InvalidUseError {
  const advice = indexes.includes(index) ? "" : "; if no program needs this definition of the index, delete it with dropOtherIndexes()";
  return new InvalidUseError(`the index ${index.name} of the collection ${name} cannot hold the record: ${problem}${advice}`);
}

/**
 * Why the keys of the stored value are not those that a program which sees `record` expects. An update
 * `mayLackFields`, because it cannot store a default in an object that a fallback may have replaced.
 */
export function misfitOf(index: Index, record: unknown, parsed: unknown, mayLackFields = false): string | undefined {
  for (const fields of [index.parts, index.conditions])
    for (const { names, isTime } of fields) {
      const [seen, stored] = [valueAt(record, names), valueAt(parsed, names)];
      if (seen === stored || seen === undefined || (Array.isArray(seen) && seen.length === 0)) continue;
      if (stored === undefined && mayLackFields) continue;
      if (stored === undefined)
        return `the field ${names.join(".")} is not stored; store a default with updateAll({}, (record) => record), and a getter as a field`;
      if (!isTime && isUnsorted(seen, stored))
        return `the stored field does not sort by time; write its path as { time: "${names.join(".")}" }`;
    }
  return undefined;
}

function isUnsorted(part: unknown, stored: unknown): boolean {
  if (Array.isArray(part)) return Array.isArray(stored) && part.some((item, at) => isUnsorted(item, stored[at] ?? item));
  if (typeof part !== "object" || typeof stored === "object") return false;
  if (typeName(part) !== "Date") return UNSORTED.has(typeName(part));
  return typeof stored !== "string" || stored.length !== DATE_LENGTH || !stored.endsWith("Z");
}

/**
 * The ID is computed from the record as it reads back, where JSON has turned an instant into text.
 */
function rejectUnsortedId<T>({ idOf }: Layout<T>, given: T, read: KeyParts): void {
  let meant: readonly unknown[];
  try {
    meant = listOf(idOf(given));
  } catch {
    return; // The function is written for the schema's output, not for its input.
  }
  const part = meant.find((one, at) => typeof one === "object" && UNSORTED.has(typeName(one)) && typeof listOf(read)[at] === "string");
  if (part === undefined) return;
  const advice = "use a schema that reads it as an Instant or a Date, but stored records need String(value)";
  throw new InvalidUseError(`the ID has a ${typeName(part)}, whose text does not sort by time; ${advice}`);
}

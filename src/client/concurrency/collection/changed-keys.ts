/** Keys are computed from a record as it reads back, where JSON has turned each `toJSON` value into text. */
import { InvalidUseError } from "../../errors.ts";
import { typeName } from "../../fingerprint.ts";
import { withoutSchema } from "../../validation.ts";
import { type Layout, listOf } from "./layout.ts";
import type { KeyParts } from "./types.ts";

/** Their texts do not sort by time: "…:00.5Z" is less than "…:00Z". */
const UNSORTED = new Set(["Temporal.Instant", "Temporal.ZonedDateTime", "Temporal.Duration"]);

/** @throws InvalidUseError if the codec would misplace the record, or leave it out of an index */
export function rejectChangedKeys<T>({ codec, keyFunctions }: Layout<T>, given: T, read: T): void {
  for (const [name, keysOf] of keyFunctions) {
    let meant: readonly KeyParts[];
    try {
      meant = keysOf(given);
    } catch {
      // The function is written for the schema's output, not for its input.
      continue;
    }
    const at = meant.some((key) => listOf(key).some(isUnsorted)) ? meant.flat().findIndex(isUnsorted) : -1;
    if (at >= 0 && typeof keysOf(read).flat()[at] === "string") {
      // An index can be rebuilt, but a record stays under the ID with which it was stored.
      const advice = `use a schema that reads it as an Instant or a Date${name === "the ID" ? ", but stored records need String(value)" : ""}`;
      throw new InvalidUseError(`${name} has a ${typeName(meant.flat()[at])}, whose text does not sort by time; ${advice}`);
    }
    if (withoutSchema(codec) === codec && countOf(keysOf(read)) < countOf(meant))
      throw new InvalidUseError(`${name} is missing once the record is read back; store plain data, or use a schema that converts it back`);
  }
}

function isUnsorted(part: unknown): boolean {
  return typeof part === "object" && UNSORTED.has(typeName(part));
}

function countOf(keys: readonly unknown[]): number {
  return keys.filter((key) => key !== undefined && key !== null).length;
}

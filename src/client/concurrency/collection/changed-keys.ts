/** Keys are computed from a record as it reads back, where JSON has turned each `toJSON` value into text. */
import { InvalidUseError } from "../../errors.ts";
import { typeName } from "../../fingerprint.ts";
import { validationOf } from "../../validation.ts";
import type { Layout } from "./layout.ts";

/** Their texts do not sort by time: "…:00.5Z" is less than "…:00Z". */
const UNSORTED = new Set(["Temporal.Instant", "Temporal.ZonedDateTime", "Temporal.Duration"]);

/** @throws InvalidUseError if the codec would misplace the record, or leave it out of an index */
export function rejectChangedKeys<T>({ codec, keyFunctions }: Layout<T>, given: T, read: T): void {
  for (const [name, keyOf] of keyFunctions) {
    let meant: unknown;
    try {
      meant = keyOf(given) ?? undefined;
    } catch {
      // The function is written for the schema's output, not for its input.
      continue;
    }
    const parts: unknown[] = Array.isArray(meant) ? meant : [meant];
    const unsorted = parts.find((part) => typeof part === "object" && UNSORTED.has(typeName(part)));
    if (unsorted !== undefined)
      throw new InvalidUseError(`${name} has a ${typeName(unsorted)}, whose text does not sort by time; store a number or a Date`);
    if (meant !== undefined && validationOf(codec) === undefined && (keyOf(read) ?? undefined) === undefined)
      throw new InvalidUseError(`${name} is missing once the record is read back; store plain data, or use a schema that converts it back`);
  }
}

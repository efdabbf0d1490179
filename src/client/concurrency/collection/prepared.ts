/** The part of a write that needs no transaction. */
import { InvalidUseError } from "../../errors.ts";
import { type Written, written } from "../../validation.ts";
import { rejectChangedKeys } from "./changed-keys.ts";
import { ENTRIES_MAX, tooManyEntries } from "./layout.ts";
import type { Stored } from "./stored.ts";

export interface Prepared<T> {
  readonly id: string;
  readonly stored: Uint8Array;
  /** As a read would return it. */
  readonly record: T;
  /** For each declared index. */
  readonly entries: readonly (readonly string[])[];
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
  rejectChangedKeys(layout, value, record);
  const id = layout.idOf(record);
  if (id !== (updatedId ?? id)) throw new InvalidUseError("an update must not change a record's ID; delete it and put another");
  const entries = layout.indexes.map((index) => index.entriesOf(record, id));
  const count = entries.reduce((sum, { length }) => sum + length, 0);
  if (count > ENTRIES_MAX) throw tooManyEntries(`the indexes of ${layout.name}`, count);
  return { id, stored, record, entries };
}

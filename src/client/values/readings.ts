/** Records as a program has read them with a schema. A later write changes only the fields that differ. */

import { InvalidUseError } from "../errors.ts";
import { withChanges } from "./changed-fields.ts";
import type { Codec } from "./codec.ts";
import { laterSnapshot, Snapshot } from "./snapshot.ts";
import { decodeShared, type EarlierRead, validationOf, type Written, written } from "./validation.ts";

interface Reading extends EarlierRead {
  readonly snapshot: () => Snapshot;
}

/**
 * Call it before the program gets `record`, which is the decoded `stored`. Undefined without a
 * schema, because the program then sees the whole value.
 */
export function readingOf<T>(codec: Codec<T>, stored: Uint8Array, record: T): Reading | undefined {
  const validation = validationOf(codec);
  if (validation === undefined) return undefined;
  const snapshot = laterSnapshot(record);
  const parsed = (): unknown => decodeShared(validation.plain, stored);
  return { validation, stored, snapshot, withChanges: (given, output) => withChanges(snapshot(), parsed(), given, output) };
}

/**
 * Applies `change` to `record`, which is the decoded `stored`. Returns undefined if `change` does.
 * @throws InvalidUseError
 */
export function rewrite<T>(codec: Codec<T>, stored: Uint8Array, record: T, change: (record: T) => T | undefined): Written<T> | undefined {
  const reading = readingOf(codec, stored, record);
  const value = change(record);
  if (value !== undefined) return written(codec, value, reading);
  if (new Snapshot(record).print === (reading?.snapshot() ?? new Snapshot(decodeShared(codec, stored))).print) return undefined;
  throw new InvalidUseError("the function has modified the record but returned nothing; return the new record");
}

/** Those of one transaction. */
export class Readings {
  readonly #byKey = new Map<string, Reading[]>();

  /** Without a reading, the next put replaces the whole value. */
  note(key: string, reading: Reading | undefined): void {
    if (reading === undefined) this.#byKey.delete(key);
    else if (this.#byKey.get(key)?.push(reading) === undefined) this.#byKey.set(key, [reading]);
  }

  /** Each read returns new objects, so those in `value` identify its reading. By default, the last. */
  of(key: string, value: unknown): Reading | undefined {
    const readings = this.#byKey.get(key) ?? [];
    if (readings.length < 2) return readings[0];
    const own = new Set(objectsIn(new Snapshot(value)));
    const shared = readings.map(({ snapshot }) => [...objectsIn(snapshot())].filter((one) => own.has(one)).length);
    return readings[shared.lastIndexOf(Math.max(...shared))];
  }
}

function* objectsIn({ source, children }: Snapshot): Generator<unknown> {
  if (children === undefined) return;
  yield source;
  for (const child of children.values()) yield* objectsIn(child);
}

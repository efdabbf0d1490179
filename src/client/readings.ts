/** The records that a transaction has read with a schema. A put changes only the fields that differ. */
import { Snapshot } from "./snapshot.ts";
import type { Reading } from "./validation.ts";

export class Readings {
  readonly #byKey = new Map<string, Reading[]>();

  /** Without a reading, the next put replaces the whole value. */
  note(key: string, reading: Reading | undefined): void {
    if (reading === undefined) this.#byKey.delete(key);
    else if (this.#byKey.get(key)?.push(reading) === undefined) this.#byKey.set(key, [reading]);
  }

  /** Each read returns new objects, so those in `value` show which one it comes from. By default, the last. */
  of(key: string, value: unknown): Reading | undefined {
    const readings = this.#byKey.get(key) ?? [];
    if (readings.length < 2) return readings[0];
    const own = new Set(objectsIn(new Snapshot(value)));
    const shared = readings.map(({ snapshot }) => own.intersection(new Set(objectsIn(snapshot()))).size);
    return readings[shared.lastIndexOf(Math.max(...shared))];
  }
}

function* objectsIn({ source, children }: Snapshot): Generator<unknown> {
  if (children === undefined) return;
  yield source;
  for (const child of children.values()) yield* objectsIn(child);
}

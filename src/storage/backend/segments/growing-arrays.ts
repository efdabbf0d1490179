/** Typed arrays that grow by being replaced. */

type Items = Uint8Array | Uint32Array;

export const NO_NUMBERS: Uint32Array = new Uint32Array(0);

/** The array itself, or a larger copy with capacity to spare. */
export function withLength<Kind extends Items>(items: Kind, length: number, Make: new (length: number) => Kind): Kind {
  if (items.length >= length) return items;
  const larger = new Make(Math.max(length, 2 * items.length, 16));
  larger.set(items);
  return larger;
}

/** The first `length` items, without spare capacity. */
export function trimmed<Kind extends Items>(items: Kind, length: number): Kind {
  return items.length === length ? items : (items.slice(0, length) as Kind);
}

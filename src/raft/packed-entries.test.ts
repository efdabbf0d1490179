import { expect, test } from "vitest";
import { seededRandom } from "../base/random.ts";
import type { Entry } from "./entry.ts";
import { MemoryStorage } from "./memory-storage.ts";

test("entries that were packed read as they were, whatever is replaced or compacted", () => {
  for (let seed = 1; seed <= 6; seed += 1) {
    const random = seededRandom(seed);
    const storage = new MemoryStorage();
    let base = 0;
    let term = 1;
    let model: Entry[] = [];
    for (let step = 0; step < 60; step += 1) {
      const length = model.length;
      const kind = random.below(10);
      if (kind === 0 && length > 0) {
        const dropped = 1 + random.below(length);
        storage.compact(base + dropped);
        base += dropped;
        model = model.slice(dropped);
      } else {
        // Mostly behind the last one; at times over what is there already.
        const kept = kind === 1 ? random.below(length + 1) : length;
        if (kept < length) term += 1;
        const entries: Entry[] = [];
        for (let i = 1 + random.below(900); i > 0; i -= 1) {
          const data = new Uint8Array(random.below(100) === 0 ? 4000 + random.below(200) : random.below(20)).fill(random.below(256));
          entries.push({ term, index: base + kept + entries.length + 1, type: random.below(50) === 0 ? "conf-change" : "normal", data });
        }
        storage.append(entries);
        model = [...model.slice(0, kept), ...entries];
      }
      expect([storage.firstIndex(), storage.lastIndex()]).toEqual([base + 1, base + model.length]);
      if (model.length === 0) continue;
      const from = random.below(model.length);
      const to = from + 1 + random.below(model.length - from);
      expect(storage.term(base + 1 + from)).toBe(model[from]?.term);
      const bytesMax = random.below(3) === 0 ? random.below(5000) : Number.MAX_SAFE_INTEGER;
      let bytes = 0;
      const expected = model.slice(from, to).filter((entry, i) => {
        bytes += entry.data.length;
        return i === 0 || bytes <= bytesMax;
      });
      expect(same(storage.entries(base + 1 + from, base + 1 + to, bytesMax), expected)).toBe(true);
    }
  }
});

test("an entry that is still to be applied keeps what it was proposed with", () => {
  const storage = new MemoryStorage();
  const entries = Array.from(
    { length: 5000 },
    (_, i): Entry => ({ term: 1, index: i + 1, type: "normal", data: new Uint8Array(1), context: i < 3000 ? undefined : i }),
  );
  for (let at = 0; at < entries.length; at += 100) storage.append(entries.slice(at, at + 100));
  expect(storage.entries(1, 5001, 5000).map(({ context }) => context)).toEqual(entries.map(({ context }) => context));
});

test("entries already read do not change when their pack is reused", () => {
  const storage = new MemoryStorage();
  let last = 0;
  const append = (count: number, byte: number): void => {
    const entries = Array.from(
      { length: count },
      (_, i): Entry => ({ term: 1, index: last + i + 1, type: "normal", data: Uint8Array.of(byte) }),
    );
    storage.append(entries);
    last += count;
  };
  append(3000, 1);
  const read = storage.entries(1, 501, 1000);
  storage.compact(2000);
  append(3000, 2);
  expect(read.every(({ data }) => data[0] === 1)).toBe(true);
});

function same(found: readonly Entry[], expected: readonly Entry[]): boolean {
  return (
    found.length === expected.length &&
    found.every(({ term, index, type, data }, i) => {
      const other = expected[i] as Entry;
      return term === other.term && index === other.index && type === other.type && Buffer.compare(data, other.data) === 0;
    })
  );
}

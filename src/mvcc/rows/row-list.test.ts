import * as fc from "fast-check";
import { expect, test } from "vitest";
import { atOnce } from "../../base/async/steps.ts";
import { seededRandom } from "../../base/random.ts";
import { RowList } from "./row-list.ts";

const position = fc.tuple(fc.constantFrom(2, 3, 1023, 1024, 5000, 2 ** 40), fc.constantFrom(0, 1, 2, 2 ** 32 - 2));
const inOrder = (a: readonly [number, number], b: readonly [number, number]): number => a[0] - b[0] || a[1] - b[1];

test("it is a sorted set of positions, with a digest that does not depend on how it came about", () => {
  const steps = fc.tuple(
    fc.uniqueArray(position, { selector: String, size: "max", maxLength: 24 }),
    fc.array(position, { size: "medium" }),
    position,
  );
  fc.assert(
    fc.property(steps, ([added, removed, from]) => {
      const list = new RowList();
      for (const one of added) list.add(...one);
      const full = list.digest;
      for (const one of removed) list.remove(...one);
      const left = added.filter((one) => !removed.map(String).includes(String(one))).sort(inOrder);
      expect(added.filter((one) => list.has(...one)).sort(inOrder)).toEqual(left);
      expect(list.seek(...from) ? [list.main, list.sub] : undefined).toEqual(left.find((one) => inOrder(one, from) >= 0));
      const fresh = new RowList();
      for (const one of left) fresh.add(...one);
      expect(list.digest).toBe(fresh.digest);
      expect(list.digest === full).toBe(left.length === added.length);
    }),
    { seed: 1 },
  );
});

test("a prepared revision appears only when it is added, and equals one that was added row by row", () => {
  const [prepared, single] = [new RowList(), new RowList()];
  for (const list of [prepared, single]) list.add(1030, 0);
  const add = atOnce(prepared.prepare(1031, 5000));
  expect([prepared.digest, prepared.has(1031, 0)]).toEqual([single.digest, false]);
  add();
  for (let sub = 0; sub < 5000; sub += 1) single.add(1031, sub);
  expect(prepared.digest).toBe(single.digest);
  expect([prepared.has(1030, 0), prepared.has(1031, 4999), prepared.has(1031, 5000)]).toEqual([true, true, false]);
});

test.each([1, 2, 3])("revisions with more rows than a page holds stay in order while rows come and go (seed %i)", (seed) => {
  const random = seededRandom(seed);
  const list = new RowList();
  /** The position is `main * SUBS + sub`. */
  const SUBS = 2 ** 16;
  const model = new Set<number>();
  const shuffled = (items: Iterable<number>): number[] =>
    Array.from(items, (item) => [random.below(2 ** 30), item] as const)
      .sort(([a], [b]) => a - b)
      .map(([, item]) => item);
  for (let main = 1020; main < 1028; main += 1) {
    const positions = Array.from({ length: random.below(12_000) }, (_, sub) => main * SUBS + sub);
    if (random.below(2) === 0) atOnce(list.prepare(main, positions.length))();
    else for (const one of main % 2 === 0 ? shuffled(positions) : positions) list.add(main, one % SUBS);
    for (const one of positions) model.add(one);
    const from = random.below(model.size);
    for (const one of [...[...model].slice(from, from + 5000), ...shuffled(model).slice(0, 2000)]) {
      list.remove(Math.floor(one / SUBS), one % SUBS);
      model.delete(one);
    }
    const listed: number[] = [];
    for (let found = list.seek(0, 0); found; found = list.seek(list.main, list.sub + 1)) listed.push(list.main * SUBS + list.sub);
    expect(listed.join()).toBe([...model].join());
    expect(list.size).toBe(model.size);
    expect(positions.filter((one) => list.has(main, one % SUBS) !== model.has(one))).toEqual([]);
  }
});

import fc from "fast-check";
import { expect, test } from "vitest";
import { atOnce } from "../base/async/steps.ts";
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

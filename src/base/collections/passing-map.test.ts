import { expect, test } from "vitest";
import { PassingMap } from "./passing-map.ts";

test("remaining entries keep their values and order while many others are added and deleted", () => {
  const map = new PassingMap<number, string>();
  for (let key = 0; key < 1000; key += 1) {
    map.set(key, `value ${key}`);
    if (key % 400 !== 0) map.delete(key);
  }
  expect([...map.values()]).toEqual(["value 0", "value 400", "value 800"]);
  expect([map.size, map.get(400), map.has(401)]).toEqual([3, "value 400", false]);
});

import { expect, test } from "vitest";
import { compareBytes, utf8Bytes } from "../base/bytes/bytes.ts";
import { seededRandom } from "../base/random.ts";
import { byBytes, NameList } from "./name-list.ts";

test("names are in the order of their bytes, whatever is added and deleted", () => {
  const random = seededRandom(5);
  const characters = ["a", "b", "~", "\u00e4", "\ud7ff", "\ue000", "\uffee", "\u{1f511}", "\u{10ffff}"];
  const list = new NameList();
  const names = new Set<string>();
  for (let step = 0; step < 5000; step += 1) {
    const name = Array.from({ length: random.below(4) }, () => characters[random.below(characters.length)]).join("");
    if (names.delete(name)) list.delete(name);
    else {
      names.add(name);
      list.add(name);
    }
  }
  expect(names.size).toBeGreaterThan(100);
  expect(list.all()).toEqual([...names].sort((a, b) => compareBytes(utf8Bytes(a), utf8Bytes(b))));
  for (const a of names) expect(Math.sign(byBytes(a, "\ue000b"))).toBe(Math.sign(compareBytes(utf8Bytes(a), utf8Bytes("\ue000b"))));
});

import { expect, it } from "vitest";
import { rowKey, tombstoneKey } from "../../../mvcc/rows/revision.ts";
import type { BackendRow } from "../../../storage/backend/index.ts";
import { Garbage } from "./garbage.ts";

/** Revisions from 2 on: a letter is a put of that key, and a capital its deletion. */
async function garbageOf(changes: string, compacted: number, bytesMax?: number): Promise<readonly [string, boolean]> {
  const rows = [...changes].map((letter, at): BackendRow => {
    const key = letter.toLowerCase();
    return [(key === letter ? rowKey : tombstoneKey)(at + 2, 0), Uint8Array.of(0, 0, 0, 0, 10, 1, key.charCodeAt(0))];
  });
  async function* slices(): AsyncGenerator<BackendRow[]> {
    yield rows;
  }
  const garbage = await Garbage.find(slices(), rows.length, compacted, bytesMax);
  return [[...changes].map((letter, at) => (garbage.has(at) ? "." : letter)).join(""), garbage.isComplete];
}

it("keeps each key's newest compacted row, and a deletion only at the compacted revision", async () => {
  expect(await garbageOf("abaBcCa", 7)).toEqual(["..a..Ca", true]);
  expect(await garbageOf("aAaa", 4)).toEqual(["..aa", true]);
  expect(await garbageOf("aa", -1)).toEqual(["aa", true]);
});

it("leaves all rows of the keys that exceed its memory", async () => {
  expect(await garbageOf("abbBaa", 7, 100)).toEqual([".bbB.a", false]);
});

import { expect, test } from "vitest";
import { compareBytes, concatBytes, latin1Text } from "../../../base/bytes/bytes.ts";
import { type Random, seededRandom } from "../../../base/random.ts";
import { linkKey } from "../row-spaces.ts";
import { rankOf } from "./row-keys.ts";
import { RowTable } from "./row-table.ts";

function rowKey(main: number, sub: number, suffix: string): Uint8Array {
  const key = Buffer.from(`k${"\0".repeat(12)}${suffix}`);
  key.writeUInt32BE(main, 5);
  key.writeUInt32BE(sub, 9);
  return new Uint8Array(key);
}

/** Runs of any length, cut by gaps, other kinds of rows and links. */
function ascendingKeys(random: Random, revisions: number): Uint8Array[] {
  const keys: Uint8Array[] = [];
  for (let main = 1; main <= revisions; main += 1) {
    for (let sub = 0, runs = random.below(4); runs > 0; runs -= 1) {
      const suffix = ["", "t", "u"][random.below(3)] as string;
      sub += random.below(2);
      for (let rows = 1 + random.below(2 ** random.below(10)); rows > 0; rows -= 1) keys.push(rowKey(main, sub++, suffix));
    }
    if (random.below(3) === 0) keys.push(linkKey(main, main));
  }
  return keys;
}

function tableOf(keys: readonly Uint8Array[]): RowTable {
  const table = new RowTable();
  for (const key of keys) table.addRow(key, 3);
  table.addBlock(keys.length, 0, 3 * keys.length, 7);
  return table;
}

/** The stored format, written without the table. */
function encodingOf(keys: readonly Uint8Array[]): string {
  const all = concatBytes(keys);
  let end = 0;
  const keyEnds = keys.map(({ length }) => {
    end += length;
    return end;
  });
  const numbers = [keys.length, 1, all.length, ...keyEnds, ...keys.map((_, row) => 3 * (row + 1)), keys.length, 0, 3 * keys.length, 7];
  return latin1Text(new Uint8Array(Uint32Array.from(numbers).buffer)) + latin1Text(all);
}

test.for([1, 2, 3])("a table behaves as if it stored every key, seed %i", (seed) => {
  const random = seededRandom(seed);
  const keys = ascendingKeys(random, 40);
  const joined = new RowTable();
  for (let from = 0, to = 0; from < keys.length; from = to) {
    to += 1 + random.below(300);
    joined.addAll([{ table: tableOf(keys.slice(from, to)), blocksOffset: 0 }]);
  }
  for (const table of [tableOf(keys), RowTable.decode(tableOf(keys).encode()), joined]) {
    const isWrong = (key: Uint8Array, row: number): boolean => {
      let visited = "";
      table.keys.visit(row, (bytes, from, to) => (visited = latin1Text(bytes.subarray(from, to))), 0);
      return (
        visited !== latin1Text(key) ||
        compareBytes(table.keys.at(row), key) !== 0 ||
        table.find(key) !== row ||
        table.keys.lowerBound(Uint8Array.of(...key, 0)) !== row + 1
      );
    };
    expect(keys.findIndex(isWrong)).toBe(-1);
    expect(table.keys.bytes).toBe(concatBytes(keys).length);
  }
});

test.for([1, 2, 3])("a key is found among revisions that are spread unevenly, seed %i", (seed) => {
  const random = seededRandom(seed);
  const anyKey = (): Uint8Array => {
    const key = rowKey(random.below(2 ** random.below(31)), 0, "");
    // Also revisions that no real store has, and keys that are cut short or of another space.
    if (random.below(10) === 0) key[random.below(5)] = random.below(256);
    return random.below(10) === 0 ? key.subarray(0, random.below(13)) : key;
  };
  const keys = [...new Map(Array.from({ length: 2000 }, anyKey).map((key) => [latin1Text(key), key])).values()].sort(compareBytes);
  const realKeys = keys.filter((key) => latin1Text(key).startsWith("k\0\0\0\0"));
  for (const stored of [keys, realKeys, realKeys.slice(0, 1), []]) {
    const table = tableOf(stored);
    const probes = [...stored.slice(0, 500), ...Array.from({ length: 500 }, anyKey)];
    const lesser = (probe: Uint8Array): number => stored.filter((key) => compareBytes(key, probe) < 0).length;
    expect(probes.map((probe) => table.keys.lowerBound(probe))).toEqual(probes.map(lesser));
  }
  const ranks = keys.map((key) => rankOf(key, 0, key.length));
  expect(ranks).toEqual(ranks.toSorted((a, b) => a - b));
});

test("the stored form has every key, also when it takes many pieces", () => {
  const keys = ascendingKeys(seededRandom(4), 500);
  const table = tableOf(keys);
  expect([...table.encodeInPieces()].length).toBeGreaterThan(5);
  expect(latin1Text(table.encode()) === encodingOf(keys)).toBe(true);
});

test("the rows of one revision take no memory for their keys", () => {
  const table = tableOf(Array.from({ length: 10_000 }, (_, sub) => rowKey(2, sub, "t")));
  expect(table.keys.memoryBytes).toBeLessThan(200);
});

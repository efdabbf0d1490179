import { expect, test } from "vitest";
import { splitRows } from "./split-rows.ts";

test("rows that end one table and begin the next are found, whatever their keys, but not in level 0", () => {
  const tables = [
    "--- level 0 ---",
    " 9:10['a' @ 7 : 1 .. 'b' @ 9 : 0]",
    " 8:10['b' @ 5 : 1 .. 'c' @ 6 : 1]",
    "--- level 1 ---",
    " 1:10['a' @ 1 : 1 .. 'k\\x00\\x0a' .. \\xff' @ 4 : 0]",
    " 2:10['k\\x00\\x0a' .. \\xff' @ 2 : 1 .. 'l' @ 3 : 1]",
    " 3:10['m' @ 1 : 1 .. 'z' @ 4 : 0]",
    "--- level 2 ---",
    " 4:10['z' @ 1 : 1 .. 'zz' @ 1 : 0]",
    "--- level 3 ---",
    "",
  ];
  expect(splitRows(tables.join("\n")).map((key) => Buffer.from(key).toString("latin1"))).toEqual(["k\x00\n' .. \xff"]);
  expect(splitRows("")).toEqual([]);
});

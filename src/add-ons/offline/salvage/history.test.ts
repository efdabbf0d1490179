/**
 * Which entries of a broken log follow a state. Pieces are told as "after index/term: terms of the
 * entries", a term with "+" for an empty entry.
 */
import { expect, test } from "vitest";
import type { LogPiece, PlacedEntry } from "../../../storage/wal/index.ts";
import { committedOf, entriesAfter } from "./history.ts";
import { KnownTerms } from "./links.ts";

function piece(index: number, term: number | undefined, terms: string, commit = 0): LogPiece {
  const entries = terms
    .split(" ")
    .filter((one) => one !== "")
    .map((one, at): PlacedEntry => {
      const isEmpty = one.endsWith("+");
      return { index: index + at + 1, term: Number.parseInt(one, 10), type: "normal", path: "log", offset: 0, bytes: isEmpty ? 0 : 10 };
    });
  return { before: { index, term }, entries, commit };
}

function behind(pieces: readonly LogPiece[], index: number, term: number): string {
  return entriesAfter(pieces, { index, term })
    .map((entry) => `${entry.index}/${entry.term}`)
    .join(" ");
}

test("entries extend a history up to the first gap", () => {
  const pieces = [piece(0, 0, "1+ 1 1"), piece(5, undefined, "1 1")];
  expect(behind(pieces, 0, 0)).toBe("1/1 2/1 3/1");
  expect(behind(pieces, 2, 1)).toBe("3/1");
  // The state bridges the gap.
  expect(behind(pieces, 5, 1)).toBe("6/1 7/1");
  expect(behind(pieces, 7, 1)).toBe("");
});

test("an entry extends a history only after its predecessor in its own log", () => {
  expect(behind([piece(5, 2, "2 2")], 5, 1)).toBe("");
  // Nothing tells what was before it: then a new term must begin as terms do.
  expect(behind([piece(5, undefined, "2 2")], 5, 1)).toBe("");
  expect(behind([piece(5, undefined, "2+ 2")], 5, 1)).toBe("6/2 7/2");
  expect(behind([piece(5, undefined, "1 1")], 5, 2)).toBe("");
});

test("the later version of an entry wins, unless it belongs to another history", () => {
  expect(behind([piece(0, 0, "1+ 1 1 1"), piece(2, 1, "2+ 2")], 0, 0)).toBe("1/1 2/1 3/2 4/2");
  // What a second process has written over the log does not follow what this one wrote.
  expect(behind([piece(0, 0, "1+ 1 1 1"), piece(2, undefined, "2 2 2")], 0, 0)).toBe("1/1 2/1 3/1 4/1");
});

test("the commit index is taken from a log with matching entries", () => {
  const own = piece(0, 0, "1+ 1 1 1 1", 3);
  const history = entriesAfter([own], { index: 0, term: 0 });
  expect(committedOf([own], history)).toBe(3);
  expect(committedOf([own, piece(4, 1, "1", 5)], history)).toBe(5);
  // Another history has committed other entries; both have in common what was before it.
  expect(committedOf([own, piece(4, 1, "2+ 2", 6)], history)).toBe(4);
  expect(committedOf([piece(3, 2, "2 2", 5)], history)).toBe(0);
  expect(committedOf([own], [])).toBe(0);
});

test("terms never go back along a history, so a few of its entries rule out others", () => {
  const terms = new KnownTerms();
  for (const [index, term] of [
    [4, 1],
    [9, 3],
    [12, 3],
  ] as const) {
    terms.add({ index, term });
  }
  const allowed = (index: number): number[] => [1, 2, 3, 4].filter((term) => terms.allow({ index, term }));
  expect([allowed(3), allowed(6), allowed(10), allowed(13)]).toEqual([[1], [1, 2, 3], [3], [3, 4]]);
});

import { expect, test } from "vitest";
import { amount } from "../../../test/support/amounts.ts";
import { compareBytes, utf8Bytes } from "../../base/bytes/bytes.ts";
import { type Random, seededRandom } from "../../base/random.ts";
import { InvalidUseError } from "../errors.ts";
import { type KeyPart, keyPath } from "./key-path.ts";

const CHARACTERS = [..."ab0 -./$%#!&\0\né\uffff😀"];

function randomPart(random: Random): KeyPart {
  const kind = random.below(8);
  if (kind === 7) return random.below(2) === 0;
  if (kind === 6) return (random.below(2001) - 1000) / (1 + random.below(4)) / 10 ** random.below(12);
  if (kind > 2) return Array.from({ length: random.below(4) }, () => CHARACTERS[random.below(CHARACTERS.length)]).join("");
  if (kind === 0) return new Date(random.below(1000) * 10 ** random.below(12) - 1e12);
  const integer = (BigInt(random.below(3)) * 10n ** BigInt(random.below(26)) - BigInt(random.below(2))) * (kind === 1 ? 1n : -1n);
  return Number.isSafeInteger(Number(integer)) ? Number(integer) : integer;
}

function compareParts([a, ...restA]: readonly KeyPart[], [b, ...restB]: readonly KeyPart[]): number {
  const rank = (part: KeyPart | undefined): number =>
    part === undefined ? 0 : part instanceof Date ? 1 : typeof part === "string" ? 4 : typeof part === "boolean" ? 3 : 2;
  if (a === undefined || b === undefined || rank(a) !== rank(b)) return Math.sign(rank(a) - rank(b));
  const order = typeof a === "string" ? compareBytes(utf8Bytes(a), utf8Bytes(b as string)) : Number(a > b) - Number(a < b);
  return Math.sign(order) || compareParts(restA, restB);
}

test("keys sort by their parts, parse back, and have only their own prefixes", () => {
  const random = seededRandom(1);
  const partsAfter = (first: readonly KeyPart[]): KeyPart[] => [
    ...first,
    ...Array.from({ length: 1 + random.below(2) }, () => randomPart(random)),
  ];
  for (let n = 0; n < amount(100_000); n += 1) {
    const a = partsAfter([]);
    const b = partsAfter(a.slice(0, random.below(a.length + 1)));
    const order = Math.sign(compareBytes(utf8Bytes(keyPath(...a)), utf8Bytes(keyPath(...b))));
    const isBelow = b.length > a.length && compareParts(a, b.slice(0, a.length)) === 0;
    expect([keyPath.parse(keyPath(...b)), a, order, keyPath(...b).startsWith(keyPath.prefix(...a))]).toEqual([
      b,
      a,
      compareParts(a, b),
      isBelow,
    ]);
  }
});

test.each<[KeyPart[], string]>([
  [["flags", "acme", "new-checkout"], "flags$/acme$/new-checkout"],
  [["Ann Lee", "5$/%#é"], "Ann%20Lee$/5%24/%25%23é"],
  [["", ""], "$/$"],
  [[0, 9, 10, -1, -10], "#a0/#a9/#b10/#Z8/#Y89"],
  [[1.5, -1.25, 1e-7, false, true], "#a1_5/#Z7_75/#a0_0000001/#~false/#~true"],
  [[2n ** 64n], "#t18446744073709551616"],
  [["audit", new Date(0), 7], "audit$/#1970-01-01T00:00:00.000Z/#a7"],
])("stores %s as %s", (parts, key) => {
  expect(keyPath(...parts)).toBe(key);
  expect(keyPath.parse(key)).toEqual(parts);
});

test.each([
  [],
  [undefined],
  [null],
  [Number.POSITIVE_INFINITY],
  [Number.NaN],
  [2 ** 53],
  [10n ** 26n],
  [new Date(Number.NaN)],
  [new Date(4e14)],
  ["\ud800"],
  [{}],
])("rejects the part %s", (...parts) => expect(() => keyPath(...(parts as KeyPart[]))).toThrow(InvalidUseError));

test.each(["", "a$/", "a$b", "a b", "%zz", "%41", "#", "#b7", "#a07", "#Z9", "#2027-01-04", undefined])("does not parse %s", (key) => {
  expect(() => keyPath.parse(key as string)).toThrow(InvalidUseError);
});

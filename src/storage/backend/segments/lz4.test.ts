/** Compares the codec with a literal reading of the LZ4 block format. */
import { expect, it } from "vitest";
import { amount } from "../../../../test/support/amounts.ts";
import { noise, prose } from "../../../../test/support/segment-machine.ts";
import { concatBytes, EMPTY_BYTES, equalBytes } from "../../../base/bytes/bytes.ts";
import { type Random, seededRandom } from "../../../base/random.ts";
import { DICTIONARY_BYTES_MAX, lz4 } from "./lz4.ts";

const PIECE_BYTES = 32 << 10;
const GUARD = 0xa5;

/** Undefined if the block is invalid, or its result would exceed `size`. */
function referenceBlock(block: Uint8Array, dictionary: Uint8Array, size: number): Uint8Array | undefined {
  const out = new Uint8Array(dictionary.length + size);
  out.set(dictionary);
  let to = dictionary.length;
  let at = 0;
  const lengthFrom = (bits: number): number => {
    let length = bits;
    for (let byte = bits === 15 ? 255 : 0; byte === 255; length += byte) byte = block[at++] ?? Number.NaN;
    return length;
  };
  while (at < block.length) {
    const token = block[at++] as number;
    const literals = lengthFrom(token >> 4);
    if (!(at + literals <= block.length && to + literals <= out.length)) return undefined;
    for (let n = 0; n < literals; n += 1) out[to++] = block[at++] as number;
    if (at === block.length) return to === out.length ? out.subarray(dictionary.length) : undefined;
    const offset = (block[at++] as number) + 256 * (block[at++] ?? Number.NaN);
    const end = to + lengthFrom(token & 15) + 4;
    if (!(offset > 0 && offset <= to && end <= out.length)) return undefined;
    for (; to < end; to += 1) out[to] = out[to - offset] as number;
  }
  return undefined;
}

function reference(stored: Uint8Array, dictionary: Uint8Array, size: number): Uint8Array | undefined {
  const pieces: Uint8Array[] = [];
  let at = 0;
  for (let left = size; left > 0; left -= PIECE_BYTES) {
    const end = at + 2 + (stored[at] ?? Number.NaN) + 256 * (stored[at + 1] ?? Number.NaN);
    const piece = end <= stored.length ? referenceBlock(stored.subarray(at + 2, end), dictionary, Math.min(left, PIECE_BYTES)) : undefined;
    if (piece === undefined) return undefined;
    pieces.push(piece);
    at = end;
  }
  return at === stored.length ? concatBytes(pieces) : undefined;
}

function compress(value: Uint8Array, dictionary: Uint8Array): Uint8Array {
  const target = new Uint8Array(2 * value.length + 64);
  return target.subarray(0, lz4().compress(value, dictionary, target, 0, target.length));
}

function decompress(stored: Uint8Array, dictionary: Uint8Array, size: number): Uint8Array | undefined {
  const target = new Uint8Array(size + 32).fill(GUARD);
  const isValid = lz4().decompress(stored, 0, dictionary, target, size);
  expect(target.subarray(size).every((byte) => byte === GUARD)).toBe(true);
  return isValid ? target.subarray(0, size) : undefined;
}

/** A mix of text, noise, short periods and parts of the dictionary. Many end near a piece's end. */
function sampleOf(random: Random): { value: Uint8Array; dictionary: Uint8Array } {
  const dictionary = prose(random, [0, random.below(100), DICTIONARY_BYTES_MAX][random.below(3)] as number);
  const size = [1 + random.below(40), 1 + random.below(5000), PIECE_BYTES * (1 + random.below(2)) - 20 + random.below(40)][
    random.below(3)
  ] as number;
  const parts: Uint8Array[] = [];
  for (let left = size; left > 0; left -= parts.at(-1)?.length ?? 0) {
    const length = 1 + random.below(random.below(8) === 0 ? left : Math.min(left, 600));
    const kind = random.below(4);
    if (kind === 0) parts.push(noise(random, length));
    else if (kind === 1) parts.push(prose(random, length));
    else if (kind === 2) parts.push(Buffer.alloc(length, noise(random, 1 + random.below(10))));
    else parts.push(dictionary.subarray(random.below(dictionary.length + 1)).subarray(0, length));
  }
  return { value: concatBytes(parts), dictionary };
}

function areSame(a: Uint8Array | undefined, b: Uint8Array | undefined): boolean {
  return a === undefined || b === undefined ? a === b : equalBytes(a, b);
}

it("decompresses what it has compressed, and so does the reference", () => {
  for (let seed = 0; seed < amount(2000); seed += 1) {
    const { value, dictionary } = sampleOf(seededRandom(seed));
    const stored = compress(value, dictionary);
    const results = [decompress(stored, dictionary, value.length), reference(stored, dictionary, value.length)];
    expect(
      results.map((result) => areSame(result, value)),
      `seed ${seed}`,
    ).toEqual([true, true]);
  }
});

it("accepts damaged input only if the reference does, and writes nothing past the value", () => {
  const outcomes = { accepted: 0, rejected: 0 };
  for (let seed = 0; seed < amount(1000); seed += 1) {
    const random = seededRandom(seed);
    const { value, dictionary } = sampleOf(random);
    const intact = compress(value, dictionary);
    for (let kind = 0; kind < 6; kind += 1) {
      const stored = intact.slice(0, kind === 0 ? random.below(intact.length) : undefined);
      const at = random.below(intact.length);
      if (kind === 1) stored[at] = random.below(256);
      if (kind === 2) stored.fill(255, at, at + random.below(intact.length));
      if (kind === 3) stored.set(noise(random, Math.min(16, intact.length - at)), at);
      const size = kind === 4 ? 1 + random.below(2 * value.length) : value.length;
      const given = kind === 5 ? EMPTY_BYTES : dictionary;
      const result = decompress(stored, given, size);
      expect(areSame(result, reference(stored, given, size)), `seed ${seed}, damage ${kind}`).toBe(true);
      outcomes[result === undefined ? "rejected" : "accepted"] += 1;
    }
  }
  expect(Math.min(outcomes.accepted, outcomes.rejected)).toBeGreaterThan(amount(1000) / 2);
});

it("reports a result that does not fit, and writes nothing past the limit", () => {
  const target = new Uint8Array(2000).fill(GUARD);
  expect(lz4().compress(noise(seededRandom(1), 1000), EMPTY_BYTES, target, 0, 900)).toBe(-1);
  expect(target.subarray(900).every((byte) => byte === GUARD)).toBe(true);
});

it("reads a block that the lz4_flex library wrote with a dictionary", () => {
  const block = Buffer.from("0f3e000f2f61620200ff180f670105b02c2273706563223a7b7d7d", "hex");
  const dictionary = Buffer.from('{"kind":"Pod","metadata":{"name":"web","namespace":"default"}}');
  const value = `{"kind":"Pod","metadata":{"name":"${"ab".repeat(150)}","namespace":"default"},"spec":{}}`;
  const result = decompress(concatBytes([Uint8Array.of(block.length, 0), block]), dictionary, value.length);
  expect(Buffer.from(result ?? []).toString()).toBe(value);
});

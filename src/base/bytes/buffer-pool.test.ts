import { expect, onTestFinished, test } from "vitest";
import { BufferPool, POISON, setFullPoison } from "./buffer-pool.ts";

const MIB = 1 << 20;

test("a released buffer is overwritten, and is then lent again", () => {
  const pool = new BufferPool(MIB);
  const first = pool.copy(new Uint8Array(8000).fill(7));
  first.release();
  expect(new Set(first.bytes)).toEqual(new Set([POISON]));
  expect(pool.take(8100).bytes.buffer).toBe(first.bytes.buffer);
});

function released(length: number): Buffer {
  const lent = new BufferPool(MIB).copy(new Uint8Array(length));
  lent.release();
  return Buffer.from(lent.bytes);
}

test("in tests, no byte of a long buffer survives its release", () => {
  expect(new Set(released(65_536))).toEqual(new Set([POISON]));
});

test("in production, no 512 bytes of a long buffer survive its release", () => {
  setFullPoison(false);
  onTestFinished(() => setFullPoison(true));
  expect(released(100_000).includes(Buffer.alloc(512))).toBe(false);
});

test("a second release neither touches the next owner's bytes nor lends them twice", () => {
  const pool = new BufferPool(MIB);
  const first = pool.take(100);
  first.release();
  const second = pool.copy(Uint8Array.of(1, 2, 3));
  first.release();
  expect([...second.bytes]).toEqual([1, 2, 3]);
  expect(pool.take(3).bytes.buffer).not.toBe(second.bytes.buffer);
});

test("a buffer has the requested length, and keeps at most a quarter more alive", () => {
  const pool = new BufferPool(8 * MIB);
  for (let length = 256; length < 3 * MIB; length = Math.floor(length * 1.07) + 1) {
    const lent = pool.take(length);
    expect(lent.bytes.length).toBe(length);
    expect(lent.bytes.buffer.byteLength).toBeLessThanOrEqual(1.25 * length);
    lent.release();
  }
});

/** The number of buffers that come back after `count` were in use together. */
function reused(pool: BufferPool, count: number, length: number): number {
  const loans = Array.from({ length: count }, () => pool.take(length));
  for (const lent of loans) lent.release();
  const memories = new Set(loans.map(({ bytes }) => bytes.buffer));
  const again = Array.from({ length: count }, () => pool.take(length));
  for (const lent of again) lent.release();
  return again.filter(({ bytes }) => memories.has(bytes.buffer)).length;
}

test("a pool keeps no more than its limit, and follows a change of the load", () => {
  const pool = new BufferPool(MIB);
  expect(reused(pool, 100, 65_536)).toBe(15);
  expect(reused(pool, 100, 8192)).toBe(100);
  expect(reused(pool, 1, 2 * MIB)).toBe(0);
});

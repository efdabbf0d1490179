import { expect, test } from "vitest";
import { collectsOften, growingPercent, isQuietLoad, mayYoungGrow } from "./gc-tuning.ts";

test("a small heap may grow by 64 MB between collections, and a large one uses V8's default", () => {
  const MB = 1024 * 1024;
  const GB = 1024 * MB;
  for (const heap of [8, 16, 20, 64, 100]) {
    const room = (heap * growingPercent(heap * MB, 8 * GB)) / 100;
    expect(room).toBeGreaterThan(63);
    expect(room).toBeLessThan(65);
  }
  expect(growingPercent(0, 8 * GB)).toBe(growingPercent(8 * MB, 8 * GB));
  expect([110, 1000].map((heap) => growingPercent(heap * MB, 8 * GB))).toEqual([0, 0]);
  // In a small container it is a sixteenth of the memory.
  expect([20, 40].map((heap) => growingPercent(heap * MB, 256 * MB))).toEqual([80, 0]);
});

test("a member that is starved of CPU does not count as quiet", () => {
  expect([isQuietLoad(0.05, 0.1), isQuietLoad(0.05, 0.95), isQuietLoad(0.3, 0.3)]).toEqual([true, false, false]);
});

test("a member collects often only without a lasting load, and if it is small or short of memory", () => {
  const often = (busyMs: number, residentMb: number, memoryMb: number): boolean => collectsOften(busyMs, residentMb * 1e6, memoryMb * 1e6);
  expect([often(0, 100, 8000), often(1000, 100, 8000), often(0, 300, 512)]).toEqual([true, true, true]);
  expect([often(1500, 100, 8000), often(0, 300, 8000), often(1500, 300, 512)]).toEqual([false, false, false]);
});

test("a burst grows only a small young generation, and a lasting load grows any", () => {
  const growsAt = (mebibytes: number): boolean[] =>
    [0, 500, 15_000].map((busyMs) => mayYoungGrow(mebibytes * 1024 ** 2, busyMs, 1024 ** 3));
  expect(growsAt(1)).toEqual([false, true, true]);
  expect(growsAt(4)).toEqual([false, false, true]);
});

test("the young generation stays small if the free heap could not hold a large one", () => {
  expect([1, 4].map((mebibytes) => mayYoungGrow(mebibytes * 1024 ** 2, 15_000, 40 * 1024 ** 2))).toEqual([true, false]);
});

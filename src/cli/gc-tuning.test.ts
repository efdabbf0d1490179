import { expect, test } from "vitest";
import { growingPercent } from "./gc-tuning.ts";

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

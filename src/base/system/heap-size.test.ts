import { expect, it, onTestFinished, vi } from "vitest";
import { chosenHeapBytes, largerHeapMiB } from "./heap-size.ts";

const GIB = 1024 ** 3;

it("reads the last --max-old-space-size", () => {
  expect(chosenHeapBytes("", ["--inspect"])).toBeUndefined();
  expect(chosenHeapBytes("--max-old-space-size=1024", [])).toBe(GIB);
  expect(chosenHeapBytes("--max-old-space-size=1024", ["--max_old_space_size=2048"])).toBe(2 * GIB);
});

it("requests a larger heap only for a large quota on a large machine, unless a size was chosen", () => {
  onTestFinished(() => void vi.unstubAllEnvs());
  vi.stubEnv("NODE_OPTIONS", "");
  const wanted = (quota: number, memory: number): number | undefined => largerHeapMiB(quota * GIB, memory * GIB, () => 4 * GIB);
  expect([wanted(0, 64), wanted(2, 64), wanted(8, 8), wanted(8, 16), wanted(8, 64), wanted(-1, 64)]).toEqual([
    ...[undefined, undefined, undefined],
    ...[8192, 12_288, 32_768],
  ]);
  vi.stubEnv("NODE_OPTIONS", "--max-old-space-size=100");
  expect(wanted(8, 64)).toBeUndefined();
});

import { expect, it, onTestFinished, vi } from "vitest";
import { chosenHeapBytes, clientThreadYoungMiB, largerHeapMiB, smallerHeapOptions } from "./heap-size.ts";

const GIB = 1024 ** 3;

it("reads the last --max-old-space-size", () => {
  expect(chosenHeapBytes("", ["--inspect"])).toBeUndefined();
  expect(chosenHeapBytes("--max-old-space-size=1024", [])).toBe(GIB);
  expect(chosenHeapBytes("--max-old-space-size=1024", ["--max_old_space_size=2048"])).toBe(2 * GIB);
  // Otherwise the command would replace its process again and again.
  expect(chosenHeapBytes("--max-old-space-size=1024", ["--max-old-space-size=0"])).toBe(GIB);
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

it("requests a smaller heap only for a limit that Node has not seen", () => {
  onTestFinished(() => void vi.unstubAllEnvs());
  vi.stubEnv("NODE_OPTIONS", "");
  expect(smallerHeapOptions(GIB / 8, 16 * GIB)).toBe("--max-old-space-size=256 --max-semi-space-size=1");
  expect(smallerHeapOptions(2 * GIB, 16 * GIB)).toBe("--max-old-space-size=1024 --max-semi-space-size=8");
  expect([smallerHeapOptions(GIB, GIB), smallerHeapOptions(8 * GIB, 64 * GIB)]).toEqual([undefined, undefined]);
  // The process that has started again must not do so a second time.
  vi.stubEnv("NODE_OPTIONS", "--max-old-space-size=256");
  expect(smallerHeapOptions(GIB / 8, 16 * GIB)).toBeUndefined();
});

it("gives a client thread a smaller young generation in a small container", () => {
  expect([GIB / 8, GIB, 2 * GIB, 64 * GIB].map((memory) => clientThreadYoungMiB(memory))).toEqual([3, 12, 24, 24]);
});

import { expect, it, onTestFinished, vi } from "vitest";
import { clientThreadYoungMiB, heapOptions, largerHeapMiB, smallerHeapOptions } from "./heap-size.ts";

const GIB = 1024 ** 3;

it("reads the last value of each heap option", () => {
  expect(heapOptions("--inspect")).toEqual({});
  expect(heapOptions("--max-old-space-size=1024 --max_old_space_size=2048")).toEqual({ "max-old-space-size": 2048 });
  // Otherwise the command would replace its process again and again.
  expect(heapOptions("--max-old-space-size=1024 --max-old-space-size=0")).toEqual({ "max-old-space-size": 1024 });
  expect(heapOptions("--max-old-space-size-percentage 2.5")).toEqual({ "max-old-space-size-percentage": 2.5 });
});

it("requests a larger heap only for a large quota on a large machine, unless a size was chosen", () => {
  onTestFinished(() => void vi.unstubAllEnvs());
  vi.stubEnv("NODE_OPTIONS", "");
  const wanted = (quota: number, memory: number): number | undefined => largerHeapMiB(quota * GIB, memory * GIB, () => 4 * GIB);
  expect([wanted(0, 64), wanted(2, 64), wanted(8, 8), wanted(8, 16), wanted(8, 64), wanted(-1, 64)]).toEqual([
    ...[undefined, undefined, undefined],
    ...[8192, 12_288, 32_768],
  ]);
  for (const option of ["--max-old-space-size=100", "--max-old-space-size-percentage=10", "--max-heap-size=100"]) {
    vi.stubEnv("NODE_OPTIONS", option);
    expect(wanted(8, 64), option).toBeUndefined();
  }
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

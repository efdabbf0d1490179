import { totalmem } from "node:os";
import { expect, test } from "vitest";
import { memoryBytes } from "../base/system/memory.ts";
import { memoryBudget } from "./memory-budget.ts";

const MIB = 1024 ** 2;

test("the caches follow the memory there is, between their bounds", () => {
  expect([128 * MIB, 1024 * MIB, 8192 * MIB, 65_536 * MIB].map((bytes) => Number(memoryBudget(bytes).rangeCacheBytes) / MIB)).toEqual([
    5, 61, 256, 256,
  ]);
  expect([128 * MIB, 8192 * MIB].map((bytes) => memoryBudget(bytes).valueCacheBytes / MIB)).toEqual([5, 64]);
  expect(memoryBytes()).toBeGreaterThan(0);
  expect(memoryBytes()).toBeLessThanOrEqual(totalmem());
});

test.each([128, 512, 4096])("the pool takes at most a fifth of %i MiB, and at least a tenth", (mebibytes) => {
  const share = memoryBudget(mebibytes * 2 ** 20).poolBytes / (mebibytes * 2 ** 20);
  expect(share).toBeLessThanOrEqual(0.2);
  expect(share).toBeGreaterThan(0.1);
});

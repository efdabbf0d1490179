import { totalmem } from "node:os";
import { expect, test } from "vitest";
import { memoryBytes } from "../base/system/memory.ts";
import { rangeCacheBytesFor, valueCacheBytesFor } from "./memory-limit.ts";

const MIB = 1024 ** 2;

test("the caches follow the memory there is, between their bounds", () => {
  expect([128 * MIB, 1024 * MIB, 8192 * MIB, 65_536 * MIB].map((bytes) => rangeCacheBytesFor(bytes) / MIB)).toEqual([16, 64, 256, 256]);
  expect([128 * MIB, 8192 * MIB].map((bytes) => valueCacheBytesFor(bytes, 64 * MIB) / MIB)).toEqual([8, 64]);
  expect(memoryBytes()).toBeGreaterThan(0);
  expect(memoryBytes()).toBeLessThanOrEqual(totalmem());
});

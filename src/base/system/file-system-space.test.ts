import { expect, test } from "vitest";
import { fileSystemSpace } from "./file-system-space.ts";

test("a file system that reports no blocks has an unknown size, but a full one has no free space", async () => {
  const reporting = (blocks: number) => fileSystemSpace("/", async () => ({ frsize: 4096, blocks, bavail: 0 }));
  expect(await reporting(0)).toBeUndefined();
  expect(await reporting(2)).toEqual({ freeBytes: 0, totalBytes: 8192 });
});

test("virtiofs counts its blocks in f_frsize", async () => {
  const space = await fileSystemSpace("/", async () => ({ bsize: 256 * 4096, frsize: 4096, blocks: 10, bavail: 3 }));
  expect(space).toEqual({ freeBytes: 3 * 4096, totalBytes: 10 * 4096 });
});

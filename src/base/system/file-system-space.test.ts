import { statfs } from "node:fs/promises";
import { tmpdir } from "node:os";
import { expect, test } from "vitest";
import { fileSystemSpace } from "./file-system-space.ts";
import { linuxKoffi } from "./koffi.ts";

test("a file system that reports no blocks has an unknown size, but a full one has no free space", async () => {
  const reporting = (blocks: number) => fileSystemSpace("/", async () => ({ type: 0, bsize: 4096, blocks, bavail: 0 }));
  expect(await reporting(0)).toBeUndefined();
  expect(await reporting(2)).toEqual({ freeBytes: 0, totalBytes: 8192 });
});

test("virtiofs counts its blocks in f_frsize", async ({ skip }) => {
  skip(linuxKoffi() === undefined, "this system cannot read f_frsize");
  const { bsize } = await statfs(tmpdir());
  const space = await fileSystemSpace(tmpdir(), async () => ({ type: 0x65735546, bsize: 256 * bsize, blocks: 10, bavail: 3 }));
  expect(space).toEqual({ freeBytes: 3 * bsize, totalBytes: 10 * bsize });
});

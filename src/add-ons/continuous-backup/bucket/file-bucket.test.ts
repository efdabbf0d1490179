import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Readable } from "node:stream";
import { expect, onTestFinished, test, vi } from "vitest";
import { systemDisk } from "../../../base/system/disk.ts";
import { FileBucket } from "./file-bucket.ts";

test("only the first write to a folder fsyncs its parents, also if another process created it", async () => {
  const root = mkdtempSync(join(tmpdir(), "holdfast-bucket-"));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const [directory, folder] = [join(root, "bucket"), join(root, "bucket", "log")];
  mkdirSync(folder, { recursive: true });
  const syncDirectory = vi.fn(systemDisk().syncDirectory);
  const bucket = new FileBucket(directory, "member", { ...systemDisk(), syncDirectory });
  for (const path of ["log/1", "log/2"]) await bucket.put(path, Readable.from([Uint8Array.of(1)]), new AbortController().signal);
  expect(syncDirectory.mock.calls.flat()).toEqual([directory, root, folder, folder]);
});

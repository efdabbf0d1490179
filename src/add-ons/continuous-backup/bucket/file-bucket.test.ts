import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { Readable } from "node:stream";
import { expect, onTestFinished, test } from "vitest";
import { systemDisk } from "../../../base/system/disk.ts";
import type { BucketUser } from "./bucket.ts";
import { FileBucket } from "./file-bucket.ts";

const { signal } = new AbortController();

/** A bucket in which another process has left `log/0`, and may not have fsynced anything. */
function inheritedBucket({ user = "member" as BucketUser, suffix = "", parentError = "" } = {}) {
  const root = mkdtempSync(join(tmpdir(), "holdfast-bucket-"));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const [directory, folder] = [join(root, "bucket"), join(root, "bucket", "log")];
  mkdirSync(folder, { recursive: true });
  writeFileSync(join(folder, "0"), "");
  const fsynced: string[] = [];
  const syncDirectory = async (path: string): Promise<void> => {
    if (path === root && parentError !== "") throw Object.assign(new Error(parentError), { code: parentError });
    fsynced.push(path);
  };
  const bucket = new FileBucket(directory + suffix, user, { ...systemDisk(), syncDirectory });
  const put = (path: string): Promise<void> => bucket.put(path, Readable.from([Uint8Array.of(1)]), signal);
  return { root, directory, folder, fsynced, bucket, put };
}

test.each(["", "/"])("only the first write to a folder fsyncs its ancestors, if the directory ends with %j", async (suffix) => {
  const { root, directory, folder, fsynced, put } = inheritedBucket({ suffix });
  await put("log/1");
  expect(fsynced.splice(0)).toEqual(expect.arrayContaining([folder, directory, root, dirname(root)]));
  await put("log/2");
  expect(fsynced).toEqual([folder]);
});

test.each(["EACCES", "EINVAL", "ENOTSUP"])("a write succeeds if the fsync of the bucket's parent fails with %s", async (parentError) => {
  const { bucket, put } = inheritedBucket({ parentError });
  await put("log/1");
  expect(await bucket.list("log", signal)).toContain("1");
});

test("a write fails if the fsync of the bucket's parent reports an I/O error", async () => {
  await expect(inheritedBucket({ parentError: "EIO" }).put("log/1")).rejects.toMatchObject({ code: "EIO" });
});

test("a member fsyncs a folder that it lists, and a tool does not", async () => {
  const [member, tool] = [inheritedBucket(), inheritedBucket({ user: "tool" })];
  for (const { bucket } of [member, tool]) expect(await bucket.list("log", signal)).toEqual(["0"]);
  expect([member.fsynced, tool.fsynced]).toEqual([[member.folder], []]);
});

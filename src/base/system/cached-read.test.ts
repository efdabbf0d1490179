import { closeSync, existsSync, mkdtempSync, openSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { cachedReadWith, systemCachedRead } from "./cached-read.ts";
import type { Koffi } from "./koffi.ts";

const ERRNO = { EINTR: 4, EAGAIN: 11, EOPNOTSUPP: 95 };

test.for([
  { count: 8, errno: 0, outcome: "read" },
  { count: 3, errno: 0, outcome: "miss" },
  { count: 0, errno: 0, outcome: "miss" },
  { count: -1, errno: ERRNO.EAGAIN, outcome: "miss" },
  { count: -1, errno: ERRNO.EOPNOTSUPP, outcome: "unsupported" },
])("a result of $count with errno $errno for 8 bytes is $outcome", ({ count, errno, outcome }) => {
  const koffi: Koffi = { load: () => ({ func: () => () => count }), errno: () => errno, address: () => 0n, os: { errno: ERRNO } };
  expect(cachedReadWith(koffi, 0)(3, 0, new Uint8Array(8))).toBe(outcome);
});

const read = systemCachedRead();

test.for([tmpdir(), "/dev/shm"].filter(existsSync))(
  "a file in %s gives exactly the requested bytes, or none if it rejects the flag",
  (parent, { skip }) => {
    skip(read === undefined, "this system has no such read");
    const directory = mkdtempSync(join(parent, ".holdfast-cached-"));
    onTestFinished(() => rmSync(directory, { recursive: true }));
    writeFileSync(join(directory, "file"), "0123456789");
    const fd = openSync(join(directory, "file"), "r");
    onTestFinished(() => closeSync(fd));
    const buffer = Buffer.from("........");
    const outcomes = [read?.(fd, 3, buffer.subarray(2, 6)), buffer.toString(), read?.(fd, 8, new Uint8Array(4))];
    expect(outcomes).toEqual(outcomes[0] === "read" ? ["read", "..3456..", "miss"] : ["unsupported", "........", "unsupported"]);
  },
);

import { spawnSync } from "node:child_process";
import { closeSync, existsSync, mkdtempSync, openSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import {
  CACHESTAT,
  CachedReads,
  CHECKS_PER_SURVEY,
  FilePages,
  KNOWN_MS,
  MISSES_MAX,
  PAST_THE_END,
  systemCachedReads,
} from "./cached-read.ts";
import type { Koffi } from "./koffi.ts";

const ERRNO = { EINTR: 4, EAGAIN: 11, EOPNOTSUPP: 95 };
const PREADV2 = 0;

/** `cachedPages` is undefined for a kernel without `cachestat`. */
function fakeKernel(kernel: { count: number; errno?: number; cachedPages?: number | undefined }, mayUseCachestat = true) {
  const calls = { preadv2: 0, cachestat: 0 };
  const syscall = (number?: unknown, _fd?: unknown, _range?: unknown, counts?: unknown, position?: unknown): number => {
    if (number === undefined) return 4096;
    if (position === PAST_THE_END) return kernel.errno === ERRNO.EOPNOTSUPP ? -1 : 0;
    calls[number === CACHESTAT ? "cachestat" : "preadv2"] += 1;
    if (number === PREADV2) return kernel.count;
    (counts as Uint32Array)[0] = kernel.cachedPages ?? 0;
    return kernel.cachedPages === undefined ? -1 : 0;
  };
  const func = () => Object.assign(syscall, { async: syscall });
  const koffi: Koffi = { load: () => ({ func }), errno: () => kernel.errno ?? 0, address: () => 0n, os: { errno: ERRNO } };
  return { calls, reads: new CachedReads(koffi, PREADV2, mayUseCachestat) };
}

test.for([
  { count: 8, errno: 0, outcome: "read" },
  { count: 3, errno: 0, outcome: "miss" },
  { count: 0, errno: 0, outcome: "miss" },
  { count: -1, errno: ERRNO.EAGAIN, outcome: "miss" },
  { count: -1, errno: ERRNO.EOPNOTSUPP, outcome: "unsupported" },
])("a result of $count with errno $errno for 8 bytes is $outcome", ({ count, errno, outcome }) => {
  expect(fakeKernel({ count, errno }).reads.read(3, new FilePages(), 0, new Uint8Array(8))).toBe(outcome);
});

test.for([
  { position: 4088, cachedPages: 0, preadv2: 0 },
  { position: 4088, cachedPages: 1, preadv2: 1 },
  { position: 4089, cachedPages: 1, preadv2: 0 },
  { position: 4089, cachedPages: 2, preadv2: 1 },
])("8 bytes at $position with $cachedPages cached pages take $preadv2 reads", ({ position, cachedPages, preadv2 }) => {
  const { reads, calls } = fakeKernel({ count: 8, cachedPages });
  expect(reads.read(3, new FilePages(), position, new Uint8Array(8))).toBe(preadv2 === 0 ? "miss" : "read");
  expect(calls.preadv2).toBe(preadv2);
});

test("a file system that rejects the flag is recognized although cachestat finds no page, as on overlayfs", () => {
  const { reads } = fakeKernel({ count: -1, errno: ERRNO.EOPNOTSUPP, cachedPages: 0 });
  expect(reads.read(3, new FilePages(), 0, new Uint8Array(8))).toBe("unsupported");
});

test.for([true, false])("without cachestat (allowed: %s), misses stay few reads ahead of the thread pool", (mayUseCachestat) => {
  const kernel = { count: -1, errno: ERRNO.EAGAIN };
  const { reads, calls } = fakeKernel(kernel, mayUseCachestat);
  const readMany = (): string[] => Array.from({ length: 100 }, (_, fd) => reads.read(fd, new FilePages(), 0, new Uint8Array(8)));
  readMany();
  expect(calls.preadv2).toBe(MISSES_MAX);
  reads.onPoolRead();
  readMany();
  expect(calls.preadv2).toBe(MISSES_MAX + 1);
  reads.onPoolRead();
  kernel.count = 8;
  expect(readMany()).not.toContain("miss");
  expect(calls.cachestat > 0).toBe(mayUseCachestat);
});

test("a file that is wholly cached needs no checks, until a read misses or time has passed", () => {
  const now = vi.spyOn(performance, "now").mockReturnValue(0);
  onTestFinished(() => now.mockRestore());
  const kernel = { count: 8, cachedPages: 1 };
  const { reads, calls } = fakeKernel(kernel);
  const pages = new FilePages();
  const checksOf = (count: number): number => {
    calls.cachestat = 0;
    for (let n = 0; n < count; n += 1) reads.read(3, pages, 0, new Uint8Array(8));
    return calls.cachestat;
  };
  checksOf(CHECKS_PER_SURVEY);
  expect(checksOf(10)).toBe(0);
  now.mockReturnValue(KNOWN_MS);
  expect(checksOf(10)).toBe(10);
  checksOf(CHECKS_PER_SURVEY);
  Object.assign(kernel, { count: 0, cachedPages: 0 });
  calls.preadv2 = 0;
  expect([checksOf(1000), calls.preadv2]).toEqual([999, 1]);
});

const reads = systemCachedReads();
const read = reads?.read.bind(reads);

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
    const outcomes = [
      read?.(fd, new FilePages(), 3, buffer.subarray(2, 6)),
      buffer.toString(),
      read?.(fd, new FilePages(), 8, new Uint8Array(4)),
    ];
    expect(outcomes).toEqual(outcomes[0] === "read" ? ["read", "..3456..", "miss"] : ["unsupported", "........", "unsupported"]);
  },
);

test("a process survives a seccomp filter that kills for cachestat", ({ skip }) => {
  skip(read === undefined, "this system has no such read");
  // A BPF program: load the call's number, and kill the process if it is cachestat.
  const filter = [0x20, 0, 0x01000015, CACHESTAT, 0x06, 0x80000000, 0x06, 0x7fff0000];
  const script = `
    const koffi = (await import("./koffi.ts")).linuxKoffi();
    const prctl = koffi.load(null).func("int prctl(int, long, const void *, long, long)");
    const [NO_NEW_PRIVS, SET_SECCOMP, MODE_FILTER] = [38, 22, 2];
    const filter = new Uint32Array(new ArrayBuffer(32));
    filter.set([${filter}]);
    prctl(NO_NEW_PRIVS, 1, null, 0, 0);
    if (prctl(SET_SECCOMP, MODE_FILTER, BigUint64Array.of(4n, koffi.address(filter)), 0, 0) !== 0) process.exit(2);
    const { FilePages, systemCachedReads } = await import("./cached-read.ts");
    systemCachedReads().read(fs.openSync(process.execPath), new FilePages(), 0, new Uint8Array(8));`;
  const { status, signal, stderr } = spawnSync(process.execPath, ["--input-type=module", "-e", script], {
    cwd: import.meta.dirname,
    env: {},
  });
  expect({ status, signal }, String(stderr)).toEqual({ status: 0, signal: null });
});

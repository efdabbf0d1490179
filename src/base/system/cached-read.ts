/**
 * Reads from the page cache on the calling thread. Node cannot, so this needs the optional package
 * koffi.
 *
 * `preadv2` with `RWF_NOWAIT` does not wait for a missing page. But recent Linux starts to read that
 * page inside the call, and waits there while the device's queue is full.
 *
 * Invariants:
 * 1. `preadv2` is called only for pages that `cachestat` (Linux 6.5) has found in the cache,
 *    within {@link KNOWN_MS} and since the file's last miss.
 * 2. Without `cachestat`, misses are at most {@link MISSES_MAX} ahead of the thread pool's reads,
 *    across all files. They cannot fill the device's queue, although other I/O still can.
 */
import { readFileSync } from "node:fs";
import { type Koffi, linuxKoffi } from "./koffi.ts";

const RWF_NOWAIT = 8;
/** Older versions of musl have no function `preadv2`, so it is called by its number. */
const PREADV2: Partial<Record<string, number>> = { x64: 327, arm64: 286 };
export const CACHESTAT = 451;
/** A device's queue usually holds 64 requests or more. */
export const MISSES_MAX = 16;
const TWO_32 = 2 ** 32;
/** A check adds a third to a small read. So after this many, one check covers the whole file. */
export const CHECKS_PER_SURVEY = 128;
/** A larger file is surveyed less often, because that takes time for each page. */
const SURVEYED_BYTES_PER_CHECK = 64 << 10;
export const KNOWN_MS = 250;
/** A read here starts no I/O, and shows whether the file system accepts `RWF_NOWAIT`. */
export const PAST_THE_END = 2 ** 52;

/** What is known of an open file's pages. */
export class FilePages {
  acceptsFlag: boolean | undefined;
  hasCachestat = true;
  /** The file has at least this size. `fstat` could wait for a network file system. */
  sizeBytes = 0;
  /** Since the last miss or survey. */
  checks = 0;
  /** So much of the file's start counts as cached, until that time. */
  knownBytes = 0;
  knownUntilMs = 0;
}

export class CachedReads {
  readonly #koffi: Koffi;
  readonly #preadv2: number;
  readonly #syscall: (...args: unknown[]) => number;
  readonly #cachestat: ((...args: unknown[]) => number) | undefined;
  readonly #pageBytes: number;
  /** The structs of both calls, as pairs of little-endian 32-bit words, which need no BigInt. */
  readonly #vector = new Uint32Array(4);
  readonly #range = new Uint32Array(4);
  readonly #counts = new Uint32Array(10);
  /** Most reads use the same buffer, and looking up its address costs as much as `cachestat`. */
  readonly #addresses = new WeakMap<ArrayBufferLike, number>();
  #misses = 0;

  constructor(koffi: Koffi, preadv2: number, mayUseCachestat: boolean) {
    const library = koffi.load(null);
    this.#koffi = koffi;
    this.#preadv2 = preadv2;
    this.#syscall = library.func("long syscall(long, long, const void *, long, long, long, long)");
    this.#cachestat = mayUseCachestat ? library.func("long syscall(long, long, const void *, void *, long)") : undefined;
    this.#pageBytes = library.func("int getpagesize()")();
  }

  /** `unsupported` is final for that file. tmpfs and overlayfs, for example, reject the flag. */
  read(fd: number, pages: FilePages, position: number, into: Uint8Array): "read" | "miss" | "unsupported" {
    if (into.length === 0) return "read";
    // On overlayfs, `cachestat` never finds a page, so no other read would notice.
    pages.acceptsFlag ??= this.#read(fd, PAST_THE_END, into) !== "unsupported";
    if (!pages.acceptsFlag) return "unsupported";
    const isTried = this.#mayRead(fd, pages, position, into.length);
    const outcome = isTried ? this.#read(fd, position, into) : "miss";
    if (isTried && outcome === "miss") this.#misses = Math.min(MISSES_MAX, this.#misses + 1);
    if (outcome !== "read") [pages.checks, pages.knownBytes] = [0, 0];
    return outcome;
  }

  #mayRead(fd: number, pages: FilePages, position: number, length: number): boolean {
    const end = position + length;
    if (end <= pages.knownBytes && performance.now() < pages.knownUntilMs) return true;
    pages.sizeBytes = Math.max(pages.sizeBytes, end);
    pages.checks += 1;
    if (pages.hasCachestat && pages.checks >= Math.max(CHECKS_PER_SURVEY, pages.sizeBytes / SURVEYED_BYTES_PER_CHECK)) {
      pages.checks = 0;
      pages.knownBytes = this.#isCached(fd, 0, pages.sizeBytes) === true ? pages.sizeBytes : 0;
      pages.knownUntilMs = performance.now() + KNOWN_MS;
    }
    const isCached = pages.hasCachestat ? this.#isCached(fd, position, length) : undefined;
    pages.hasCachestat = isCached !== undefined;
    return isCached ?? this.#misses < MISSES_MAX;
  }

  #read(fd: number, position: number, into: Uint8Array): "read" | "miss" | "unsupported" {
    setPair(this.#vector, this.#addressOf(into), into.length);
    const count = this.#syscall(this.#preadv2, fd, this.#vector, 1, position, 0, RWF_NOWAIT);
    if (count === into.length) return "read";
    // A short count does not prove the end of the file: only a part may be cached, and Linux 5.9
    // and 5.10 return 0 for a miss.
    const { EAGAIN, EINTR } = this.#koffi.os.errno;
    return count < 0 && ![EAGAIN, EINTR].includes(this.#koffi.errno()) ? "unsupported" : "miss";
  }

  /** The thread pool has finished a read. */
  onPoolRead(): void {
    if (this.#misses > 0) this.#misses -= 1;
  }

  /** Undefined on an older kernel, under a seccomp filter, or for another user's file. */
  #isCached(fd: number, position: number, length: number): boolean | undefined {
    setPair(this.#range, position, length);
    if (this.#cachestat?.(CACHESTAT, fd, this.#range, this.#counts, 0) !== 0) return undefined;
    return this.#counts[0] === Math.ceil((position + length) / this.#pageBytes) - Math.floor(position / this.#pageBytes);
  }

  #addressOf({ buffer, byteOffset }: Uint8Array): number {
    let address = this.#addresses.get(buffer);
    if (address === undefined) {
      address = Number(this.#koffi.address(new Uint8Array(buffer)));
      this.#addresses.set(buffer, address);
    }
    return address + byteOffset;
  }
}

function setPair(words: Uint32Array, first: number, second: number): void {
  words[0] = first;
  words[1] = first / TWO_32;
  words[2] = second;
  words[3] = second / TWO_32;
}

let loaded: { readonly reads: CachedReads | undefined } | undefined;

/** Undefined on other systems, and without koffi. */
export function systemCachedReads(): CachedReads | undefined {
  if (loaded === undefined) {
    const [koffi, preadv2] = [linuxKoffi(), PREADV2[process.arch]];
    loaded = { reads: koffi === undefined || preadv2 === undefined ? undefined : new CachedReads(koffi, preadv2, !hasSystemCallFilter()) };
  }
  return loaded.reads;
}

/** Reports a read of the thread pool, without loading koffi for it. */
export function onPoolRead(): void {
  loaded?.reads?.onPoolRead();
}

/** A seccomp filter may kill the process for an unknown call, and cannot be queried. */
function hasSystemCallFilter(): boolean {
  try {
    return !/^Seccomp:\s*0$/m.test(readFileSync("/proc/self/status", "latin1"));
  } catch {
    return true;
  }
}

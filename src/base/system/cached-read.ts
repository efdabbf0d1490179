/**
 * Reads from the page cache on the calling thread, and never waits for the disk. Linux offers that
 * as `preadv2` with `RWF_NOWAIT`, which Node lacks, so this needs the optional package koffi.
 */
import { type Koffi, loadKoffi } from "./koffi.ts";

/** `unsupported` is final for that file. tmpfs, for example, rejects the flag. */
export type CachedRead = (fd: number, position: number, into: Uint8Array) => "read" | "miss" | "unsupported";

const RWF_NOWAIT = 8;
/** Older versions of musl have no function `preadv2`, so it is called by its number. */
const PREADV2: Partial<Record<string, number>> = { x64: 327, arm64: 286 };

let loaded: { readonly read: CachedRead | undefined } | undefined;

/** Undefined on other systems, and without koffi. */
export function systemCachedRead(): CachedRead | undefined {
  loaded ??= { read: load() };
  return loaded.read;
}

function load(): CachedRead | undefined {
  const number = PREADV2[process.arch];
  const isNode = process.versions.bun === undefined && process.versions.deno === undefined;
  if (process.platform !== "linux" || number === undefined || !isNode) return undefined;
  try {
    return cachedReadWith(loadKoffi(), number);
  } catch {
    return undefined;
  }
}

export function cachedReadWith(koffi: Koffi, number: number): CachedRead {
  const syscall = koffi.load(null).func("long syscall(long, long, const void *, long, long, long, long)");
  const { EAGAIN, EINTR } = koffi.os.errno;
  /** A `struct iovec`: the address and the length. */
  const vector = new BigUint64Array(2);
  return (fd, position, into) => {
    if (into.length === 0) return "read";
    vector[0] = koffi.address(into);
    vector[1] = BigInt(into.length);
    const count = syscall(number, fd, vector, 1, position, 0, RWF_NOWAIT);
    // A short count does not prove the end of the file: only a part may be cached, and Linux 5.9
    // and 5.10 return 0 for a miss.
    if (count >= 0) return count === into.length ? "read" : "miss";
    const errno = koffi.errno();
    return errno === EAGAIN || errno === EINTR ? "miss" : "unsupported";
  };
}

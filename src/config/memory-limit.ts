/**
 * Sizes the caches as a share of the available memory. Cache misses read the files, which the OS
 * page cache may hold.
 */
const MIB = 1024 ** 2;
const SHARE = 16;

export function rangeCacheBytesFor(memory: number): number {
  return Math.min(256 * MIB, Math.max(16 * MIB, Math.floor(memory / SHARE)));
}

export function valueCacheBytesFor(memory: number, bytesMax: number): number {
  return Math.min(bytesMax, Math.floor(memory / SHARE));
}

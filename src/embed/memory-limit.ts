/** What a member's caches take of the memory that it may use. What they have no room for is read from the files, of which the system keeps what it can. */
const MIB = 1024 ** 2;
const SHARE = 16;

export function rangeCacheBytesFor(memory: number): number {
  return Math.min(256 * MIB, Math.max(16 * MIB, Math.floor(memory / SHARE)));
}

export function valueCacheBytesFor(memory: number, bytesMax: number): number {
  return Math.min(bytesMax, Math.floor(memory / SHARE));
}

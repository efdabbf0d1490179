/**
 * Deleting a key copies it several times, and only one copy is reserved in memory. A long key
 * therefore counts as several keys, so that a slice of work is bounded in bytes too.
 */
const KEY_BYTES_PER_WEIGHT = 512;

export function weightOfKeys(count: number, bytes: number): number {
  return Math.max(count, Math.floor(bytes / KEY_BYTES_PER_WEIGHT));
}

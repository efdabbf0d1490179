/** Damages one file below a data directory. It knows nothing about the formats. */
import { closeSync, linkSync, openSync, readdirSync, readFileSync, rmSync, statSync, truncateSync, writeSync } from "node:fs";
import { join, relative } from "node:path";
import type { Random } from "../../../../src/base/random.ts";

const KINDS = ["bit", "bit", "bit", "bit", "zeros", "zeros", "truncated", "missing"] as const;
/** Spare segments hold nothing, and a member that loses a lock must stop. */
const LEFT_ALONE = /\.tmp$|\/LOCK$/;

/**
 * Returns what it did. `silently` changes bytes as a failing disk does: the size stays, and the
 * system reports no change in the file's directory.
 */
export function damageFile(directory: string, random: Random, silently: boolean): string {
  const path = pickFile(directory, random);
  const bytes = readFileSync(path);
  // Not in the zeros that a file was preallocated with.
  const at = random.below(usedBytes(bytes));
  const kind = KINDS[random.below(silently ? KINDS.indexOf("truncated") : KINDS.length)];
  const block = random.below(2) === 0 ? 512 : 4096;
  const from = kind === "zeros" ? at - (at % block) : at;
  if (kind === "missing") rmSync(path);
  else if (kind === "truncated") truncateSync(path, at);
  else {
    const changed = kind === "bit" ? Uint8Array.of((bytes[at] as number) ^ (1 << random.below(8))) : new Uint8Array(block);
    overwrite(path, from, changed.subarray(0, bytes.length - from), silently ? `${directory}.link` : undefined);
  }
  return `${kind} at ${from} of ${relative(directory, path)}`;
}

/** With `link`, a name in another directory, the system reports no change in the file's own. */
export function overwrite(path: string, at: number, bytes: Uint8Array, link?: string): void {
  if (link !== undefined) linkSync(path, link);
  const file = openSync(link ?? path, "r+");
  writeSync(file, bytes, 0, bytes.length, at);
  closeSync(file);
  if (link !== undefined) rmSync(link);
}

/** Each file has its chance, and those of 8 KiB or more have five. */
function pickFile(directory: string, random: Random): string {
  const paths = readdirSync(directory, { recursive: true, encoding: "utf8" })
    .sort()
    .map((name) => join(directory, name))
    .flatMap((path) => {
      const stats = statSync(path, { throwIfNoEntry: false });
      if (stats?.isFile() !== true || stats.size === 0 || LEFT_ALONE.test(path)) return [];
      return Array<string>(stats.size >= 8192 ? 5 : 1).fill(path);
    });
  return paths[random.below(paths.length)] as string;
}

function usedBytes(bytes: Buffer): number {
  const zeros = Buffer.alloc(4096);
  let end = bytes.length;
  while (end > zeros.length && zeros.equals(bytes.subarray(end - zeros.length, end))) end -= zeros.length;
  while (end > 1 && bytes[end - 1] === 0) end -= 1;
  return end;
}

/** What lies in a directory, to see whether somebody has changed it. */
import { createHash } from "node:crypto";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";

/**
 * A digest of every file below, by its path; without those whose paths match `others`. Segments of
 * a log are large, and mostly room.
 */
export function contentsOf(directory: string, others?: RegExp): Record<string, string> {
  const found: Record<string, string> = {};
  for (const entry of readdirSync(directory, { withFileTypes: true, recursive: true })) {
    const path = join(entry.parentPath, entry.name);
    if (entry.isFile() && others?.test(path) !== true) found[path] = createHash("sha256").update(readFileSync(path)).digest("hex");
  }
  return found;
}

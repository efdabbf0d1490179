/**
 * Adds ownership details to "permission denied". Usually root or another user created the
 * directory.
 */
import { lstatSync } from "node:fs";
import { dirname } from "node:path";

/** Of the path itself, or of the directory above it that this process can see. */
export function ownerText(path: string): string {
  for (let place = path; ; place = dirname(place)) {
    const owner = ownerOf(place);
    if (owner !== undefined || place === dirname(place))
      return `${place} belongs to user ${owner ?? "unknown"}, and this process runs as user ${process.getuid?.() ?? "unknown"}`;
  }
}

function ownerOf(path: string): number | undefined {
  try {
    return lstatSync(path).uid;
  } catch {
    return undefined; // Not there, or below what may not be searched.
  }
}

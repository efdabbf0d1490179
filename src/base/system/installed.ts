/** Reads files that are installed with the package. */
import { existsSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { HERE } from "./require.ts";

/**
 * By its path in the package, `dist/console/index.html` for instance; undefined if there is no such
 * file.
 */
export function installedFile(path: string): Uint8Array | undefined {
  try {
    return readFileSync(join(packageFolder(), path));
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code === "ENOENT" || code === "ENOTDIR" || code === "EISDIR") return undefined;
    throw error;
  }
}

/** Searches upwards, because the build bundles this file at an unknown depth. */
function packageFolder(): string {
  let folder = dirname(fileURLToPath(HERE));
  while (!existsSync(join(folder, "package.json")) && dirname(folder) !== folder) folder = dirname(folder);
  return folder;
}

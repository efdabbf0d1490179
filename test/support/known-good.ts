/** What a tool that takes long has found good is not looked at again until it changes. */
import { createHash } from "node:crypto";
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "./built.ts";

const KEPT = join(ROOT, ".build/good");

/**
 * For programs that are compiled against the built package: what it was built from, with the
 * versions of all packages. `types` has what some of those lack.
 */
export const PACKAGE_TYPES = ["dist/.stamp", ...filesIn("types")];

export function filesIn(folder: string): string[] {
  const entries = readdirSync(join(ROOT, folder), { withFileTypes: true });
  return entries.filter((entry) => entry.isFile()).map(({ name }) => join(folder, name));
}

/**
 * Runs `check`, which throws for what is bad, unless it has passed on the same files. They must be
 * all that it depends on, its own version and settings included.
 */
export async function checkedOnce(name: string, files: readonly string[], check: () => void | Promise<void>): Promise<void> {
  const hash = createHash("sha256");
  for (const file of files)
    hash
      .update(`${file}\0`)
      .update(readFileSync(join(ROOT, file)))
      .update("\0");
  const found = hash.digest("hex");
  const kept = join(KEPT, name);
  if (existsSync(kept) && readFileSync(kept, "utf8") === found) return;
  await check();
  mkdirSync(KEPT, { recursive: true });
  writeFileSync(kept, found);
}

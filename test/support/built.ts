/**
 * What tests start as processes of their own, as JavaScript: the package as it is built, and
 * programs beside the tests.
 */
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { type Bundle, bundle } from "./faulty-code.ts";

export const ROOT = fileURLToPath(new URL("../..", import.meta.url)).replace(/\/$/, "");
/** The server's command. */
export const SERVER = join(ROOT, "dist/cli/holdfast.cjs");

/**
 * Builds `dist` if the sources have changed since: nothing to do under `npm test`, which has built
 * already.
 */
export function prepareBuild(): void {
  const prepare = "(await import('./scripts/lib/setup.mjs')).prepare()";
  const { status, stderr } = spawnSync(process.execPath, ["--input-type=module", "-e", prepare], { cwd: ROOT, encoding: "utf8" });
  if (status !== 0) throw new Error(`cannot build: ${stderr}`);
}

const programs = new Map<string, Promise<Bundle>>();

/**
 * A program of the repository with everything that it imports, as one file: it starts several times
 * as fast as through a loader of TypeScript. Made once for all who want it in this process, and
 * removed by others when that is no more.
 */
export async function programOf(entry: string): Promise<{ readonly path: string }> {
  let making = programs.get(entry);
  if (making === undefined) {
    making = bundle([], [entry]);
    programs.set(entry, making);
  }
  return { path: (await making).paths[0] as string };
}

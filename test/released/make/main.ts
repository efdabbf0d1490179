/**
 * Records a release. Add its commit to `releases.ts`, delete the previous one's `surface`, then:
 *
 *     git worktree add ../released COMMIT && (cd ../released && npm ci && npm run build)
 *     node test/released/make/main.ts surface ../released
 *     HOLDFAST_ORACLE_ETCD=/path/to/etcd node test/released/make/main.ts data ../released
 *
 * These programs use internal modules, so record a release before those change. For an older one,
 * use the programs of the commit that added its records. If they have changed since the release,
 * copy `releases.ts` and the new samples' programs into its checkout, and run its own there. Add a sample for each stored
 * format that the release introduces.
 */
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { NEWEST_RELEASE } from "../releases.ts";
import { makeData } from "./data.ts";
import { Released } from "./released.ts";
import { makeSurface } from "./surface.ts";

const ROOT = fileURLToPath(new URL("../../..", import.meta.url));

const [what, checkout] = process.argv.slice(2);
if (checkout === undefined || (what !== "data" && what !== "surface")) {
  throw new Error("usage: main.ts data|surface BUILT_CHECKOUT");
}
const commit = execFileSync("git", ["-C", checkout, "rev-parse", "HEAD"], { encoding: "utf8" }).trim();
if (!commit.startsWith(NEWEST_RELEASE)) throw new Error(`${checkout} is at ${commit}, but the newest release is ${NEWEST_RELEASE}`);
if (what === "surface") await makeSurface(NEWEST_RELEASE, resolve(checkout));
else {
  const scratch = mkdtempSync(join(tmpdir(), "holdfast-released-"));
  try {
    await makeData(await Released.load(resolve(checkout)), scratch);
  } finally {
    rmSync(scratch, { recursive: true, force: true });
  }
}
execFileSync(process.execPath, [join(ROOT, "node_modules/@biomejs/biome/bin/biome"), "check", "--write", "test/released"], {
  cwd: ROOT,
  stdio: "inherit",
});
process.exit();

/** A release's files from git, with the build under test in place of the release's own code. */
import { execFileSync, spawnSync } from "node:child_process";
import { appendFileSync, cpSync, readFileSync, writeFileSync } from "node:fs";
import { join, posix } from "node:path";
import { ROOT } from "../../support/built.ts";
import type { Release } from "../releases.ts";

/**
 * Tests inject faults between a client and a member with these internal modules. Method descriptors
 * and error classes are compared by identity, so they must be the build's. So must a class on which
 * a test spies.
 */
const SHARED = {
  "src/api/index.ts": "dist/api/index.js",
  "src/api/rpc-errors.ts": "dist/api/rpc-errors.js",
  "src/base/errors.ts": "dist/base/errors.js",
  "src/client/client.ts": "dist/client/client.js",
  "src/client/concurrency/jobs/line-heads.ts": "dist/client/jobs/line-heads.js",
  "src/client/in-process.ts": "dist/client/transports/in-process.js",
};

export function isInClone(release: Release): boolean {
  return spawnSync("git", ["cat-file", "-e", `${release}^{commit}`], { cwd: ROOT }).status === 0;
}

interface Manifest {
  readonly exports: Readonly<Record<string, { readonly default?: string }>>;
  readonly bin: Readonly<Record<"holdfastctl" | "holdfastutl", string>>;
}

function manifestOf(checkout: string): Manifest {
  return JSON.parse(readFileSync(join(checkout, "package.json"), "utf8"));
}

/** A helper passes an internal option to `startEtcd`, which is the public function here. */
function dropInternalOption(directory: string): void {
  const file = join(directory, "test/modules/continuous-backup/support.ts");
  writeFileSync(file, readFileSync(file, "utf8").replace(/onWaiting: .*/, ""));
}

/** The changelog's step for tests. Without it, each new cluster would wait for `init` until its test times out. */
function allowEmptyStarts(directory: string): void {
  const file = join(directory, "test/modules/embed/deployment.ts");
  writeFileSync(file, readFileSync(file, "utf8").replace("{ peers: peers.map(", "{ bootstrap: true, peers: peers.map("));
}

/** Fills the empty `directory`. Returns the source files that now lead to a public interface. */
export function checkOut(release: Release, build: string, directory: string): string[] {
  execFileSync("tar", ["-x", "-C", directory], { input: execFileSync("git", ["archive", release], { cwd: ROOT, maxBuffer: 2 ** 28 }) });
  dropInternalOption(directory);
  allowEmptyStarts(directory);
  const { exports, bin } = manifestOf(build);
  // Many tests import `startEtcd` from the file that defines it.
  const entries: Record<string, string> = { "src/embed/start-etcd.ts": "dist/index.js" };
  for (const [name, { default: file }] of Object.entries(manifestOf(directory).exports)) {
    if (file === undefined) continue;
    const built = exports[name]?.default;
    if (built === undefined) throw new Error(`the build lacks the entry point ${name} of ${release}`);
    entries[file.replace(/^\.\/dist(.*)\.js$/, "src$1.ts")] = built;
  }
  for (const [source, built] of Object.entries({ ...entries, ...SHARED })) {
    writeFileSync(join(directory, source), `export * from "${posix.relative(posix.dirname(source), built)}";\n`);
  }
  const commands = {
    "src/cli/ctl/tool.ts": `export const ctlTool = ${JSON.stringify(join(directory, bin.holdfastctl))};\n`,
    "src/cli/utl/tool.ts": `export const utlTool = ${JSON.stringify(join(directory, bin.holdfastutl))};\n`,
    "src/cli/cobra/command.ts": readFileSync(new URL("run-tool.ts", import.meta.url), "utf8"),
  };
  for (const [source, text] of Object.entries(commands)) writeFileSync(join(directory, source), text);
  for (const name of ["dist", "package.json"]) cpSync(join(build, name), join(directory, name), { recursive: true });
  cpSync(new URL("run-examples.ts", import.meta.url), join(directory, "test/every-example.test.ts"));
  // Hard links, because file tracing does not follow a symbolic link out of the project.
  execFileSync("cp", ["-RPl", join(ROOT, "node_modules"), directory]);
  // The release's scripts would find both out of date, and replace them.
  appendFileSync(join(directory, "scripts/lib/setup.mjs"), "install = build = installedIsOld = builtIsOld = () => false;\n");
  return Object.keys({ ...entries, ...commands });
}

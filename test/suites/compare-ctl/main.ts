/**
 * One script of all families of commands by several client tools, each against this server and
 * against a real etcd: what a tool says must not depend on whose server it talks to.
 *
 *   npm run suite -- compare-ctl --against /path/to/etcd [--etcdctl /path/to/etcdctl]... [--port P]
 *
 * The tools are holdfastctl and those named, or else the `etcdctl` on the PATH. A missing one
 * counts as skipped. Prints each difference and closes with `N passed, N failed`, counting
 * commands.
 */
import { spawnSync } from "node:child_process";
import { existsSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { type Answer, answersOf, corrected, ourTool, programTool, type ToolRun } from "../../modules/cli/ctl/answers.ts";
import { ProcessCluster } from "../../support/process-cluster.ts";
import { etcdKind, holdfastKind, type ServerKind } from "../../support/server-process.ts";

const { values: options } = parseArgs({
  options: {
    server: { type: "string" },
    against: { type: "string" },
    etcdctl: { type: "string", multiple: true, default: [] },
    port: { type: "string", default: "23600" },
  },
});

if (options.server === undefined) {
  console.error("npm run suite -- compare-ctl --against /path/to/etcd");
  process.exit(2);
}
if (options.against === undefined || !existsSync(options.against)) {
  console.log("skipped: --against does not name an etcd to compare with");
  console.log("0 passed, 0 failed, 1 skipped");
  process.exit(0);
}
const port = Number(options.port);
const KINDS: readonly ServerKind[] = [holdfastKind(options.server), etcdKind(options.against)];
const directory = mkdtempSync(join(tmpdir(), "holdfast-compare-ctl-"));
// Files that a tool may leave go there.
process.chdir(directory);

interface Tool {
  readonly name: string;
  readonly run: ToolRun;
}

/** `etcdctl 3.4.23`; undefined where there is no such program. */
function programOf(path: string): Tool | undefined {
  const { status, stdout } = spawnSync(path, ["version"], { encoding: "utf8" });
  const version = /etcdctl version: (\S+)/.exec(stdout ?? "")?.[1];
  if (status === 0 && version !== undefined) return { name: `etcdctl ${version}`, run: programTool(path) };
  console.log(`skipped: ${path} is missing or is not etcdctl`);
  return undefined;
}

/**
 * The script by one tool against a fresh server. Both kinds get the same addresses, which their ids
 * are made of.
 */
async function answersBy(tool: Tool, kind: ServerKind): Promise<Answer[]> {
  await using cluster = new ProcessCluster({ kind, names: ["oracle"], portBase: port, flags: ["--log-level", "error"] });
  await cluster.startAll();
  return await answersOf(tool.run, port);
}

let passed = 0;
let failed = 0;

function compare(what: string, names: readonly [string, string], ours: readonly Answer[], theirs: readonly Answer[]): void {
  let differences = 0;
  for (const [at, answer] of ours.entries()) {
    const [one, other] = [answer, theirs[at]].map((each) => JSON.stringify(each, undefined, 1));
    if (one === other) continue;
    differences += 1;
    console.log(`FAIL ${what}: ${answer.line}\n  ${names[0]}: ${one}\n  ${names[1]}: ${other}`);
  }
  passed += ours.length - differences;
  failed += differences;
  console.log(`${differences === 0 ? "PASS" : "FAIL"} ${what}: ${ours.length - differences} of ${ours.length} answers equal`);
}

const wanted = options.etcdctl.length > 0 ? options.etcdctl : ["etcdctl"];
const found = wanted.flatMap((path) => programOf(path) ?? []);
try {
  const tools: Tool[] = [{ name: "holdfastctl", run: ourTool }, ...found];
  const toEtcd = new Map<string, Answer[]>();
  for (const tool of tools) {
    const [ours, theirs] = [await answersBy(tool, KINDS[0] as ServerKind), await answersBy(tool, KINDS[1] as ServerKind)];
    toEtcd.set(tool.name, theirs);
    compare(`${tool.name} to holdfast and to etcd`, ["to holdfast", "to etcd"], ours, corrected(theirs));
  }
  // Tools of the version that ours behaves like.
  for (const { name } of found.filter((tool) => tool.name.startsWith("etcdctl 3.7."))) {
    compare(`holdfastctl and ${name} to etcd`, ["holdfastctl", name], toEtcd.get("holdfastctl") ?? [], toEtcd.get(name) ?? []);
  }
} finally {
  process.chdir(tmpdir());
  rmSync(directory, { recursive: true, force: true });
}
console.log(`${passed} passed, ${failed} failed, ${wanted.length - found.length} skipped`);
process.exitCode = failed === 0 ? 0 : 1;

/**
 * Runs etcd's `tests/common` and Kubernetes' storage tests, unchanged, against a server program.
 * The Go modules beside this file pin their versions.
 *
 *   npm run suite -- upstream [--server FILE | --etcd FILE] [--only etcd|kubernetes] [--run REGEXP]
 *
 * The last line is `N passed, N failed, N skipped`.
 */
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { copyFileSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { etcdKind, holdfastKind } from "../../support/server-process.ts";
import { type Counts, describeCounts } from "../../tiers/step.ts";
import { type ExpectedSkip, type GoEvent, Results } from "./results.ts";

interface GoTest {
  readonly cwd: string;
  readonly args: readonly string[];
  readonly env: Readonly<Record<string, string>>;
}

interface Suite {
  /** The limit for the tests, without their build. */
  readonly minutes: number;
  /** Top-level tests that are not started, with the reason. */
  readonly excluded: Readonly<Record<string, string>>;
  readonly skips: readonly ExpectedSkip[];
  /** `bin` is a directory in which the server is named `etcd`. */
  prepare(bin: string): GoTest;
}

const HERE = fileURLToPath(new URL(".", import.meta.url));
const BUILD = fileURLToPath(new URL("../../../.build/upstream", import.meta.url));
const BUILD_MINUTES = 15;

const SUITES: Readonly<Record<string, Suite>> = {
  kubernetes: {
    minutes: 8,
    excluded: {},
    skips: [
      {
        tests: /^TestWatch\/WatchResync\/compact=0\/.*sendInitialEvents=true,_RV=beforeResync$/,
        reason: "Kubernetes defines this scenario only for its watch cache",
      },
    ],
    prepare: prepareKubernetes,
  },
  etcd: {
    minutes: 30,
    excluded: {
      TestAuthority: "it reads the debug log of Go's HTTP/2 library in the server's output",
      TestAuthLeaseLeases: "it expects another user's lease to fail the list of leases, which holdfast filters",
    },
    skips: [
      { tests: /^Test(Downgrade|MoveLeader|Snapshot)With\w+Auth$/, reason: "etcd has not written this test yet" },
      { tests: /^TestVerifyHashKV\w+\/.*NoTLS$/, reason: "it compares members, and this cluster has one" },
      { tests: /^TestKVGetStream\/[^/]+\/./, reason: "etcd's RangeStream does not support these options" },
    ],
    prepare: prepareEtcd,
  },
};

function go(cwd: string, ...args: string[]): string {
  return execFileSync("go", args, { cwd, encoding: "utf8", timeout: BUILD_MINUTES * 60_000, stdio: ["ignore", "pipe", "inherit"] });
}

/** With the tag `e2e`, these tests start processes and call them through etcdctl. */
function prepareEtcd(bin: string): GoTest {
  const cwd = join(HERE, "etcd");
  go(cwd, "build", "-o", join(BUILD, "etcdctl"), "go.etcd.io/etcd/etcdctl/v3");
  symlinkSync(join(BUILD, "etcdctl"), join(bin, "etcdctl"));
  return {
    cwd,
    args: ["-tags", "e2e", "go.etcd.io/etcd/tests/v3/common", "-args", "-bin-dir", bin],
    // etcd's smaller matrix: one member without TLS, and three with it.
    env: { E2E_TEST_MINIMAL: "true" },
  };
}

/** Go overlays no file in its module cache, so a copy of go.mod reaches the module through a link. */
function prepareKubernetes(bin: string): GoTest {
  const pinned = join(HERE, "kubernetes");
  const cwd = join(BUILD, "kubernetes");
  const link = join(cwd, "apiserver");
  const { Dir: cached } = JSON.parse(go(pinned, "mod", "download", "-json", "k8s.io/apiserver")) as { Dir: string };
  rmSync(cwd, { recursive: true, force: true });
  mkdirSync(cwd, { recursive: true });
  symlinkSync(cached, link);
  copyFileSync(join(pinned, "go.sum"), join(cwd, "go.sum"));
  writeFileSync(join(cwd, "go.mod"), `${readFileSync(join(pinned, "go.mod"), "utf8")}\nreplace k8s.io/apiserver => ./apiserver\n`);
  const replaced = { [join(link, "pkg/storage/etcd3/testserver/test_server.go")]: join(pinned, "overlay/server.go") };
  writeFileSync(join(cwd, "overlay.json"), JSON.stringify({ Replace: replaced }));
  return { cwd, args: ["-overlay", "overlay.json", "k8s.io/apiserver/pkg/storage/etcd3"], env: { UPSTREAM_SERVER: join(bin, "etcd") } };
}

async function runSuite(name: string, suite: Suite, bin: string, pattern: string): Promise<Counts> {
  console.log(`== ${name}`);
  const started = performance.now();
  const { cwd, args, env } = suite.prepare(bin);
  const excluded = Object.entries(suite.excluded);
  const flags = ["-json", "-count=1", "-vet=off", `-timeout=${suite.minutes}m`, `-run=${pattern}`];
  const child = spawn("go", ["test", ...flags, `-skip=^(${excluded.map(([test]) => test).join("|")})$`, ...args], {
    cwd,
    env: { ...process.env, ...env },
    stdio: ["ignore", "pipe", "inherit"],
    timeout: (BUILD_MINUTES + suite.minutes) * 60_000,
  });
  const results = new Results(suite.skips, console.log);
  createInterface({ input: child.stdout }).on("line", (line) => results.add(JSON.parse(line) as GoEvent));
  const [status] = await once(child, "close");
  results.end(status);
  // A run of selected tests does not count the excluded ones.
  const reported = pattern === "" ? excluded : [];
  for (const [test, reason] of reported) console.log(`SKIP ${test}: ${reason}`);
  const counts = { passed: results.passed, failed: results.failed, skipped: results.skipped + reported.length };
  const seconds = Math.round((performance.now() - started) / 1000);
  console.log(`${name}: ${describeCounts(counts)}; ${results.subtestsPassed} subtests passed; ${seconds} s`);
  return counts;
}

const { values: options } = parseArgs({
  options: { server: { type: "string" }, etcd: { type: "string" }, only: { type: "string" }, run: { type: "string", default: "" } },
});
const selected = Object.entries(SUITES).filter(([name]) => name === (options.only ?? name));
const program = options.etcd ?? options.server;
if (program === undefined || selected.length === 0) {
  console.error("Usage: npm run suite -- upstream [--server FILE | --etcd FILE] [--only etcd|kubernetes] [--run REGEXP]");
  process.exit(2);
}

const { command } = (options.etcd === undefined ? holdfastKind : etcdKind)(resolve(program));
const total = { passed: 0, failed: 0, skipped: 0 };
const bin = mkdtempSync(join(tmpdir(), "holdfast-upstream-"));
try {
  const quoted = command.map((word) => `'${word.replaceAll("'", "'\\''")}'`);
  writeFileSync(join(bin, "etcd"), `#!/bin/sh\nexec ${quoted.join(" ")} "$@"\n`, { mode: 0o755 });
  // Otherwise every test would wait for a server that cannot start.
  execFileSync(join(bin, "etcd"), ["--version"], { stdio: "inherit", timeout: 60_000 });
  for (const [name, suite] of selected) {
    const counts = await runSuite(name, suite, bin, options.run);
    for (const key of ["passed", "failed", "skipped"] as const) total[key] += counts[key];
  }
} finally {
  rmSync(bin, { recursive: true, force: true });
}
if (total.passed + total.failed === 0) console.error(`no test ran: check --run ${options.run}`);
console.log(describeCounts(total));
process.exitCode = total.failed === 0 && total.passed > 0 ? 0 : 1;

/**
 * Programs that were written against the released package compile against the built one of today
 * and run. They use all that it exported: each function, each member of each class, each option.
 */
import { type ExecFileException, execFile } from "node:child_process";
import { readdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { build } from "esbuild";
import { afterAll, beforeAll, describe, expect, it } from "vitest";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));
/** For later additions to the API, the compatibility run has the tests of their own release. */
const COVERED_RELEASE = "8cbfb4d1";
const PROGRAMS = join(ROOT, "test/released/programs");
/** Inside of the package, so that its name leads to what is built. */
const PLAIN = join(ROOT, `.build/released-${process.pid}.mjs`);

afterAll(() => rmSync(PLAIN, { force: true }));

function runNode(...args: readonly string[]): Promise<{ code: number; output: string }> {
  // The programs leave out two slow ones otherwise.
  const env = { ...process.env, HOLDFAST_TESTS: "full" };
  return new Promise((resolve) => {
    execFile(process.execPath, args, { cwd: ROOT, env, timeout: 80_000 }, (error: ExecFileException | null, stdout, stderr) => {
      const code = error === null ? 0 : typeof error.code === "number" ? error.code : -1;
      resolve({ code, output: `${stdout}${stderr}` });
    });
  });
}

const texts = readdirSync(PROGRAMS)
  .filter((name) => name.endsWith(".ts"))
  .map((name) => readFileSync(join(PROGRAMS, name), "utf8"))
  .join("\n");

/** Nobody can use them: they take what only the package has. */
const INNER = new Set([
  ...["EtcdClient.call", "Session.over", "Session.turns", "Session.leaving", "Session.raw", "Session.discard"],
  ...["Channel.unary", "Channel.stream"],
]);
/** What stands in front of a member in the programs, where that is not the name of the class. */
const CALLED: Readonly<Record<string, string>> = {
  AuthClient: "(?:authClient|auth)",
  ClientError: "error",
  CompactedError: "error",
  ConfigError: "error",
  EtcdClient: "(?:client|counted|jobs|root|local)",
  EtcdError: "(?:error|aborted)",
  EtcdServer: "server",
  FaultRunError: "error",
  HeldLock: "(?:heldLock|last)",
  Lease: "(?:lease|adopted)",
  LeaseLostError: "lost\\.reason",
  LockLostError: "error",
  Mutex: 'mutex(?:\\("mutex"\\))?',
  Queued: "(?:queue|priorityQueue)",
  RpcError: "error",
  ServerFailedError: "error",
  TxnBuilder: "(?:txnBuilder|\\))",
  View: "(?:view|now)",
  Watcher: "(?:watcher|other)",
};

interface Face {
  readonly name: string;
  readonly members: readonly string[];
}

/** The interfaces that were written down in surface/<commit>/types.ts. */
function facesOf(types: string): Face[] {
  const faces = types.matchAll(/^export interface (\w+)[^\n]*\{\n([\s\S]*?)\n\}/gm);
  return [...faces].map(([, name = "", body = ""]) => ({
    name,
    members: [...body.matchAll(/^ {2}readonly (\w+)\??:/gm)].map(([, member]) => member as string),
  }));
}

describe("programs for the released package", () => {
  it("use its whole API", () => {
    const types = readFileSync(join(ROOT, "test/released/surface", COVERED_RELEASE, "types.ts"), "utf8");
    const faces = facesOf(types);
    const exported = new Set([...types.matchAll(/keyof (\w+)(?:<\w+>)?, keyof \w+\./g)].map(([, name]) => name));
    const unused = faces.flatMap(({ name, members }) => {
      const words = (pattern: (member: string) => string): string[] => members.filter((member) => !new RegExp(pattern(member)).test(texts));
      if (name.endsWith("Exports")) return words((member) => `\\b${member}\\b`);
      const owner = name.replace(/Members$/, "");
      if (owner !== name || name === "EtcdServer") {
        const called = CALLED[owner] ?? `${owner[0]?.toLowerCase()}${owner.slice(1)}`;
        return words((member) => `(?:^|\\W|(?=\\)))${called}\\s*\\??\\.${member}\\b`).map((member) => `${owner}.${member}`);
      }
      return exported.has(name) ? words((member) => `\\b${member}\\b`).map((member) => `${name}.${member}`) : [];
    });
    expect(faces.length).toBeGreaterThan(200);
    expect(unused.filter((one) => !INNER.has(one))).toEqual([]);
  });

  beforeAll(async () => {
    // Builds, if what is built is old.
    const built = await runNode("--input-type=module", "-e", "(await import('./scripts/lib/setup.mjs')).prepare()");
    expect(built.code, built.output).toBe(0);
  });

  it("compile", async () => {
    const compiled = await runNode("node_modules/typescript/bin/tsc", "-p", join(PROGRAMS, "tsconfig.json"), "--noEmit");
    expect(compiled).toEqual({ code: 0, output: "" });
  });

  it("behave as before", async () => {
    await build({
      entryPoints: [join(PROGRAMS, "main.ts")],
      outfile: PLAIN,
      bundle: true,
      packages: "external",
      format: "esm",
      platform: "node",
      target: "node20",
    });
    const { code, output } = await runNode(PLAIN);
    expect(output).not.toMatch(/Error|Warning/);
    expect(code).toBe(0);
    expect(output.trim().split("\n").length).toBeGreaterThan(20);
  });
});

/**
 * The package leaves its own folder alone and gives V8 no cached code. V8 can accept the code of
 * another patch release, and then crash at every start.
 */
import { execFile } from "node:child_process";
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { afterAll, beforeAll, expect, it } from "vitest";
import { prepareBuild, ROOT } from "../../support/built.ts";
import { freePorts } from "../../support/free-ports.ts";
import { ProcessCluster } from "../../support/process-cluster.ts";

/** More Node binaries to run under, separated by colons. */
const NODES = [process.execPath, ...(process.env.HOLDFAST_NODES?.split(":") ?? [])];
/** Longer than the release waited before it wrote its cache. */
const RUN_MS = 700;

const scratch = mkdtempSync(join(tmpdir(), "holdfast-installation-"));
const installed = join(scratch, "package");

beforeAll(() => prepareBuild(), 120_000);
afterAll(() => rmSync(scratch, { recursive: true, force: true }));

const filesIn = (directory: string): string[] => readdirSync(directory, { recursive: true, encoding: "utf8" }).sort();

it("the build holds no cached code, and no code that would load any", () => {
  const files = filesIn(join(ROOT, "dist"));
  expect(files.filter((file) => file.endsWith(".compiled"))).toEqual([]);
  const programs = files.filter((file) => /\.c?js$/.test(file));
  expect(programs).toContain("cli/server.cjs");
  expect(programs.filter((file) => readFileSync(join(ROOT, "dist", file), "latin1").includes("cachedData"))).toEqual([]);
});

const EMBEDDING = `
import Module from "node:module";
import { setTimeout } from "node:timers/promises";
import { startEtcd } from "holdfast";
const options = { inMemory: true, listenClientUrls: ["http://127.0.0.1:0"], listenPeerUrls: [] };
const servers = await Promise.all([false, true].map((thread) => startEtcd({ ...options, thread })));
for (const server of servers) await server.ready.then(() => server.client.put("a", "1"));
await setTimeout(${RUN_MS});
for (const server of servers) await server.close();
console.log(Module.getCompileCacheDir?.() ?? "no compile cache");
`;

it("the server and the library run beside a stale cache file and write nothing into the package", async () => {
  for (const name of ["dist", "package.json"]) cpSync(join(ROOT, name), join(installed, name), { recursive: true });
  writeFileSync(join(installed, "dist/cli/server.cjs.compiled"), "stale");
  writeFileSync(join(installed, "embedding.mjs"), EMBEDDING);
  symlinkSync(join(ROOT, "node_modules"), join(scratch, "node_modules"));
  const before = filesIn(installed);
  for (const node of NODES) {
    const kind = { name: "holdfast", command: [node, join(installed, "dist/cli/holdfast.cjs")] } as const;
    await using cluster = new ProcessCluster({ kind, size: 1, portBase: await freePorts(2) });
    await cluster.startAll();
    const env = { ...process.env, NODE_COMPILE_CACHE: undefined };
    const { stdout } = await promisify(execFile)(node, [join(installed, "embedding.mjs")], { env });
    expect(stdout).toBe("no compile cache\n");
  }
  expect(filesIn(installed)).toEqual(before);
  expect(readFileSync(join(installed, "dist/cli/server.cjs.compiled"), "utf8")).toBe("stale");
});

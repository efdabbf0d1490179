/** Node poses as an older Node, Bun or Deno here, which name themselves in `process.versions`. */
import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, it, onTestFinished, vi } from "vitest";
import { createClient } from "../../../src/client/index.ts";
import { type EtcdServer, joinCluster, startEtcd } from "../../../src/index.ts";
import { prepareBuild, ROOT } from "../../support/built.ts";

const NO_PORTS = { listenClientUrls: [], listenPeerUrls: [] };
const STARTS = {
  "an in-memory member": () => startEtcd({ ...NO_PORTS, inMemory: true }),
  "a data directory": (dataDir) => startEtcd({ ...NO_PORTS, dataDir }),
  "a listen URL": () => startEtcd({ ...NO_PORTS, inMemory: true, listenClientUrls: ["http://127.0.0.1:0"] }),
  "a worker thread": () => startEtcd({ ...NO_PORTS, inMemory: true, thread: true }),
  joinCluster: (dataDir) => joinCluster({ dataDir }),
} satisfies Record<string, (dataDir: string) => Promise<EtcdServer>>;

function startOn(runtime: string, feature: keyof typeof STARTS): Promise<EtcdServer> {
  const directory = mkdtempSync(join(tmpdir(), "holdfast-runtime-"));
  process.versions[runtime.toLowerCase()] = "1.0.0";
  onTestFinished(() => {
    delete process.versions[runtime.toLowerCase()];
    rmSync(directory, { recursive: true, force: true });
  });
  return STARTS[feature](directory);
}

it.each([
  ["Bun", "joinCluster"],
  ["Deno", "joinCluster"],
  ["Deno", "a data directory"],
  ["Deno", "a listen URL"],
  ["Deno", "a worker thread"],
] as const)("on %s, %s is rejected with a typed error", async (runtime, feature) => {
  const message = expect.stringContaining(`${feature} is not supported on ${runtime}`);
  await expect(startOn(runtime, feature)).rejects.toMatchObject({ reason: "unsupported-runtime", message });
});

it.each([
  ["Bun", "a data directory"],
  ["Bun", "a listen URL"],
  ["Deno", "an in-memory member"],
] as const)("on %s, %s is accepted", async (runtime, feature) => {
  await using server = await startOn(runtime, feature);
  expect(await server.client.put("a", "1")).toMatchObject({ revision: 2 });
});

it("on Deno, a write has a body that fetch cannot send twice", async () => {
  await using server = await startEtcd({ ...NO_PORTS, inMemory: true, listenClientUrls: ["http://127.0.0.1:0"] });
  process.versions.deno = "1.0.0";
  vi.stubGlobal("Deno", { createHttpClient: () => ({ close: () => undefined }) });
  const sent = vi.spyOn(globalThis, "fetch");
  onTestFinished(() => {
    delete process.versions.deno;
    vi.unstubAllGlobals();
    sent.mockRestore();
  });
  await using client = createClient({ endpoints: server.clientUrls });
  expect(await client.put("a", "1")).toMatchObject({ revision: 2 });
  expect(sent.mock.lastCall?.[1]?.body).toBeInstanceOf(ReadableStream);
});

function runOnNode(version: string, ...args: string[]) {
  prepareBuild();
  const pose = `data:text/javascript,Object.defineProperty(process.versions, "node", { value: "${version}" })`;
  return spawnSync(process.execPath, ["--import", pose, ...args], { cwd: ROOT, encoding: "utf8", timeout: 60_000 });
}

it.each(["scripts/start.cjs", "scripts/test.mjs", "dist/cli/holdfast.cjs", "dist/cli/etcdctl.js", "dist/cli/etcdutl.js"])(
  "on an older Node, %s names the required version",
  (program) => {
    const stderr = "holdfast needs Node 26.15.0 or newer, but this is Node 26.9.0.\n";
    expect(runOnNode("26.9.0", program, "--help")).toMatchObject({ status: 1, stdout: "", stderr });
    expect(runOnNode("100.0.0", program, "--help").stderr).not.toContain("holdfast needs Node");
  },
);

it.each(["startEtcd", "joinCluster", "attach"])("on an older Node, %s is rejected with a typed error", (start) => {
  const program = `import("./dist/index.js").then((holdfast) => holdfast.${start}({ inMemory: true })).catch((error) => console.log(error.reason))`;
  expect(runOnNode("24.24.0", "-e", program).stdout).toBe("unsupported-runtime\n");
});

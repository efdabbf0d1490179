/** Node poses as Bun or Deno here, which name themselves in `process.versions`. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, it, onTestFinished } from "vitest";
import { type EtcdServer, joinCluster, startEtcd } from "../../../src/index.ts";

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

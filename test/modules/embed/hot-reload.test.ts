/** A module that calls `startEtcd` runs again in the same process. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, it, vi } from "vitest";
import { silentLogger } from "../../../src/base/logger.ts";
import type { StartOptions } from "../../../src/embed/handle/etcd-server.ts";
import { type EtcdConfig, type EtcdServer, startEtcd } from "../../../src/index.ts";
import { freePorts } from "../../support/free-ports.ts";

let dataDir: string;
const servers: EtcdServer[] = [];

beforeEach(() => {
  dataDir = mkdtempSync(join(tmpdir(), "holdfast-reload-"));
});

afterEach(async () => {
  vi.unstubAllEnvs();
  for (const server of servers.splice(0)) await server.close();
  rmSync(dataDir, { recursive: true });
});

async function start(config: EtcdConfig = {}, options: StartOptions = {}): Promise<EtcdServer> {
  const server = await startEtcd({ dataDir, listenClientUrls: [], listenPeerUrls: [], logger: { ...silentLogger }, ...config }, options);
  servers.push(server);
  await server.ready;
  return server;
}

it("outside development, a second start fails and says that this process has the member", async () => {
  const listenClientUrls = [`http://127.0.0.1:${await freePorts(1)}`];
  await start({ listenClientUrls });
  const message = expect.stringMatching(/this process already runs a member .* reuse: true/);
  await expect(start()).rejects.toMatchObject({ reason: "data-directory-locked", message });
  await expect(start({ listenClientUrls })).rejects.toMatchObject({ code: "EADDRINUSE", message });
});

it("in development, equal settings give the running member, also while it starts", async () => {
  vi.stubEnv("NODE_ENV", "development");
  const [first, second] = await Promise.all([start(), start()]);
  expect(second).toBe(first);
  expect(await start()).toBe(first);
  await expect(start({}, { reuse: false })).rejects.toThrow("this process already runs");
  await expect(start({ maxTxnOps: 5 })).rejects.toThrow("this process already runs");
  expect(first.status).toBe("ready");
  expect(await start({ inMemory: true })).not.toBe(await start({ inMemory: true }));
});

it("`reuse` restarts a member whose settings have changed, or that is closing", async () => {
  const first = await start({}, { reuse: true });
  await first.client.put("a", "1");
  const second = await start({ maxTxnOps: 5 }, { reuse: true });
  expect(first.status).toBe("closed");
  void second.close();
  const third = await start({ maxTxnOps: 5 }, { reuse: true });
  expect(third).not.toBe(second);
  expect((await third.client.get("a"))?.value).toBe("1");
});

it("`reuse` finds a member in memory by its name", async () => {
  const named = (name: string): Promise<EtcdServer> => start({ inMemory: true, name }, { reuse: true });
  expect(await named("a")).toBe(await named("a"));
  expect(await named("a")).not.toBe(await named("b"));
});

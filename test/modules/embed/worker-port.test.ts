/** Only processes that can read the data directory reach the member of `joinCluster`. */
import { once } from "node:events";
import { chmodSync, mkdirSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { get } from "node:http";
import { type AddressInfo, connect, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createServer } from "node:tls";
import { beforeAll, expect, it, onTestFinished } from "vitest";
import { grpc } from "../../../src/client/grpc/index.ts";
import { createClient } from "../../../src/client/index.ts";
import { parseUrl } from "../../../src/config/urls.ts";
import { memberConfig } from "../../../src/embed/replica/join-settings.ts";
// Loaded here, so that transforming the server does not count against the first test.
import "../../../src/embed/start-replica.ts";
import type { WorkerAccess } from "../../../src/embed/handle/etcd-server.ts";
import { dialWorkerPort } from "../../../src/embed/listeners/worker-port.ts";
import { type JoinConfig, joinCluster, type Replica } from "../../../src/index.ts";
import { prepareBuild } from "../../support/built.ts";

const LONG = { timeout: 60_000 };
const WRONG_KEY = "00".repeat(32);

// A member in a thread runs from the build.
beforeAll(prepareBuild, 600_000);

function newDirectory(): string {
  const directory = mkdtempSync(join(tmpdir(), "holdfast-worker-port-"));
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
  return directory;
}

async function start(config: JoinConfig): Promise<Replica> {
  const replica = await joinCluster(config);
  onTestFinished(() => replica.close());
  return replica;
}

function published(dataDir: string): WorkerAccess {
  return JSON.parse(readFileSync(join(dataDir, "host/host.json"), "utf8")).member.workerAccess;
}

function statusOver(socket: Socket, headers = {}): Promise<number | undefined> {
  return new Promise((resolve, reject) => {
    get({ path: "/version", headers, createConnection: () => socket }, (response) => resolve(response.resume().statusCode)).on(
      "error",
      reject,
    );
  });
}

it("the port for workers rejects every caller without the key", LONG, async () => {
  const dataDir = newDirectory();
  const [host, worker] = [await start({ dataDir }), await start({ dataDir })];
  expect([host.clientUrls, host.peerUrls, worker.clientUrls]).toEqual([[], [], []]);
  expect(statSync(join(dataDir, "host/host.json")).mode & 0o077).toBe(0);
  const { port, key } = published(dataDir);

  expect(await statusOver(dialWorkerPort({ port, key }, "http/1.1"))).toBe(200);
  await expect(statusOver(dialWorkerPort({ port, key: WRONG_KEY }, "http/1.1"))).rejects.toThrow();
  await expect(statusOver(connect(port, "127.0.0.1"), { origin: "http://example.test", host: "example.test" })).rejects.toThrow();
  await using stranger = createClient({ endpoints: [`http://127.0.0.1:${port}`], transport: grpc() });
  await expect(stranger.put("a", "1", { retry: "never" })).rejects.toThrow("cannot be reached");
  expect(await worker.client.get("a")).toBeUndefined();

  // A connection that never sends anything does not delay the shutdown.
  await once(
    connect(port, "127.0.0.1").on("error", () => undefined),
    "connect",
  );
  await host.close();
  await worker.client.put("a", "2");
  await (await start({ dataDir })).client.put("a", "3");
  expect(published(dataDir).key).not.toBe(key);
});

it("a worker sends nothing to a listener without the key, as on the port of a dead host", async () => {
  let accepted = 0;
  const options = { ciphers: "PSK", maxVersion: "TLSv1.2", pskCallback: () => Buffer.from(WRONG_KEY, "hex") } as const;
  const other = createServer(options, () => void accepted++).listen(0, "127.0.0.1");
  onTestFinished(() => void other.close());
  await once(other, "listening");
  const { port } = other.address() as AddressInfo;
  await expect(statusOver(dialWorkerPort({ port, key: "11".repeat(32) }, "http/1.1"))).rejects.toThrow();
  expect(accepted).toBe(0);
});

it("a new host does not write its key into a file that others can read", LONG, async () => {
  // The file of a killed host, after a recursive chmod or a copy of the directory.
  const dataDir = newDirectory();
  const file = join(dataDir, "host/host.json");
  mkdirSync(join(dataDir, "host"));
  writeFileSync(file, "");
  chmodSync(file, 0o644);
  await start({ dataDir });
  expect(published(dataDir).key).toHaveLength(WRONG_KEY.length);
  expect(statSync(file).mode & 0o077).toBe(0);
});

it("a worker whose first calls meet a takeover emits no warning", LONG, async () => {
  const warnings: string[] = [];
  const record = (warning: Error): void => void warnings.push(warning.message);
  process.on("warning", record);
  onTestFinished(() => void process.off("warning", record));
  const dataDir = newDirectory();
  const [host, worker] = [await start({ dataDir }), await start({ dataDir })];
  await host.close();
  const watch = worker.client.watch("a", { fromRevision: 1 });
  await worker.client.put("a", "1");
  await watch.next();
  watch.close();
  expect(warnings).toEqual([]);
});

it("workers log in to a member in a thread, also after a takeover", LONG, async () => {
  const config = { dataDir: newDirectory(), thread: true, credentials: { username: "root", password: "secret" }, bcryptCost: 4 };
  const host = await start(config);
  const { auth } = host.client;
  await auth.addUser("root", "secret");
  await auth.addRole("root");
  await auth.grantRole("root", "root");
  await auth.enable();
  const anonymous = await start({ ...config, credentials: undefined });
  await expect(anonymous.client.get("a")).rejects.toThrow("user name is empty");
  await anonymous.close();
  const workers = [await start(config), await start(config)];
  for (const { client } of workers) await client.put("a", "before");
  await host.close();
  for (const { client } of workers) expect((await client.get("a", { timeoutMs: 30_000 }))?.value).toBe("before");
});

it("with peers, the member has no client port besides the advertised one", () => {
  const own = { url: parseUrl("http://app-0:2380"), listenHost: "192.0.2.1" };
  expect(memberConfig({}, own).listenClientUrls).toEqual(["http://192.0.2.1:2379"]);
});

/** What compactions and starts cost a real member on a real disk. */
import { randomBytes } from "node:crypto";
import { cpSync, mkdtempSync, readdirSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, onTestFinished, test } from "vitest";
import * as api from "../../../src/api/index.ts";
import { type EtcdServer, startEtcd } from "../../../src/embed/start-etcd.ts";
import { State } from "../../../src/server/state/state.ts";
import { isLinkKey, MemoryBackend, slicesOf } from "../../../src/storage/backend/index.ts";
import { eventually } from "../../support/waiting.ts";

let root: string;
beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), "holdfast-cost-"));
});
afterEach(() => rmSync(root, { recursive: true, force: true }));

async function start(name = "data"): Promise<EtcdServer> {
  const server = await startEtcd({ dataDir: join(root, name), listenClientUrls: [], listenPeerUrls: [], snapshotCount: 50 });
  await server.ready;
  return server;
}

async function put(server: EtcdServer, count: number): Promise<void> {
  for (let i = 0; i < count; i++) await server.client.put(`key/${i % 7}`, `value ${i}`);
}

function storeBytes(): number {
  const directory = join(root, "data/member/snap/db/format-2");
  return readdirSync(directory).reduce((sum, name) => sum + (statSync(join(directory, name), { throwIfNoEntry: false })?.size ?? 0), 0);
}

test("a compaction removes the links of old batches", async () => {
  const server = await start();
  await put(server, 600);
  const { revision } = await server.client.put("last", "one");
  await server.client.compact(revision, { physical: true });
  let links = 0;
  for await (const rows of slicesOf(server.server.state.backend, { gte: new Uint8Array(0) }))
    links += rows.filter(([key]) => isLinkKey(key)).length;
  expect(links).toBeLessThan(server.server.state.writer.written.sequence / 2);
  await server.close();
  const again = await start();
  expect((await again.client.get("last"))?.value).toBe("one");
  await again.close();
});

test("requests that create no revision leave neither links nor garbage without bound", async () => {
  const server = await start();
  const { backend, writer } = server.server.state;
  const name = "r".repeat(20_000);
  for (let i = 0; i < 200; i++) {
    await server.services.auth.roleAdd(api.AuthRoleAddRequest.create({ name }), {});
    await server.services.auth.roleDelete(api.AuthRoleDeleteRequest.create({ role: name }), {});
    await writer.idle();
  }
  let links = 0;
  for await (const rows of slicesOf(backend, { gte: new Uint8Array(0) })) links += rows.filter(([key]) => isLinkKey(key)).length;
  expect(links).toBeLessThan(150);
  await eventually("the store has shrunk", () => storeBytes() < 4e6);
  await server.close();
  const again = await start();
  onTestFinished(() => again.close());
  // A store that was rebuilt from the log would count from 0.
  expect(again.server.state.writer.written.sequence).toBeGreaterThanOrEqual(writer.written.sequence);
});

test("a compaction of a large store reads no row", async () => {
  const backend = new MemoryBackend();
  const yieldNow = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));
  const options = {
    backend,
    valueCacheBytes: 0,
    learnersMax: 1,
    hashedBytesMax: 0,
    yieldNow,
    nowMs: () => 0,
    onBackendFailed: () => undefined,
  };
  const { store, writer, lessor } = await State.open(options);
  const leases = { exists: () => false, leaseOf: lessor.leaseOf.bind(lessor) };
  for (let i = 0; i < 1000; i++) store.put(api.PutRequest.create({ key: Buffer.from(`${i % 900}`) }), leases, writer.batch);
  store.compact({ revision: store.revision }, writer.batch);
  await writer.idle();
  backend.iterate = backend.getMany = () => expect.unreachable("a row was read");
  while (!(await store.compactSlice(() => writer.batch, 30)));
  expect(store.rowCount).toBe(900);
});

test("disk space returns after a compaction, without a defragmentation", async () => {
  const server = await start();
  onTestFinished(() => server.close());
  for (let i = 0; i < 100; i++) await server.client.put(`key/${i % 4}`, randomBytes(200_000));
  await server.server.state.writer.idle();
  expect(storeBytes()).toBeGreaterThan(20e6);
  await server.client.compact(server.server.state.store.revision);
  await eventually("the store has shrunk", () => storeBytes() < 7e6);
});

test("a start after a compaction and a crash uses the index that was saved before them", async () => {
  const server = await start();
  const writes = (from: number, count: number): Promise<unknown> =>
    Promise.all(Array.from({ length: count }, (_, i) => server.client.put(`key/${from + i}`, "v")));
  for (let from = 0; from < 21_000; from += 1000) await writes(from, 1000);
  const { state } = server.server;
  await eventually("the index is saved", () => state.savedIndex !== undefined);
  await writes(0, 500);
  await server.client.delete("key/7");
  await writes(0, 1);
  await server.client.compact(state.store.revision, { physical: true });
  const expected = await state.store.hashByRevision(0);
  await state.writer.idle();
  cpSync(join(root, "data"), join(root, "crashed"), { recursive: true, filter: (path) => !path.endsWith(".tmp") });
  await server.close();
  const again = await start("crashed");
  const { store } = again.server.state;
  expect(store.appended.rows).toBeLessThan(2000);
  expect([await store.hashByRevision(0), store.keyCount, store.bytesInUse]).toEqual([expected, 20_999, state.store.bytesInUse]);
  await again.close();
});

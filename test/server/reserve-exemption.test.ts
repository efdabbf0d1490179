/** Data that was accepted without a memory reserve. The gauge reports the reserve and `heldKeys`. */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { silentLogger } from "../../src/base/logger.ts";
import { type MemoryReading, NO_MEMORY } from "../../src/base/memory-gauge.ts";
import { systemDisk } from "../../src/base/system/disk.ts";
import { SystemMemoryGauge } from "../../src/base/system/memory-gauge.ts";
import { op } from "../../src/client/index.ts";
import { type EtcdServer, startEtcd } from "../../src/embed/start-etcd.ts";
import { type Identity, IdentityFile, readIdentity } from "../../src/server/directory/identity-file.ts";
import { eventually } from "../support/waiting.ts";

/** A key reserves about its own size. */
const KEY_BYTES = 100_000;
let dataDir: string;
let server: EtcdServer | undefined;
let limitKeys: number;
let kind: MemoryReading["kind"];
let heldKeys: number;
let written: number;

const storedIdentity = async (): Promise<Identity> => (await readIdentity(systemDisk(), join(dataDir, "member"), silentLogger)) as Identity;

async function restart(limit: number): Promise<void> {
  await server?.close();
  limitKeys = limit;
  server = await startEtcd({ dataDir, listenClientUrls: [], listenPeerUrls: [], unsafeNoFsync: true });
  await server.ready;
}

/** Earlier releases write the identity file without the exemption. */
async function upgrade(limit: number): Promise<void> {
  await server?.close();
  const identity = { ...(await storedIdentity()), exemptReserve: undefined };
  const file = new IdentityFile(systemDisk(), join(dataDir, "member"), silentLogger, identity, undefined);
  file.update(identity.members);
  await file.settled();
  await restart(limit);
}

async function add(keys: number): Promise<void> {
  for (let i = 0; i < keys; i++) await server?.client.put(`${written++}`.padEnd(KEY_BYTES, "k"), "");
}

async function expectFull(): Promise<void> {
  await eventually(() =>
    expect(server?.client.put("0".padEnd(KEY_BYTES, "k"), ""))
      .rejects.toMatchObject({ reason: "no-space" })
      .then(() => true),
  );
}

beforeEach(async () => {
  dataDir = mkdtempSync(join(tmpdir(), "holdfast-exemption-"));
  written = 0;
  heldKeys = 0;
  kind = "process";
  vi.spyOn(SystemMemoryGauge.prototype, "collect").mockResolvedValue();
  vi.spyOn(SystemMemoryGauge.prototype, "read").mockImplementation(({ bufferBytes }) => ({
    kind,
    usedBytes: heldKeys * KEY_BYTES + bufferBytes,
    limitBytes: limitKeys * KEY_BYTES,
    collections: 0,
  }));
  await restart(1000);
  await add(30);
});

afterEach(async () => {
  await server?.close();
  vi.restoreAllMocks();
  rmSync(dataDir, { recursive: true, force: true });
});

test("an upgraded member keeps accepting writes, and restarts neither end nor renew its exemption", async () => {
  await upgrade(25);
  await add(5);
  await restart(25);
  await add(5);
  expect(server?.server.pressure.memory?.level).toBe("ok");
  await restart(5);
  await expectFull();
});

test("data that this version accepted is not exempt", async () => {
  await restart(25);
  await expectFull();
});

test("the exemption ends for good once the data fits with its reserve", async () => {
  await upgrade(25);
  await add(1);
  await restart(1000);
  await add(1);
  await restart(25);
  expect((await storedIdentity()).exemptReserve).toEqual(NO_MEMORY);
  await expectFull();
});

test("an exempt member rejects a deletion that does not fit, and accepts it in parts", async () => {
  await upgrade(25);
  await add(1);
  const { client } = server as EtcdServer;
  await expect(client.delete("", { prefix: true })).rejects.toThrow("delete smaller ranges");
  await expect(
    client
      .txn()
      .do(op.delete("", { prefix: true }))
      .commit(),
  ).rejects.toThrow("delete smaller ranges");
  expect((await client.delete("1", { prefix: true })).deleted).toBe(11);
  expect((await client.delete("", { prefix: true })).deleted).toBe(20);
});

test("an exempt member counts concurrent range deletions together, and accepts single keys meanwhile", async () => {
  await upgrade(15);
  const { client } = server as EtcdServer;
  await add(1);
  const outcomes = await Promise.allSettled([
    ...["1", "2"].map((key) => client.delete(key, { prefix: true })),
    ...[3, 4, 5, 6, 7, 8].map((n) => client.delete(`${n}`.padEnd(KEY_BYTES, "k"))),
  ]);
  expect(outcomes).toMatchObject([
    { value: { deleted: 11 } },
    { reason: { reason: "deletion-too-large" } },
    ...new Array(6).fill({ value: { deleted: 1 } }),
  ]);
  expect((await client.delete("2", { prefix: true })).deleted).toBe(11);
});

test("an exempt member over its limit deletes everything in small parts, but only with compactions between them", async () => {
  await upgrade(40);
  const { client } = server as EtcdServer;
  await add(1);
  heldKeys = 50;
  await expectFull();
  const deleteTwo = (first: number): Promise<unknown> =>
    client
      .txn()
      .do(...[first, first + 1].map((n) => op.delete(`${n}`.padEnd(KEY_BYTES, "k"))))
      .commit();
  for (let first = 0; first < written; first += 2) {
    await deleteTwo(first);
    if (first + 2 < written) await expect(deleteTwo(first + 2)).rejects.toThrow("compaction --physical");
    if (first === 0) await expect(client.delete("one")).rejects.toMatchObject({ reason: "deletion-too-large" });
    await client.compact(await client.revision(), { physical: true });
  }
  expect(await client.count("", { prefix: true })).toBe(0);
});

test("an exempt member accepts deletions while its host program fills the heap", async () => {
  await upgrade(40);
  await add(1);
  kind = "heap";
  heldKeys = 44;
  for (const prefix of ["1", "2"]) expect(await server?.client.delete(prefix, { prefix: true })).toMatchObject({ deleted: 11 });
});

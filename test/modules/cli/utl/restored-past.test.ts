/** Members and tools on directories that a restore has left incomplete, or mixed with older ones. */
import { existsSync } from "node:fs";
import { rename } from "node:fs/promises";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { ALL_ROWS } from "../../../../src/add-ons/offline/salvage/rows.ts";
import { utf8Bytes } from "../../../../src/base/bytes/bytes.ts";
import { silentLogger } from "../../../../src/base/logger.ts";
import { systemClock } from "../../../../src/base/system/clock.ts";
import { systemDisk } from "../../../../src/base/system/disk.ts";
import { runTool } from "../../../../src/cli/cobra/command.ts";
import { utlTool } from "../../../../src/cli/utl/tool.ts";
import type { EtcdConfig } from "../../../../src/config/config.ts";
import { startEtcd } from "../../../../src/embed/start-etcd.ts";
import { IDENTITY_FILE, type Identity, identityToJson, readIdentity } from "../../../../src/server/directory/identity-file.ts";
import { createBatch, isLinkKey, openStoreDirectory, slicesOf } from "../../../../src/storage/backend/index.ts";
import { Wal, writeSnapshotFile } from "../../../../src/storage/wal/index.ts";
import { recordingIo } from "../ctl/support.ts";
import { Bench } from "./support.ts";

const disk = systemDisk();
let bench: Bench;
let dataDir: string;
/** The WAL directory of the member before the restore. */
let oldLog: string;
let output: string;

async function utl(...words: readonly string[]): Promise<{ status: number; stderr: string }> {
  const { io, stderr } = recordingIo();
  return { status: await runTool(utlTool, words, io, io), stderr: stderr() };
}

/** Starts the member, writes the keys, and stops it. Returns all its keys. */
async function run(keys: readonly string[], more: EtcdConfig = {}): Promise<string[]> {
  const server = await startEtcd({ dataDir, listenClientUrls: [], listenPeerUrls: [], logger: silentLogger, ...more });
  try {
    await server.ready;
    for (const key of keys) await server.client.put(key, "");
    return (await server.client.keys("", { prefix: true })).keys.map(({ key }) => key);
  } finally {
    await server.close();
  }
}

async function expectRejection(words: readonly string[], message: RegExp): Promise<void> {
  expect(await utl(...words)).toEqual({ status: 1, stderr: expect.stringMatching(message) });
  expect(existsSync(output)).toBe(false);
}

const salvage = (...more: string[]): string[] => ["salvage", output, "--data-dir", dataDir, ...more];
const migrate = (...more: string[]): string[] => ["migrate", "--to", "etcd-3.7", "--data-dir", dataDir, "--output-dir", output, ...more];

beforeEach(async () => {
  bench = await Bench.make();
  const path = (name: string): string => join(bench.directory, name);
  [dataDir, oldLog, output] = [path("data"), path("old-log"), path("output")];
  await run(["kept"], { walDir: oldLog });
  expect(await utl("salvage", path("backup.db"), "--data-dir", dataDir, "--wal-dir", oldLog)).toMatchObject({ status: 0 });
  await rename(dataDir, path("old-data"));
  await run(["old-1", "old-2", "old-3"], { dataDir: path("old-data"), walDir: oldLog });
  expect(await utl("snapshot", "restore", path("backup.db"), "--data-dir", dataDir)).toMatchObject({ status: 0 });
});
afterEach(() => bench.close());

describe("the log from before a restore", () => {
  it("is not applied to the restored store by salvage or migrate", async () => {
    await expectRejection(salvage("--wal-dir", oldLog), /history mismatch: .*--wal-dir/);
    await expectRejection(migrate("--wal-dir", oldLog), /history mismatch: .*--wal-dir/);
    expect(await utl(...salvage())).toMatchObject({ status: 0 });
  });

  it("is rejected also after the restored member has run with its own log", async () => {
    await run(["new"]);
    await expect(run([], { walDir: oldLog })).rejects.toThrow(/^history mismatch: .*--wal-dir/);
    await expectRejection(salvage("--wal-dir", oldLog), /history mismatch: .*--wal-dir/);
    await expectRejection(migrate("--wal-dir", oldLog), /history mismatch: .*--wal-dir/);
    expect(await run([])).toEqual(["kept", "new"]);
  });
});

describe("a restore that was killed", () => {
  it("while it wrote the store is not taken for a new member", async () => {
    // The store's position is in its last batch, and the log is written after that.
    await disk.removeTree(`${dataDir}/member/wal`);
    const store = `${dataDir}/member/snap/db`;
    await rename(store, `${store}.whole`);
    const [whole, part] = [await openStoreDirectory(`${store}.whole`), await openStoreDirectory(store)];
    const batch = createBatch();
    for await (const rows of slicesOf(whole, ALL_ROWS)) for (const [key, value] of rows) if (!isLinkKey(key)) batch.put(key, value);
    await part.write(batch);
    await Promise.all([whole.close(), part.close()]);

    await expect(run([])).rejects.toThrow(/restore was interrupted/);
    await expect(run([], { walDir: oldLog })).rejects.toThrow(/restore was interrupted/);
    await expectRejection(["snapshot", "status", store], /restore was interrupted/);
    await expectRejection(migrate("--wal-dir", oldLog), /restore was interrupted/);
  });

  it("before the log's snapshot marker does not start, because new members would get no restored key", async () => {
    const options = { disk, clock: systemClock(), logger: silentLogger, directory: `${dataDir}/member/wal` };
    const { metadata, hardState } = await Wal.read(options);
    const founding = (await Wal.read({ ...options, directory: oldLog })).entries.slice(0, 1);
    await disk.removeTree(options.directory);
    await disk.makeDirectory(options.directory);
    const wal = await Wal.create({ ...options, metadata });
    await new Promise((resolve) => wal.append({ hardState, entries: founding, mustSync: true }, resolve));
    await wal.close();
    await expect(run([])).rejects.toThrow(/restore was interrupted/);
  });
});

it("a member that stopped with a history mismatch is not converted for a server that cannot detect it", async () => {
  await run([]);
  const member = `${dataDir}/member`;
  const identity = { ...((await readIdentity(disk, member, silentLogger)) as Identity), fork: "the leader has another history" };
  await writeSnapshotFile(disk, member, IDENTITY_FILE, utf8Bytes(JSON.stringify(identityToJson(identity))));
  await expectRejection(migrate(), /history mismatch: the leader has another history/);
  await run([], { forceNewCluster: true });
  expect(await utl(...migrate())).toMatchObject({ status: 0 });
});

it("migrate rejects the log of another member, whose id and vote etcd would take", async () => {
  await run([]);
  const walDir = join(bench.directory, "other-log");
  await run([], { dataDir: join(bench.directory, "other-data"), walDir, initialClusterToken: "other" });
  await expectRejection(migrate("--wal-dir", walDir), /belongs to member \w+, but the write-ahead log in .* to member/);
});

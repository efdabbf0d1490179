/**
 * The version of a cluster without etcd members, and of its backups. With real etcd:
 * versions.test.ts.
 */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { migrateMember } from "../../../../src/add-ons/offline/tools/migrate.ts";
import { restoreSnapshot, snapshotStatus } from "../../../../src/add-ons/offline/tools/store-tools.ts";
import * as api from "../../../../src/api/index.ts";
import { silentLogger } from "../../../../src/base/logger.ts";
import { startCluster } from "../../../support/cluster.ts";
import { postJson } from "../../../support/server-process.ts";
import { eventually } from "../../../support/waiting.ts";
import { alterDatabase, scratch, start } from "./support.ts";

const PATIENCE = { lockTimeoutMs: 10_000 };

async function startMember(dataDir = join(scratch(), "data")) {
  const server = await start(dataDir);
  const { url } = server;
  const call = async (name: string, body = {}): Promise<string> => (await postJson(url, `/v3/maintenance/${name}`, body)).text;
  const versions = async () => (await (await fetch(`${url}/version`)).json()) as { etcdcluster: string; storage: string };
  await eventually("the cluster has a version", async () => (await versions()).etcdcluster !== "not_decided");
  return {
    dataDir,
    versions,
    close: () => server.close(),
    version: async () => (await versions()).etcdcluster,
    status: async () => JSON.parse(await call("status")) as { storageVersion: string; downgradeInfo: object },
    /** The error message, or "done". */
    downgrade: async (action: string, version = "") =>
      (JSON.parse(await call("downgrade", { action, version })) as { message?: string }).message ?? "done",
    async backup() {
      const lines = (await call("snapshot")).trim().split("\n");
      const parts = lines.map((line) => (JSON.parse(line) as { result: { blob: string; version?: string } }).result);
      const path = join(scratch(), "backup.db");
      writeFileSync(path, Buffer.concat(parts.map(({ blob }) => Buffer.from(blob, "base64"))));
      return { path, reported: parts[0]?.version ?? "" };
    },
  };
}

async function restore(path: string): Promise<string> {
  const dataDir = join(scratch(), "restored");
  const url = "http://localhost:2380";
  const member = { name: "alone", initialCluster: `alone=${url}`, initialClusterToken: "t", initialAdvertisePeerUrls: [url] };
  const revisions = { bumpRevision: 0, markCompacted: false };
  const settings = { ...member, ...revisions, dataDir, walDir: `${dataDir}/member/wal`, skipHashCheck: true, logger: silentLogger };
  await restoreSnapshot(path, settings, PATIENCE);
  return dataDir;
}

test("lowers the version one step at a time, and raises it in one", async () => {
  const member = await startMember();
  expect(await member.downgrade("ENABLE", "3.5")).toContain("invalid downgrade target version");
  for (const version of ["3.6", "3.5", "3.7"]) {
    expect(await member.downgrade("ENABLE", version)).toBe("done");
    expect(await member.version()).toBe(`${version}.0`);
  }
  expect((await member.status()).downgradeInfo).toEqual({});
});

test("the version does not rise while a member is stopped, which may return as etcd", async () => {
  const cluster = await startCluster(["a", "b", "c"], { electionTimeout: 600 });
  onTestFinished(() => cluster.close());
  const leader = await cluster.leader();
  const enable = (version: string): Promise<unknown> =>
    leader.services.maintenance.downgrade(api.DowngradeRequest.create({ action: api.DowngradeAction.ENABLE, version }), {});
  await enable("3.6");
  await cluster.stop(leader.name === "a" ? "b" : "a");
  await expect(enable("3.7")).rejects.toMatchObject({ reason: "unhealthy-cluster" });
  expect(leader.server.state.clusterVersion).toBe("3.6.0");
});

test("a downgrade job is in progress until it is cancelled, which restores the version", async () => {
  const member = await startMember();
  expect(await member.downgrade("ENABLE", "3.6")).toBe("done");
  for (const action of ["ENABLE", "VALIDATE"])
    expect(await member.downgrade(action, "3.6")).toBe("etcdserver: cluster has a downgrade job in progress");
  expect((await member.status()).downgradeInfo).toEqual({ enabled: true, targetVersion: "3.6.0" });
  expect(await member.downgrade("CANCEL")).toBe("done");
  expect([await member.version(), (await member.status()).downgradeInfo]).toEqual(["3.7.0", {}]);
  expect(await member.downgrade("ENABLE", "3.6")).toBe("done");
});

test("a backup carries the cluster's version, and a restore keeps it", async () => {
  const member = await startMember();
  for (const [version, stored] of [
    ["3.6.0", "3.6.0"],
    ["3.5.0", ""],
  ] as const) {
    await member.downgrade("ENABLE", version);
    expect([(await member.status()).storageVersion, (await member.versions()).storage]).toEqual([version, version]);
    const { path, reported } = await member.backup();
    expect([reported, (await snapshotStatus(path, PATIENCE)).version]).toEqual([stored, stored]);
    expect(await (await startMember(await restore(path))).version()).toBe(version);
  }
});

test("a restore raises a version before 3.5, and rejects one after 3.7", async () => {
  const { path } = await (await startMember()).backup();
  const mark = (version: string): Promise<void> =>
    alterDatabase(path, (bucket, pairs) => void (bucket === "cluster" && pairs.set("clusterVersion", version)));
  await mark("3.4.0");
  expect(await (await startMember(await restore(path))).version()).toBe("3.5.0");
  await mark("3.8.0");
  await expect(restore(path)).rejects.toThrow("the backup has cluster version 3.8.0");
});

test("rollback of a single-node cluster drops a downgrade job with another target", async () => {
  const member = await startMember();
  await member.downgrade("ENABLE", "3.6");
  await member.close();
  const { output } = await migrateMember({ dataDir: member.dataDir, to: "etcd-3.5", logger: silentLogger }, PATIENCE);
  const again = await startMember(output);
  expect([await again.version(), (await again.status()).downgradeInfo]).toEqual(["3.5.0", {}]);
});

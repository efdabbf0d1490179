/**
 * Which version a cluster has whose members are replaced: who decides it, and who can still come
 * back. See test/support/etcd-versions.ts for where etcd comes from.
 */
import { spawnSync } from "node:child_process";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { beforeAll, expect, test } from "vitest";
import { prepareBuild, ROOT, SERVER } from "../../../support/built.ts";
import { ETCD_VERSIONS, ETCD_VERSIONS_MISSING, etcdOf } from "../../../support/etcd-versions.ts";
import { freePorts } from "../../../support/free-ports.ts";
import { hashesOf } from "../../../support/hashes.ts";
import { type Member, ProcessCluster } from "../../../support/process-cluster.ts";
import { bringBack, replace } from "../../../support/replacing.ts";
import { holdfastKind } from "../../../support/server-process.ts";
import { eventually } from "../../../support/waiting.ts";

const TEST_MS = 300_000;
const HOLDFAST = holdfastKind(SERVER);

beforeAll(() => {
  if (etcdOf("3.7") !== undefined) prepareBuild();
}, TEST_MS);

/** All members report it. */
async function untilVersion(cluster: ProcessCluster, version: string): Promise<void> {
  await eventually(`the cluster has version ${version}`, async () => {
    const reported = cluster.running.map(
      async ({ spec }) => (await fetch(`${spec.clientUrl}/version`)).json() as Promise<{ etcdcluster: string }>,
    );
    return (await Promise.all(reported)).every(({ etcdcluster }) => etcdcluster === `${version}.0`);
  });
}

/** What `holdfastctl` prints. */
function control(member: Member, ...words: readonly string[]): string {
  const tool = join(ROOT, "dist/cli/etcdctl.js");
  const { stdout, stderr } = spawnSync(process.execPath, [tool, "--endpoints", member.spec.clientUrl, ...words], { encoding: "utf8" });
  return stdout + stderr;
}

test.for(ETCD_VERSIONS.filter((version) => version !== "3.7"))(
  "a cluster of etcd %s keeps its version until its operator raises it, and goes back to it",
  { timeout: TEST_MS },
  async (version, context) => {
    const etcd = etcdOf(version);
    const newest = etcdOf("3.7");
    if (etcd === undefined || newest === undefined) return context.skip(ETCD_VERSIONS_MISSING);
    await using cluster = new ProcessCluster({ kind: etcd, size: 3, portBase: await freePorts(6) });
    await cluster.startAll();
    const { list, first } = cluster;
    for (const member of list) {
      // With one etcd left rollback must stay possible.
      if (member !== first)
        expect(control(first, "downgrade", "enable", "3.7")).toMatch(/Error: etcdserver: invalid downgrade target version/);
      await replace(cluster, member, HOLDFAST);
      await untilVersion(cluster, version);
    }
    await bringBack(cluster, first, version, etcd);
    await untilVersion(cluster, version);
    await replace(cluster, first, HOLDFAST);

    expect(control(first, "downgrade", "enable", "3.7")).toMatch(/^Downgrade enable success, cluster version 3\.\d/);
    await untilVersion(cluster, "3.7");
    await bringBack(cluster, first, "3.7", newest);
    await cluster.leadBy(first);
    await untilVersion(cluster, "3.7");
    await replace(cluster, first, HOLDFAST);

    // One step at a time, as in etcd.
    for (const lower of ["3.6", "3.5"].slice(0, version === "3.5" ? 2 : 1)) {
      expect(control(first, "downgrade", "enable", lower)).toMatch(/^Downgrade enable success/);
      await untilVersion(cluster, lower);
    }
    await bringBack(cluster, first, version, etcd);
    await cluster.leadBy(first);
    await untilVersion(cluster, version);
    expect(new Set(await hashesOf(cluster)).size).toBe(1);
  },
);

test.for(ETCD_VERSIONS)("etcd %s starts on a backup that holdfast took of its cluster", { timeout: TEST_MS }, async (version, context) => {
  const etcd = etcdOf(version);
  const etcdutl = process.env.HOLDFAST_ORACLE_ETCDUTL;
  if (etcd === undefined) return context.skip(ETCD_VERSIONS_MISSING);
  if (etcdutl === undefined) return context.skip("HOLDFAST_ORACLE_ETCDUTL does not name an etcdutl binary");
  await using cluster = new ProcessCluster({ kind: etcd, size: 1, portBase: await freePorts(2) });
  await cluster.startAll();
  const { first } = cluster;
  const { name, dataDir, peerUrl } = first.spec;
  await untilVersion(cluster, version);
  await replace(cluster, first, HOLDFAST);
  expect(control(first, "put", "written", "by holdfast")).toBe("OK\n");
  const backup = `${dataDir}.db`;
  expect(control(first, "snapshot", "save", backup)).toContain("Snapshot saved");

  await cluster.stop(first);
  rmSync(dataDir, { recursive: true });
  const member = ["--name", name, "--initial-cluster", `${name}=${peerUrl}`, "--initial-advertise-peer-urls", peerUrl];
  expect(spawnSync(etcdutl, ["snapshot", "restore", backup, "--data-dir", dataDir, ...member]).status).toBe(0);
  first.kind = etcd;
  await cluster.start(first);
  expect(control(first, "get", "written")).toBe("written\nby holdfast\n");
});

/** Members write store format 3, and convert a store of format 2 while they serve. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import * as api from "../../../src/api/index.ts";
import { silentLogger } from "../../../src/base/logger.ts";
import { type EtcdServer, startEtcd } from "../../../src/embed/start-etcd.ts";
import type { FormatStatus } from "../../../src/storage/backend/backend.ts";
import { hashOf, startCluster, type TestCluster } from "../../support/cluster.ts";
import { putDocuments, restoreBytes, rewriteMemberAsFormat2 } from "../../support/store-formats.ts";
import { eventually } from "../../support/waiting.ts";

const CONVERTED = { format: 3, brotliBytes: 0 };

const urlOf = (name: string): string => `http://${name}.test:2380`;

async function statusOf({ server: { state } }: Pick<EtcdServer, "server">): Promise<FormatStatus | undefined> {
  await state.writer.flushed();
  return state.backend.formatStatus?.();
}

/** Its members are stopped. */
async function clusterOfFormat2(names: readonly string[]): Promise<{ cluster: TestCluster; revision: number; hash: number }> {
  const cluster = await startCluster(names, { strictReconfigCheck: false });
  onTestFinished(() => cluster.close());
  const leader = await cluster.leader();
  await putDocuments(leader, 50);
  const { revision } = leader.server.store;
  const hash = await hashOf(leader, revision);
  for (const { server } of cluster.members.values()) await eventually("it has the documents", () => server.store.revision === revision);
  for (const name of names) {
    await cluster.stop(name);
    await rewriteMemberAsFormat2(cluster.directory(name));
  }
  return { cluster, revision, hash };
}

test("each member converts by itself, and the hashes stay", async () => {
  const { cluster, revision, hash } = await clusterOfFormat2(["a", "b", "c"]);
  const members = await Promise.all([cluster.start("a"), cluster.start("b"), cluster.start("c")]);
  await Promise.all(members.map(({ ready }) => ready));
  for (const member of members) await expect.poll(() => statusOf(member), { timeout: 30_000 }).toEqual(CONVERTED);
  for (const member of members) expect(await hashOf(member, revision)).toBe(hash);
});

test("a new member and a restored backup have format 3", async () => {
  const { cluster } = await clusterOfFormat2(["a"]);
  const first = await cluster.start("a");
  await first.ready;
  await first.services.cluster.memberAdd(api.MemberAddRequest.create({ peerUrls: [urlOf("b")], isLearner: true }), {});
  const second = await cluster.start("b", { initialCluster: `a=${urlOf("a")},b=${urlOf("b")}`, initialClusterState: "existing" });
  await second.ready;
  const blobs: Uint8Array[] = [];
  for await (const { blob } of first.services.maintenance.snapshot(api.SnapshotRequest.create(), {})) blobs.push(blob);
  const dataDir = mkdtempSync(join(tmpdir(), "holdfast-restored-"));
  onTestFinished(() => rmSync(dataDir, { recursive: true }));
  await restoreBytes(Buffer.concat(blobs), { dataDir });
  await using restored = await startEtcd({ dataDir, listenClientUrls: [], listenPeerUrls: [], logger: silentLogger });
  await restored.ready;
  expect(await Promise.all([second, restored].map(statusOf))).toEqual([CONVERTED, CONVERTED]);
});

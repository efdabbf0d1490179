/** Which clusters use store format 3, and how one of format 2 is converted. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { downgradeStore, storeOf } from "../../../src/add-ons/offline/tools/store-tools.ts";
import * as api from "../../../src/api/index.ts";
import { silentLogger } from "../../../src/base/logger.ts";
import type { EtcdConfig } from "../../../src/config/config.ts";
import { type EtcdServer, startEtcd } from "../../../src/embed/start-etcd.ts";
import { downgradeStoreDirectory } from "../../../src/storage/backend/index.ts";
import { hashOf, startCluster, type TestCluster } from "../../support/cluster.ts";
import { foundWithFormat2, putDocuments, restoreBytes } from "../../support/store-formats.ts";
import { eventually } from "../../support/waiting.ts";
import { Deployment, LONG } from "../embed/deployment.ts";
import { autoIn, crash, FAILOVER, untilFailoverIs, untilRecovered, wipe } from "../recovery/support.ts";

const urlOf = (name: string): string => `http://${name}.test:2380`;
const listOf = (names: readonly string[]): string => names.map((name) => `${name}=${urlOf(name)}`).join(",");

async function formatOf({ server: { state } }: Pick<EtcdServer, "server">): Promise<number | undefined> {
  await state.writer.flushed();
  return state.backend.formatStatus?.().format;
}

async function clusterOf(format: number, names: readonly string[]): Promise<TestCluster> {
  const start = async (config: EtcdConfig = {}): Promise<EtcdServer> => {
    const { name = "", dataDir = "" } = config;
    if (format === 2 && isFounding)
      await foundWithFormat2({ name, dataDir, initialCluster: listOf(names), initialAdvertisePeerUrls: [urlOf(name)] });
    return startEtcd(config);
  };
  let isFounding = true;
  const cluster = await startCluster(names, { strictReconfigCheck: false }, undefined, () => start);
  isFounding = false;
  onTestFinished(() => cluster.close());
  await putDocuments(await cluster.leader(), 50);
  return cluster;
}

test.for([2, 3])("a cluster of format %i keeps it through a restart, in a new member and in a restored backup", async (format) => {
  const cluster = await clusterOf(format, ["a"]);
  await cluster.stop("a");
  const first = await cluster.start("a");
  await first.ready;
  await first.services.cluster.memberAdd(api.MemberAddRequest.create({ peerUrls: [urlOf("b")], isLearner: true }), {});
  const second = await cluster.start("b", { initialCluster: listOf(["a", "b"]), initialClusterState: "existing" });
  await second.ready;
  const blobs: Uint8Array[] = [];
  for await (const { blob } of first.services.maintenance.snapshot(api.SnapshotRequest.create(), {})) blobs.push(blob);
  const dataDir = mkdtempSync(join(tmpdir(), "holdfast-restored-"));
  onTestFinished(() => rmSync(dataDir, { recursive: true }));
  await restoreBytes(Buffer.concat(blobs), { dataDir });
  await using restored = await startEtcd({ dataDir, listenClientUrls: [], listenPeerUrls: [], logger: silentLogger });
  await restored.ready;
  expect(await Promise.all([first, second, restored].map(formatOf))).toEqual([format, format, format]);
});

test.for(["downgrade-store", "the command of 0.7.0 and then downgrade-store"])("after %s, a start no longer converts", async (how) => {
  const dataDir = mkdtempSync(join(tmpdir(), "holdfast-downgraded-"));
  onTestFinished(() => rmSync(dataDir, { recursive: true }));
  const run = async (config: EtcdConfig = {}): Promise<[format: number | undefined, keys: number]> => {
    await using member = await startEtcd({ dataDir, listenClientUrls: [], listenPeerUrls: [], logger: silentLogger, ...config });
    await member.ready;
    await putDocuments(member, 20);
    return [await formatOf(member), member.server.store.keyCount];
  };
  expect(await run({ upgradeStore: true })).toEqual([3, 20]);
  if (how !== "downgrade-store") await downgradeStoreDirectory(storeOf(dataDir));
  await downgradeStore(dataDir, { lockTimeoutMs: 0 });
  expect(await run()).toEqual([2, 20]);
  expect(await run()).toEqual([2, 20]);
  expect(await run({ upgradeStore: true })).toEqual([3, 20]);
});

test("--upgrade-store on one member converts all, also one that is down meanwhile, and the hashes stay", async () => {
  const cluster = await clusterOf(2, ["a", "b", "c"]);
  const leader = await cluster.leader();
  const { revision } = leader.server.store;
  const hash = await hashOf(leader, revision);
  expect((await leader.server.serviceCore.vitals()).store?.brotliBytes).toBeGreaterThan(50 * 8000);
  await cluster.stop("a");
  await cluster.stop("c");
  await (await cluster.start("a", { upgradeStore: true })).ready;
  await (await cluster.start("c")).ready;
  for (const member of cluster.members.values()) {
    await eventually(
      "the store is converted",
      async () => (await formatOf(member)) === 3 && member.server.state.backend.formatStatus?.().brotliBytes === 0,
    );
    expect(await hashOf(member, revision)).toBe(hash);
  }
});

test("replicas that are founded empty use format 3, also after a failover and a restore from their bucket", LONG, async () => {
  const deployment = await Deployment.create();
  const start = (at: number) => deployment.start(at, [0, 1], { ...autoIn(deployment), ...FAILOVER });
  const [survivor, other] = await Promise.all([start(0), start(1)]);
  const old = survivor.clusterId;
  await survivor.client.put("k", "v");
  await untilFailoverIs("active", survivor);
  await deployment.untilVoters(survivor, [0, 1]);
  expect(await Promise.all([survivor, other].map(formatOf))).toEqual([3, 3]);
  await crash(other);
  await untilRecovered(old, survivor);
  expect(await formatOf(survivor)).toBe(3);
  await survivor.close();
  for (const at of [0, 1]) wipe(deployment, at);
  const restored = await Promise.all([start(0), start(1)]);
  expect([(await restored[0].client.get("k"))?.value, ...(await Promise.all(restored.map(formatOf)))]).toEqual(["v", 3, 3]);
});

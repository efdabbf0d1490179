/**
 * What a replica writes into the cluster record when it closes without a quorum. To that replica, a
 * crash of the others is the same as a partition, behind which they keep serving.
 */
import { mkdirSync } from "node:fs";
import { pathToFileURL } from "node:url";
import { expect, it, onTestFinished, vi } from "vitest";
import { FileBucket } from "../../../src/add-ons/continuous-backup/bucket/file-bucket.ts";
import { Heartbeat } from "../../../src/add-ons/recovery/member/heartbeat.ts";
import type { JoinConfig, Replica } from "../../../src/index.ts";
import { RaftDriver } from "../../../src/server/consensus/raft-driver.ts";
import { eventually } from "../../support/waiting.ts";
import { archived } from "../continuous-backup/support.ts";
import { Deployment, LONG } from "../embed/deployment.ts";
import { backupIn, crash, recordIn, setBucket } from "./support.ts";

interface Cluster {
  readonly deployment: Deployment;
  /** Separate from the backup, so it stays writable while uploads fail. */
  readonly records: string;
  readonly leader: Replica;
  readonly followers: readonly [Replica, Replica];
}

async function startThree(settings: JoinConfig): Promise<Cluster> {
  const deployment = await Deployment.create();
  const records = `${deployment.root}/records`;
  mkdirSync(records);
  setBucket(deployment, "up");
  const config = { ...backupIn(deployment), backupRecordUrl: pathToFileURL(records).href, electionTimeout: 1000, ...settings };
  const replicas = await Promise.all([0, 1, 2].map((at) => deployment.start(at, [0, 1, 2], config)));
  await eventually("the record names all replicas and a backup", async () => {
    const { size, timeline } = await recordIn(records);
    return size === 3 && timeline !== undefined;
  });
  const leader = await eventually("a replica leads", () => replicas.find(({ isLeader }) => isLeader));
  await leader.client.put("k", "saved");
  await archived(leader);
  return { deployment, records, leader, followers: replicas.filter((one) => one !== leader) as [Replica, Replica] };
}

async function startWithUnsavedWrite(settings: JoinConfig = {}): Promise<Cluster> {
  const cluster = await startThree({ backupFlushTimeout: "1s", ...settings });
  setBucket(cluster.deployment, "down");
  await cluster.leader.client.put("k", "unsaved");
  return cluster;
}

async function expectStop(records: string, expected: string | undefined): Promise<void> {
  const { stop, leaseMs = 0 } = await recordIn(records);
  expect({ stop, hasLease: leaseMs > 0 }).toEqual({ stop: expected, hasLease: true });
}

/** The partition heals for one message, just after the leader has decided to record a stop. */
async function closeAsPartitionHeals({ leader, followers }: Cluster, term: number): Promise<void> {
  onTestFinished(() => void vi.restoreAllMocks());
  const status = vi.spyOn(RaftDriver.prototype, "status");
  leader.server.raftStatus();
  const driver = status.mock.contexts[0] as RaftDriver;
  const { writeStop } = Heartbeat.prototype;
  vi.spyOn(Heartbeat.prototype, "writeStop").mockImplementation(async function (this: Heartbeat, stop) {
    driver.step({ type: "heartbeat", from: followers[0].server.memberId, to: leader.server.memberId, term, commit: 0, round: 1 });
    await eventually("it knows the later term", () => driver.term === term);
    return writeStop.call(this, stop);
  });
  await leader.close();
  expect(driver.term).toBe(term);
}

it("a leader records no stop if the backup is complete", LONG, async () => {
  const { records, leader, followers } = await startThree({});
  await crash(...followers);
  await leader.close();
  await expectStop(records, undefined);
});

it.each([false, true])("the last replica records a clean stop if the others closed one by one (failover: %s)", LONG, async (failover) => {
  const { records, leader, followers } = await startThree({ backupFlushTimeout: "1m", failover });
  await followers[0].close();
  await leader.close();
  await eventually("the last replica has no leader", () => followers[1].status === "waiting");
  await followers[1].close();
  await expectStop(records, "saved");
});

it("a former leader records no stop if it cannot check a backup that it completed", LONG, async () => {
  const { deployment, records, leader, followers } = await startWithUnsavedWrite({ backupFlushTimeout: "15s" });
  await crash(...followers);
  await eventually("the leader steps down", () => !leader.isLeader);
  setBucket(deployment, "up");
  await eventually("it has finished its upload", () => {
    const { backupStatus, store } = leader.server;
    return backupStatus?.archivedRevision === store.revision && !backupStatus.uploading;
  });
  setBucket(deployment, "down");
  await leader.close();
  await expectStop(records, undefined);
});

it.each([true, false])("a leader records a failed upload and keeps the lease (ephemeral: %s)", LONG, async (ephemeral) => {
  const { records, leader, followers } = await startWithUnsavedWrite({ ephemeral });
  await crash(...followers);
  await leader.close();
  await expectStop(records, "unsaved");
});

it("a leader that has stepped down after the others closed records a failed upload", LONG, async () => {
  const { records, leader, followers } = await startWithUnsavedWrite();
  await Promise.all(followers.map((one) => one.close()));
  await eventually("the leader steps down", () => !leader.isLeader);
  await leader.close();
  await expectStop(records, "unsaved");
});

it.each([false, true])("a former leader does not change the record of a later term (partition heals: %s)", LONG, async (heals) => {
  const cluster = await startWithUnsavedWrite();
  const { records, leader, followers } = cluster;
  await crash(...followers);
  await eventually("the leader steps down", () => !leader.isLeader);
  const [bucket, signal] = [new FileBucket(records, "tool"), AbortSignal.timeout(60_000)];
  const record = await recordIn(records);
  const later = { ...record, term: (record.term ?? 0) + 1 };
  await bucket.swap("cluster-record", JSON.stringify(later), (await bucket.read("cluster-record", signal))?.version, signal);
  await (heals ? closeAsPartitionHeals(cluster, later.term) : leader.close());
  expect(await recordIn(records)).toEqual(later);
});

it("a former leader records the term that it led, although it learns of a later one", LONG, async () => {
  const cluster = await startWithUnsavedWrite();
  const { term } = cluster.leader.server;
  await crash(...cluster.followers);
  await closeAsPartitionHeals(cluster, term + 1);
  expect(await recordIn(cluster.records)).toMatchObject({ stop: "unsaved", term });
});

it("a follower records no stop, because it may lack the last writes", LONG, async () => {
  const { records, leader, followers } = await startWithUnsavedWrite();
  await crash(leader, followers[0]);
  await followers[1].close();
  await expectStop(records, undefined);
});

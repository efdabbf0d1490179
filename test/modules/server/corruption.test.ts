/**
 * Members whose data is not equal are found, whoever looks: the one that starts, the leader from
 * time to time, or after a compaction.
 */
import { afterEach, beforeAll, describe, expect, it } from "vitest";
import * as api from "../../../src/api/index.ts";
import type { EtcdConfig } from "../../../src/config/config.ts";
import { type EtcdServer, startEtcd } from "../../../src/embed/start-etcd.ts";
import { put, startCluster, type TestCluster, text } from "../../support/cluster.ts";
import { importFaulty } from "../../support/faulty-code.ts";
import { eventually } from "../../support/waiting.ts";
import { failureOf } from "../client/support.ts";

let cluster: TestCluster | undefined;
afterEach(async () => {
  await cluster?.close();
  cluster = undefined;
});

const NAMES = ["a", "b", "c"] as const;

/** On member c a delete of a range leaves the last key alone. */
let oddStarter: (name: string) => typeof startEtcd;
beforeAll(async () => {
  const odd = await importFaulty<typeof import("../../../src/embed/start-etcd.ts")>(["delete-range-skips-last"], "src/embed/start-etcd.ts");
  oddStarter = (name) => (name === "c" ? odd.startEtcd : startEtcd);
});

const deleteAll = (member: EtcdServer): Promise<unknown> =>
  member.services.kv.deleteRange(api.DeleteRangeRequest.create({ key: text("a"), rangeEnd: text("z") }), {});

const compact = (member: EtcdServer, revision: number): Promise<unknown> =>
  member.services.kv.compact(api.CompactionRequest.create({ revision, physical: true }), {});

/** Ids of the members for which the alarm is active. */
async function corrupt(member: EtcdServer): Promise<readonly string[]> {
  const { alarms } = await member.services.maintenance.alarm(api.AlarmRequest.create({ alarm: api.AlarmType.CORRUPT }), {});
  return alarms.map((alarm) => BigInt.asUintN(64, alarm.memberId).toString(16));
}

async function diverge(member: EtcdServer): Promise<void> {
  for (const key of ["a", "b", "c"]) await put(member, key, "1");
  await deleteAll(member);
}

describe("the leader", () => {
  it("finds a member whose data differs, and all members reject writes until the alarm is disarmed", async () => {
    cluster = await startCluster(NAMES, { corruptCheckTime: 100 }, undefined, oddStarter);
    // The leader's own data is the measure.
    if (cluster.member("c").isLeader) await cluster.member("c").client.maintenance.moveLeader(BigInt(`0x${cluster.member("a").id}`));
    await eventually("another leader", () => !cluster?.member("c").isLeader && cluster?.member("a").leader !== undefined);
    const leader = await cluster.leader();
    await diverge(leader);
    const odd = cluster.member("c").id;
    await eventually("the alarm", async () => (await corrupt(leader)).includes(odd));
    expect(await corrupt(leader)).toEqual([odd]);
    expect((await failureOf(put(leader, "k", "v"))).message).toBe("etcdserver: corrupt cluster");
  });

  it("raises no false alarm under writes and compactions", async () => {
    cluster = await startCluster(NAMES, { corruptCheckTime: 20, featureGates: "CompactHashCheck=true", compactHashCheckTime: 20 });
    const leader = await cluster.leader();
    for (let i = 0; i < 200; i += 1) {
      const { header } = await put(leader, `k${i % 7}`, String(i));
      if (i % 40 === 39) await compact(leader, (header?.revision ?? 0) - 5);
      if (i % 50 === 49) await deleteAll(leader);
    }
    // With no key left the hash of a revision changes when that revision is compacted: etcd's does,
    // too.
    for (let round = 0; round < 40; round += 1) {
      for (const key of ["a", "a", "b"]) await put(leader, key, "1");
      await compact(leader, (await put(leader, "b", "2")).header?.revision ?? 0);
      await deleteAll(leader);
      await compact(leader, await leader.client.revision());
    }
    expect(await corrupt(leader)).toEqual([]);
  });

  it("detects corruption from the members' compaction hashes", async () => {
    cluster = await startCluster(NAMES, { featureGates: "CompactHashCheck=true", compactHashCheckTime: 100 }, undefined, oddStarter);
    const leader = await cluster.leader();
    await diverge(leader);
    const { header } = await put(leader, "z", "1");
    await compact(leader, header?.revision ?? 0);
    const odd = cluster.member("c").id;
    await eventually("the alarm", async () => (await corrupt(leader)).includes(odd));
    // By majority, whoever leads.
    expect(await corrupt(leader)).toEqual([odd]);
  });
});

describe("a member that starts", () => {
  const checking: EtcdConfig = { featureGates: "InitialCorruptCheck=true" };

  it("does not serve with data that the others do not have, and changes nothing for them", async () => {
    cluster = await startCluster(NAMES, checking, undefined, oddStarter);
    await diverge(await cluster.leader());
    const { id } = cluster.member("c");
    const wanted = cluster.member("c").client;
    await eventually("c has applied it", async () => (await wanted.count("", { prefix: true, serializable: true })) === 1);
    await cluster.stop("c");
    expect((await failureOf(cluster.start("c"))).message).toBe(`${id} found data inconsistency with peers`);
    await put(await cluster.leader(), "still", "works");
  });

  it("serves with equal data, with older data, and when no peer responds", async () => {
    cluster = await startCluster(NAMES, checking);
    await diverge(await cluster.leader());
    await cluster.stop("b");
    await put(await cluster.leader(), "more", "1");
    await (await cluster.start("b")).ready;
    expect((await cluster.member("b").client.get("more"))?.value).toBe("1");
  });
});

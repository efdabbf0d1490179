/** Unusual directories on which real etcd starts: holdfast must start too, and behave alike. */
import { cpSync, readdirSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { beforeAll, beforeEach, describe, expect, test } from "vitest";
import type { AgedCluster, Member } from "../../../suites/histories/cluster.ts";
import * as steps from "../../../suites/histories/steps.ts";
import { prepareBuild } from "../../../support/built.ts";
import { ETCD_BINARIES, ETCD_VERSIONS_MISSING } from "../../../support/etcd-versions.ts";
import { failureOf } from "../../client/support.ts";
import { expectServing, found, HOLDFAST, TEST_MS } from "./real-etcd.ts";
import { alterDatabase, scratch } from "./support.ts";

/** Runs `observe` with etcd and then with holdfast, each on the stopped member's present data. */
async function expectAlike(cluster: AgedCluster, member: Member, observe: () => Promise<unknown>): Promise<void> {
  const saved = `${member.dataDir}.saved`;
  cpSync(member.dataDir, saved, { recursive: true });
  await cluster.startAll();
  const ofEtcd = await observe();
  await cluster.stop([member], "stop");
  rmSync(member.dataDir, { recursive: true });
  renameSync(saved, member.dataDir);
  await expectServing(cluster, member);
  expect(await observe()).toEqual(ofEtcd);
}

describe("holdfast starts where etcd does", { timeout: TEST_MS }, () => {
  beforeAll(() => {
    if (ETCD_BINARIES !== undefined) prepareBuild();
  }, TEST_MS);
  beforeEach(({ skip }) => skip(ETCD_BINARIES === undefined, ETCD_VERSIONS_MISSING));

  test("with a key whose lease is missing", async () => {
    const { cluster, founder } = await found("3.6");
    const lease = await cluster.retry("grant", async (client) => (await client.leases.grant({ ttlSeconds: 600 })).id);
    await cluster.retry("write", (client) => client.put("orphan", "", { lease }));
    await cluster.stop([founder], "stop");
    await alterDatabase(join(founder.dataDir, "member/snap/db"), (bucket, pairs) => {
      if (bucket === "lease") pairs.clear();
    });
    await expectAlike(cluster, founder, async () => {
      await using client = cluster.connect(founder);
      return [
        await client.leases.list(),
        (await failureOf(client.leases.revoke(lease))).reason,
        (await failureOf(client.put("other", "", { lease }))).reason,
        await client.get("orphan"),
        (await client.maintenance.hashKv()).hash,
      ];
    });
  });

  test("with a rejected member add in the log, and without snapshot files", async () => {
    const { cluster, founder } = await found("3.6");
    await cluster.stop([founder], "stop");
    cluster.start(founder, ["--snapshot-count", "20", "--max-learners", "3"]);
    await cluster.untilServing(founder);
    const snap = join(founder.dataDir, "member/snap");
    const snapshots = (): string[] => readdirSync(snap).filter((name) => name.endsWith(".snap"));
    await using client = cluster.connect(founder);
    const peerUrls = ["http://127.0.0.1:1"];
    const { member } = await client.cluster.addMember({ peerUrls, isLearner: true });
    while (snapshots().length === 0) await client.put("filler", "");
    // A member's ID depends on the second of the request.
    await cluster.retry("add again", async () => (await failureOf(client.cluster.addMember({ peerUrls }))).reason === "peer-url-exists");
    await client.cluster.removeMember(member?.id ?? 0n);
    await cluster.stop([founder], "stop");
    for (const name of snapshots()) rmSync(join(snap, name));
    await expectAlike(cluster, founder, () => cluster.retry("list", (one) => one.cluster.members()));
  });

  test("on a follower that was killed before it logged what it applied, and etcd follows it", async () => {
    const { cluster, founder } = await found("3.6");
    const follower = await steps.join(cluster, 1);
    const [log, saved] = [join(follower.dataDir, "member/wal"), join(scratch(), "wal")];
    // The log that is saved must include the follower's own addition.
    await cluster.retry("write", (client) => client.put("earlier", ""));
    await cluster.retry("catch up", async (client) => (await client.get("earlier", { serializable: true })) !== undefined, follower);
    await cluster.stop([follower], "stop");
    cpSync(log, saved, { recursive: true });
    await cluster.retry("write", (client) => client.put("later", ""));
    await cluster.startAll();
    await cluster.retry("catch up", async (client) => (await client.get("later", { serializable: true })) !== undefined, follower);
    // The leader stops too, because it must forget that the follower acknowledged those entries.
    await cluster.stop(cluster.members, "stop");
    cpSync(saved, log, { recursive: true });
    follower.kind = HOLDFAST;
    await cluster.startAll();
    await steps.promote(cluster, follower);
    await expectServing(cluster, follower);
    await cluster.retry("write", (client) => client.put("last", ""), follower);
    expect(await cluster.retry("read", (client) => client.get("last"), founder)).toBeDefined();
  });
});

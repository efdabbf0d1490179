/**
 * Members that are too far behind for the log get a state from a member of the other kind. See
 * test/support/etcd-versions.ts for where etcd comes from.
 */
import { beforeAll, expect, test } from "vitest";
import { prepareBuild, SERVER } from "../../../support/built.ts";
import { connect } from "../../../support/etcd-contents.ts";
import { ETCD_VERSIONS, ETCD_VERSIONS_MISSING, etcdOf } from "../../../support/etcd-versions.ts";
import { freePorts } from "../../../support/free-ports.ts";
import { type Member, ProcessCluster } from "../../../support/process-cluster.ts";
import { holdfastKind } from "../../../support/server-process.ts";
import { eventually } from "../../../support/waiting.ts";

const TEST_MS = 300_000;
const SNAPSHOT_COUNT = 50;
/** So that the log does not reach back to where a member was stopped. */
const ENTRIES = 4 * SNAPSHOT_COUNT;

beforeAll(() => {
  if (etcdOf("3.7") !== undefined) prepareBuild();
}, TEST_MS);

/** What it says when it takes a state in, in the words of its kind. */
const TOOK_STATE = /applied snapshot/;

test.for(ETCD_VERSIONS)("snapshots transfer both ways between holdfast and etcd %s", { timeout: TEST_MS }, async (version, context) => {
  const kind = etcdOf(version);
  if (kind === undefined) return context.skip(ETCD_VERSIONS_MISSING);
  const catchUp = version === "3.5" ? "--experimental-snapshot-catchup-entries" : "--snapshot-catchup-entries";
  const flags = ["--snapshot-count", String(SNAPSHOT_COUNT), catchUp, "10"];
  await using cluster = new ProcessCluster({ kind, size: 3, portBase: await freePorts(6), flags });
  await cluster.startAll();
  const [ours, first, second] = cluster.list as [Member, Member, Member];
  await cluster.stop(ours);
  ours.kind = holdfastKind(SERVER);
  await cluster.start(ours);
  for (const [leader, behind] of [
    [first, ours],
    [ours, second],
  ] as const) {
    await cluster.leadBy(leader);
    await cluster.stop(behind);
    await using client = connect(leader.spec.clientUrl);
    const lease = await client.leases.grant({ ttlSeconds: 1000 });
    for (let i = 0; i < ENTRIES; i += 1) await client.put(`${behind.name}/${i % 20}`, `value ${i}`, { lease: lease.id });
    await client.compact((await client.revision()) - 10);
    await cluster.start(behind);
    expect(behind.process?.output()).toMatch(TOOK_STATE);
    // What it has written down of it must do for a start.
    await cluster.kill(behind);
    await cluster.start(behind);
    const revision = await client.revision();
    const hashes = await eventually("all have everything", async () => {
      const answers = await Promise.all(
        cluster.list.map(async ({ spec }) => {
          await using one = connect(spec.clientUrl);
          return await one.maintenance.hashKv({ revision });
        }),
      );
      return new Set(answers.map(({ compactRevision }) => compactRevision)).size === 1 ? answers.map(({ hash }) => hash) : undefined;
    });
    expect(new Set(hashes).size, `${behind.name} behind ${leader.name}`).toBe(1);
    await using late = connect(behind.spec.clientUrl);
    expect((await late.leases.timeToLive(lease.id, { keys: true }))?.keys).toHaveLength(20);
  }
});

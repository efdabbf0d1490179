/**
 * Members of holdfast that lost data while an etcd leads. See test/support/etcd-versions.ts for
 * where etcd comes from.
 */
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { beforeAll, expect, test } from "vitest";
import { prepareBuild, SERVER } from "../../support/built.ts";
import { ETCD_VERSIONS_MISSING, etcdOf } from "../../support/etcd-versions.ts";
import { freePorts } from "../../support/free-ports.ts";
import { hashesOf } from "../../support/hashes.ts";
import { type Member, ProcessCluster, removeMember } from "../../support/process-cluster.ts";
import { replace } from "../../support/replacing.ts";
import { holdfastKind } from "../../support/server-process.ts";
import { eventually } from "../../support/waiting.ts";
import { damageSegment } from "../../support/wal-damage.ts";

const TEST_MS = 300_000;
const HOLDFAST = holdfastKind(SERVER);

beforeAll(() => {
  if (etcdOf("3.7") !== undefined) prepareBuild();
}, TEST_MS);

test("members among etcd heal under a holdfast leader, or rejoin if wiped", { timeout: TEST_MS }, async (context) => {
  const kind = etcdOf("3.7");
  if (kind === undefined) return context.skip(ETCD_VERSIONS_MISSING);
  await using cluster = new ProcessCluster({ kind, size: 3, portBase: await freePorts(8) });
  await cluster.startAll();
  const [ill, ours, theirs] = cluster.list as [Member, Member, Member];
  for (const member of [ill, ours]) await replace(cluster, member, HOLDFAST);
  for (let i = 0; i < 100; i += 1) await cluster.call(ours, "/v3/kv/put", { key: btoa(`key ${i}`), value: btoa("value") });
  await cluster.leadBy(theirs);

  await cluster.stop(ill);
  const wal = join(ill.spec.dataDir, "member/wal");
  damageSegment(join(wal, readdirSync(wal).find((name) => name.endsWith(".wal")) as string));
  const process = cluster.launch(ill);
  await eventually("it says what to do", () => process.output().includes("let a member of holdfast lead"));
  // The others go on, and it keeps quiet.
  await cluster.call(ours, "/v3/kv/put", { key: btoa("meanwhile"), value: btoa("value") });
  await eventually("one of holdfast leads", async () => {
    if ((await cluster.status(ours)).leader.toString(16) === ours.id) return true;
    await cluster.call(theirs, "/v3/maintenance/transfer-leadership", { targetID: BigInt(`0x${ours.id}`).toString() });
    return false;
  });
  await cluster.untilServing();
  expect(new Set(await hashesOf(cluster)).size).toBe(1);

  await cluster.leadBy(theirs);
  await cluster.stop(ill);
  cluster.wipe(ill);
  const refused = cluster.launch(ill);
  await eventually("it does not pretend to be new", () => refused.ending !== undefined);
  expect(refused.output()).toMatch(/has already been bootstrapped/);
  await removeMember(cluster, ill, () => ours);
  await cluster.dismiss(ill);
  const again = await eventually("it is added", () => cluster.add(ours));
  again.kind = HOLDFAST;
  await cluster.start(again);
  expect(new Set(await hashesOf(cluster)).size).toBe(1);
});

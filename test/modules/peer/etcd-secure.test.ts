/**
 * Five members of both kinds, all with certificates, in each of which the other kind must trust.
 * See test/support/etcd-versions.ts for where etcd comes from.
 */
import { beforeAll, expect, test } from "vitest";
import { prepareBuild, SERVER } from "../../support/built.ts";
import { ETCD_VERSIONS, ETCD_VERSIONS_MISSING, etcdOf } from "../../support/etcd-versions.ts";
import { freePorts } from "../../support/free-ports.ts";
import { hashesOf } from "../../support/hashes.ts";
import { type Member, ProcessCluster } from "../../support/process-cluster.ts";
import { bringBack, replace } from "../../support/replacing.ts";
import { getText } from "../../support/requests.ts";
import { holdfastKind } from "../../support/server-process.ts";
import { eventually } from "../../support/waiting.ts";

const TEST_MS = 300_000;

beforeAll(() => {
  if (etcdOf("3.7") !== undefined) prepareBuild();
}, TEST_MS);

async function putThroughAll(cluster: ProcessCluster, value: string): Promise<void> {
  for (const member of cluster.running) {
    await eventually(`a put through ${member.name}`, async () => {
      const body = { key: btoa(member.name), value: btoa(value) };
      return (await cluster.call(member, "/v3/kv/put", body)) !== "";
    });
  }
  expect(new Set(await hashesOf(cluster)).size, value).toBe(1);
}

test.for(ETCD_VERSIONS)("five members over TLS, of which some run etcd %s", { timeout: TEST_MS }, async (version, context) => {
  const kind = etcdOf(version);
  if (kind === undefined) return context.skip(ETCD_VERSIONS_MISSING);
  await using cluster = new ProcessCluster({ kind, size: 5, portBase: await freePorts(10), secure: true });
  await cluster.startAll();
  const [a, b, c, theirs] = cluster.list as [Member, Member, Member, Member];
  for (const ours of [a, b, c]) {
    await replace(cluster, ours, holdfastKind(SERVER));
    await putThroughAll(cluster, `${ours.name} replaced`);
  }
  for (const leader of [a, theirs]) {
    await cluster.leadBy(leader);
    await putThroughAll(cluster, `${leader.name} leads`);
    // Two may be missing, of either kind, and the leader among them.
    const other = leader === a ? theirs : b;
    await Promise.all([cluster.kill(leader), cluster.kill(other)]);
    await putThroughAll(cluster, `without ${leader.name} and ${other.name}`);
    await Promise.all([cluster.start(leader), cluster.start(other)]);
    await putThroughAll(cluster, `${leader.name} and ${other.name} again`);
  }
  await eventually("the way to etcd's members is measured", async () => {
    const metrics = await getText(`${a.spec.clientUrl}/metrics`);
    return new RegExp(`^etcd_network_peer_round_trip_time_seconds_count\\{To="${theirs.id}"\\} [1-9]`, "m").test(metrics);
  });
  await bringBack(cluster, c, version, kind);
  await putThroughAll(cluster, "one is back");
});

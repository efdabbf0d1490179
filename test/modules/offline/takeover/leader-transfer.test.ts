/**
 * A member that leads members of etcd, and is stopped: nobody waits for a write that they have
 * passed on to it. See test/support/etcd-versions.ts for where etcd comes from.
 */
import { beforeAll, expect, test } from "vitest";
import { amount } from "../../../support/amounts.ts";
import { prepareBuild, SERVER } from "../../../support/built.ts";
import { connect } from "../../../support/etcd-contents.ts";
import { ETCD_VERSIONS_MISSING, etcdOf } from "../../../support/etcd-versions.ts";
import { freePorts } from "../../../support/free-ports.ts";
import { type Member, ProcessCluster } from "../../../support/process-cluster.ts";
import { replace } from "../../../support/replacing.ts";
import { holdfastKind } from "../../../support/server-process.ts";

const TEST_MS = 300_000;
const WRITERS = 50;
const STOPS = amount(20);

beforeAll(() => {
  if (etcdOf("3.7") !== undefined) prepareBuild();
}, TEST_MS);

test("etcd followers' writes complete when a holdfast leader stops", { timeout: TEST_MS }, async (context) => {
  const kind = etcdOf("3.7");
  if (kind === undefined) return context.skip(ETCD_VERSIONS_MISSING);
  await using cluster = new ProcessCluster({ kind, size: 3, portBase: await freePorts(6) });
  await cluster.startAll();
  const [ours, ...others] = cluster.list as [Member, Member, Member];
  await replace(cluster, ours, holdfastKind(SERVER));
  for (let round = 0; round < STOPS; round += 1) {
    await cluster.leadBy(ours);
    let isOver = false;
    const clients = others.map(({ spec }) => connect(spec.clientUrl));
    const writers = clients.flatMap((client, n) =>
      Array.from({ length: WRITERS }, async (_, writer) => {
        // With the error of an unknown outcome where nobody has heard of it: that ends the test.
        while (!isOver) await client.put(`${n}/${writer}`, "x");
      }),
    );
    await clients[0]?.put("all have begun", "x");
    await cluster.stop(ours);
    isOver = true;
    expect((await Promise.allSettled(writers)).filter(({ status }) => status === "rejected")).toEqual([]);
    for (const client of clients) await client.close();
    await cluster.start(ours);
  }
});

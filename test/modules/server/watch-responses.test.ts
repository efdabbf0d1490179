/** How a member groups the revisions that it applies together into watch responses. */
import { afterEach, expect, test } from "vitest";
import * as api from "../../../src/api/index.ts";
import type { EtcdServer } from "../../../src/embed/start-etcd.ts";
import { put, startCluster, type TestCluster, text } from "../../support/cluster.ts";
import { holdApply } from "../../support/held-apply.ts";

let cluster: TestCluster;
afterEach(() => cluster.close());

test("a follower that was briefly delayed sends one response per revision, as etcd does", async () => {
  cluster = await startCluster(["a", "b", "c"], { heartbeatInterval: 20, electionTimeout: 600 });
  const leader = await cluster.leader();
  const follower = [...cluster.members.values()].find((member) => member !== leader) as EtcdServer;
  const session = follower.services.watch.watch({});
  session.send(api.WatchRequest.create({ createRequest: api.WatchCreateRequest.create({ key: text("k") }) }));
  expect(await session.next()).toMatchObject([{ created: true }]);

  const resume = holdApply(follower);
  for (const value of ["1", "2", "3", "4"]) await put(leader, "k", value);
  resume();

  const revisions: number[][] = [];
  while (revisions.flat().length < 4) {
    const responses = (await session.next()) as readonly api.WatchResponse[];
    revisions.push(...responses.map(({ events }) => events.map(({ kv }) => kv?.modRevision ?? 0)));
  }
  expect(revisions).toEqual([[2], [3], [4], [5]]);
});

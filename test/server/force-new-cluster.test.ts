/** `--force-new-cluster` where it would remove members that are running. */
import { afterEach, expect, test } from "vitest";
import * as api from "../../src/api/index.ts";
import { get, put, startCluster, type TestCluster } from "../support/cluster.ts";
import { FailingDisk } from "../support/failing-disk.ts";
import { eventually } from "../support/waiting.ts";

let cluster: TestCluster;
afterEach(() => cluster.close());

test("--force-new-cluster is rejected while the other members are a quorum, and changes nothing", async () => {
  cluster = await startCluster(["a", "b", "c"]);
  await put(cluster.member("a"), "key", "old");
  await cluster.stop("a");
  await eventually("a write without a", () => put(cluster.member("b"), "key", "new").catch(() => undefined));
  await expect(cluster.start("a", { forceNewCluster: true })).rejects.toThrow(/would stop a running cluster: members b, c respond/);
  const again = await cluster.start("a");
  await again.ready;
  expect(await eventually("a read", () => get(again, "key").catch(() => undefined))).toBe("new");

  await cluster.stop("a");
  await cluster.stop("b");
  const forced = await cluster.start("a", { forceNewCluster: true });
  await forced.ready;
  expect(forced.server.state.membership.list()).toHaveLength(1);
});

test("a restart in process does not remove the members that were added since", async () => {
  cluster = await startCluster(["a"]);
  await cluster.stop("a");
  const disk = new FailingDisk();
  const forced = await cluster.start("a", { forceNewCluster: true, disk });
  await forced.ready;
  await forced.services.cluster.memberAdd(api.MemberAddRequest.create({ peerUrls: ["http://b.test:2380"], isLearner: true }), {});
  disk.full = true;
  await expect(put(forced, "key", "lost")).rejects.toThrow();
  await eventually("the member waits for space", () => forced.status === "waiting");
  disk.full = false;
  await eventually("the member is ready again", () => forced.status === "ready");
  expect(forced.server.state.membership.list()).toHaveLength(2);
});

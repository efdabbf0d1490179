/** Mistakes that are detected at the start, with members that have no client URLs. */
import { rmSync } from "node:fs";
import { join } from "node:path";
import { afterEach, expect, test } from "vitest";
import type { EtcdConfig } from "../../src/config/config.ts";
import { get, put, startCluster, type TestCluster } from "../support/cluster.ts";

let cluster: TestCluster;
afterEach(() => cluster.close());

const NO_CLIENT_URLS: EtcdConfig = { advertiseClientUrls: [] };
const THREE: EtcdConfig = { initialCluster: ["a", "b", "c"].map((name) => `${name}=http://${name}.test:2380`).join() };

test("a member that returns with an empty data directory is rejected", async () => {
  cluster = await startCluster(["a", "b", "c"], NO_CLIENT_URLS);
  expect(cluster.member("a").server.membersMessage()[0]?.clientUrls).toEqual([]);
  await get(cluster.member("a"), "key");
  await cluster.stop("b");
  for (const initialClusterState of ["new", "existing"] as const) {
    rmSync(cluster.directory("b"), { recursive: true });
    await expect(cluster.start("b", { initialClusterState })).rejects.toThrow(/has already been bootstrapped: .*member remove/);
  }
});

test("editing initialCluster from one member to three is rejected by all three", async () => {
  cluster = await startCluster(["a"], NO_CLIENT_URLS);
  await put(cluster.member("a"), "key", "1");
  await expect(cluster.start("b", THREE)).rejects.toThrow(/^cluster ID mismatch: .*"member add"/);
  await cluster.stop("a");
  await expect(cluster.start("a", THREE)).rejects.toThrow(/b, c would found a second, empty cluster/);
  const again = await cluster.start("a", { ...THREE, initialClusterState: "existing" });
  await again.ready;
  expect(await get(again, "key")).toBe("1");
});

test("data that was restored, taken over or upgraded starts with a stale initialCluster", async () => {
  cluster = await startCluster(["a"], NO_CLIENT_URLS);
  await put(cluster.member("a"), "key", "1");
  await cluster.stop("a");
  // Such data has no record of the flags with which it last ran.
  rmSync(join(cluster.directory("a"), "member", "identity"));
  for (let start = 0; start < 2; start++) {
    const again = await cluster.start("a", THREE);
    await again.ready;
    expect(await get(again, "key")).toBe("1");
    await cluster.stop("a");
  }
});

test("a restarted member in memory heals if the others are a quorum, and is rejected otherwise", async () => {
  cluster = await startCluster(["a", "b", "c"], { ...NO_CLIENT_URLS, inMemory: true, dataDir: undefined });
  await put(cluster.member("b"), "key", "1");
  await cluster.stop("b");
  const healed = await cluster.start("b");
  await healed.ready;
  expect(await get(healed, "key", { serializable: true })).toBe("1");
  await cluster.close();

  cluster = await startCluster(["a", "b"], { ...NO_CLIENT_URLS, inMemory: true, dataDir: undefined });
  await get(cluster.member("a"), "key");
  await cluster.stop("b");
  await expect(cluster.start("b")).rejects.toThrow(/has already been bootstrapped: .*--force-new-cluster/);
});

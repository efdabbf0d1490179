/** What a member does when it finds damage while it runs. */
import { existsSync, rmSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import type { EtcdConfig } from "../../src/embed/config.ts";
import { RowCorruptError } from "../../src/mvcc/index.ts";
import { get, put, startCluster, type TestCluster } from "../support/cluster.ts";
import { eventually } from "../support/waiting.ts";

const DAMAGE = new RowCorruptError({ main: 2, sub: 0, problem: "is missing" });

async function filled(names: readonly string[], config: EtcdConfig = {}): Promise<TestCluster> {
  const cluster = await startCluster(names, config);
  onTestFinished(() => cluster.close());
  const leader = await cluster.leader();
  for (let i = 0; i < 30; i++) await put(leader, `key/${i}`, `value ${i}`);
  return cluster;
}

test("a single member rebuilds its store from the log without leaving the process", async () => {
  const cluster = await filled(["a"]);
  const member = cluster.member("a");
  await put(member, "key", "value");
  const before = member.server;
  before.fail(DAMAGE);
  await expect(get(member, "key")).rejects.toMatchObject({ reason: "restarting", grpcCode: 14 });
  await eventually("it serves again", () => member.server !== before && member.status === "ready");
  expect(await get(member, "key")).toBe("value");
});

test("a single member whose log is cut stops, says what to do, and remembers the damage", async () => {
  const cluster = await filled(["a"], { snapshotCount: 10 });
  const member = cluster.member("a");
  await eventually("a checkpoint", () => member.server.state.writer.checkpointSequence > 0 || put(member, "more", "").then(() => false));
  await put(member, "more", "");
  member.server.fail(DAMAGE);
  const advice = /stored row 2\/0 is missing.*holdfastutl salvage/;
  expect((await member.failed).message).toMatch(advice);
  await cluster.stop("a");
  await expect(cluster.start("a")).rejects.toThrow(advice);
});

test("a member whose data was deleted does not found a new cluster", async () => {
  const cluster = await filled(["a"]);
  const member = cluster.member("a");
  member.server.fail(DAMAGE);
  await member.server.close();
  rmSync(cluster.directory("a"), { recursive: true });
  expect((await member.failed).message).toContain("data was removed while it was running");
  expect(existsSync(join(cluster.directory("a"), "member"))).toBe(false);
});

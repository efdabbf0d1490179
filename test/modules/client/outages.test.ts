/** Recipes that wait or run for a long time outlast an outage and a restart. */
import { spawnSync } from "node:child_process";
import { hostname } from "node:os";
import { describe, expect, it } from "vitest";
import { Barrier, observeLeader, openSession, Queue, runWhileLeader, withLock } from "../../../src/client/concurrency/index.ts";
import { localClient, op } from "../../../src/client/index.ts";
import { startTestCluster, startTestEtcd } from "../../../src/testing/index.ts";
import { eventually } from "../../support/waiting.ts";
import { faultyClient, warningsOf } from "./support.ts";

/** Longer than any test, so that a test which waits for the lease fails. */
const LONG = { ttlSeconds: 3600 };

describe("during an outage", { timeout: 90_000 }, () => {
  it("runWhileLeader campaigns again when its function's request times out", async () => {
    await using cluster = await startTestCluster();
    const { client } = cluster.member("m1");
    let calls = 0;
    const result = runWhileLeader(
      client,
      "cron",
      async ({ txn }) => {
        calls += 1;
        if (calls === 1) cluster.partition(["m1"], ["m2"], ["m3"]);
        await txn()
          .do(op.put("tick", "1"))
          .commit()
          .finally(() => cluster.heal());
        return "done";
      },
      LONG,
    );
    await eventually("the function runs", () => calls === 1);
    await cluster.advance(9000);
    await eventually("it runs again", () => cluster.advance(500).then(() => calls > 1));
    expect(await result).toBe("done");
  });

  it("waits without a timeout last longer than the client's default timeout", async () => {
    await using etcd = await startTestEtcd();
    let down = false;
    await using client = faultyClient(etcd, { refuse: () => down });
    await using session = await openSession(client, LONG);
    await new Queue(client, "queue").enqueue("item");
    down = true;
    const leaders = observeLeader(client, "election");
    const waits = Promise.all([
      session.withLock("lock", () => "locked"),
      session
        .election("election")
        .campaign("me")
        .then(() => leaders.next()),
      observeLeader(client, "election")
        .next()
        .then(({ value }) => value?.value),
      new Barrier(client, "barrier").wait(),
      session.doubleBarrier("double", 1).enter(),
      new Queue(client, "queue").dequeue().then(({ value }) => value),
    ]);
    await etcd.advance(20_000);
    down = false;
    await etcd.advance(3000);
    expect(await waits).toMatchObject(["locked", { done: false }, "me", undefined, undefined, "item"]);
  });
});

describe("after a restart of an embedded member's program", { timeout: 90_000 }, () => {
  it("its locks and its leadership do not wait for their old leases", async () => {
    await using etcd = await startTestEtcd({ onDisk: true });
    const old = await openSession(etcd.client, LONG);
    await old.mutex("lock").lock();
    await old.rwMutex("report").readLock();
    await new Promise((resolve) => void runWhileLeader(etcd.client, "cron", () => new Promise(() => resolve(true)), LONG));
    await etcd.restart();
    await using session = await openSession(etcd.client);
    await session.rwMutex("report").writeLock();
    expect([await withLock(etcd.client, "lock", () => 1), await runWhileLeader(etcd.client, "cron", () => 2)]).toEqual([1, 2]);
  });

  it("the locks of other clients, of adopted leases and of this run still exclude", async () => {
    await using etcd = await startTestEtcd({ onDisk: true });
    const remote = localClient({ members: [{ name: "test", services: () => etcd.server.services }] });
    await (await openSession(remote, LONG)).mutex("remote").lock();
    await (await openSession(etcd.client, { lease: await remote.leases.grant(LONG) })).mutex("adopted").lock();
    remote.close();
    await etcd.restart();
    await (await openSession(etcd.client, LONG)).mutex("own").lock();
    await using session = await openSession(etcd.client, LONG);
    for (const name of ["remote", "adopted", "own"]) expect(await session.mutex(name).tryLock(), name).toBeUndefined();
  });

  it("the lock of a process that is alive or on another machine still excludes", async () => {
    await using etcd = await startTestEtcd({ onDisk: true });
    const { client } = etcd;
    await using session = await openSession(client, LONG);
    const own = await client.get((await session.mutex("own").lock()).key);
    const [memberPart] = /^.* /.exec(own?.value ?? "") ?? [];
    const isTakenOver = async (name: string, pid: number, host: string): Promise<boolean> => {
      const { id } = await client.leases.grant(LONG);
      await client.put(`${name}/${id.toString(16)}`, `${memberPart}old@${pid}@${encodeURIComponent(host)}`, { lease: id });
      return (await session.mutex(name).tryLock()) !== undefined;
    };
    const { pid: exited } = spawnSync(process.execPath, ["--version"]);
    expect(await isTakenOver("alive", process.ppid, hostname())).toBe(false);
    expect(await isTakenOver("elsewhere", exited, "another-machine")).toBe(false);
    expect(await isTakenOver("exited", exited, hostname())).toBe(true);
  });

  it("a lock that has to wait for a lease emits a warning", async () => {
    await using etcd = await startTestEtcd();
    const warnings = warningsOf("HOLDFAST_LOCK_WAIT");
    const holder = await (await openSession(etcd.client, LONG)).mutex("deploy").lock();
    const waiting = withLock(etcd.client, "deploy", () => "locked", LONG);
    await eventually("the warning", () => etcd.advance(5000).then(() => warnings.length > 0));
    expect(warnings).toEqual([expect.stringContaining(holder.key)]);
    await holder.unlock();
    expect(await waiting).toBe("locked");
  });
});

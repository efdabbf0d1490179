/** One long `advance` must have the same result as many short ones. */

import { setTimeout as sleep } from "node:timers/promises";
import { describe, expect, it } from "vitest";
import { openSession, ServiceRegistry, schedule, WorkQueue } from "../../../src/client/concurrency/index.ts";
import { StallLimit } from "../../../src/client/jobs/stall-limit.ts";
import { startEtcd } from "../../../src/index.ts";
import { startTestCluster, startTestEtcd, VirtualClock } from "../../../src/testing/index.ts";
import { failureOf } from "./support.ts";

const MINUTE = 60_000;
const HOUR = 60 * MINUTE;
const DAY = 24 * HOUR;

async function startOwnMember() {
  const clock = new VirtualClock();
  const server = await startEtcd({ clock, inMemory: true, listenClientUrls: [], listenPeerUrls: [] });
  await server.ready;
  return { client: server.client, clock, [Symbol.asyncDispose]: () => server.close() };
}

describe("advance", { timeout: 60_000 }, () => {
  it("runs schedules and delayed jobs on time, also if they wait for real I/O", async () => {
    await using etcd = await startTestEtcd();
    const events: unknown[] = [];
    const options = { ttlSeconds: 60, onError: (error: unknown) => events.push(error) };
    const hourly = schedule(etcd.client, "s", "@hourly", () => sleep(2).then(() => events.push("run")), options);
    await hourly.ready;
    await etcd.advance(2 * HOUR);
    await hourly.close();
    // The real time that has passed as well may include one more full hour.
    expect(events.splice(0).join(" ")).toMatch(/^run( run){1,2}$/);

    const queue = new WorkQueue(etcd.client, "q");
    const worker = queue.work(({ value }) => events.push(value));
    await worker.ready;
    await queue.add("due", { delayMs: MINUTE });
    await queue.add("later", { delayMs: HOUR });
    await etcd.advance(MINUTE + 1);
    expect(events).toEqual(["due"]);
    await worker.close();
  });

  it("waits for the real I/O of each attempt, and times out a handler that never ends", async () => {
    await using etcd = await startTestEtcd();
    const events: string[] = [];
    const queue = new WorkQueue(etcd.client, "q", { onError: (error) => events.push((error as Error).name) });
    const handler = async ({ value, attempt }: { value: string; attempt: number }): Promise<void> => {
      await (value === "hangs" ? new Promise(() => undefined) : sleep(200));
      if (attempt === 1) throw new RangeError();
      events.push("done");
    };
    await queue.work(handler, { timeoutMs: 5000 }).ready;
    await queue.add("slow");
    await etcd.advance(HOUR);
    expect(events.splice(0)).toEqual(["RangeError", "done"]);
    await queue.add("hangs");
    await etcd.advance(HOUR);
    expect([new Set(events), (await queue.counts()).dead]).toEqual([new Set(["TimeoutError"]), 1]);
  });

  it("keeps a service whose health check waits for real I/O, beside one whose check hangs", async () => {
    await using etcd = await startTestEtcd();
    const registry = new ServiceRegistry(etcd.client);
    let hangs = false;
    await registry.register("s", { address: "healthy", health: () => sleep(20, true) }).ready;
    await registry.register("s", { address: "hung", health: () => !hangs || new Promise(() => undefined) }).ready;
    const before = await etcd.client.get("s/healthy");
    hangs = true;
    await etcd.advance(2 * MINUTE);
    expect((await etcd.client.range("s/", { prefix: true })).kvs).toEqual([before]);
  });

  it("stops for each timer, however long the span is", async () => {
    await using etcd = await startTestEtcd();
    const session = await openSession(etcd.client);
    const wasLost = new Promise((resolve) => etcd.clock.timer(HOUR, () => resolve(session.lost.aborted))).finally(() => session.close());
    await etcd.advance(30 * DAY);
    expect(await wasLost).toBe(false);
  });

  it("expires a lease on time within a year", async () => {
    await using etcd = await startTestEtcd();
    await etcd.client.put("k", "", { lease: await etcd.client.leases.grant({ ttlSeconds: 600 }) });
    const view = etcd.client.view("k");
    await view.ready;
    const events: string[] = [];
    view.onChange(() => events.push("expired"));
    for (const minutes of [9, 11]) etcd.clock.timer(minutes * MINUTE, () => events.push(`minute ${minutes}`));
    await etcd.advance(365 * DAY);
    expect(events).toEqual(["minute 9", "expired", "minute 11"]);
  });

  it("keeps a session through a failover, and causes no further election", async () => {
    await using cluster = await startTestCluster();
    const session = await openSession(cluster.client, { ttlSeconds: 36_000 });
    await cluster.kill(await cluster.leader());
    const term = async (): Promise<number> => cluster.member(await cluster.leader()).server.term;
    const elected = new Promise((resolve) => cluster.clock.timer(MINUTE, () => resolve(term())));
    await cluster.advance(7 * DAY);
    expect([session.lost.aborted, await term()]).toEqual([false, await elected]);
  });

  it.each([
    ["server", startTestEtcd],
    ["cluster", startTestCluster],
    ["member that the test starts itself", startOwnMember],
  ])("skips the keep-alives and polls of an idle year on a %s", async (_, start) => {
    await using etcd = await start();
    const { client, clock } = etcd;
    const events: unknown[] = [];
    const options = { onError: (error: unknown) => events.push(error) };
    const lease = await client.lease({ ttlSeconds: 10 });
    await client.put("k", "", { lease });
    const queue = new WorkQueue(client, "q", options);
    await queue.add("keyless", { delayMs: 100 * DAY });
    await queue.add("keyed", { delayMs: 200 * DAY, key: "k" });
    await queue.work(({ value }) => events.push(value)).ready;
    await schedule(client, "s", "@yearly", () => undefined, options).ready;
    // Every step that a poll ends is followed by a keep-alive. Closing makes a failure fast.
    let keepAlives = 0;
    lease.onKeepAlive = () => void (++keepAlives === 200 && client.close());
    await clock.advance(365 * DAY);
    expect(keepAlives).toBeLessThan(200);
    expect([lease.lost.aborted, ...events]).toEqual([false, "keyless", "keyed"]);
    expect((await client.leases.timeToLive(lease, { keys: true }))?.keys).toEqual(["k"]);
  });

  it.each(["abandon", "revoke", "close", "pause", "partition", "kill"] as const)("ends a skipped lease on time after %s", async (fault) => {
    await using cluster = await startTestCluster();
    const [name, observer] = [await cluster.follower(), cluster.member(await cluster.leader()).client];
    const client = fault === "pause" ? cluster.member(name).client : cluster.newClient(name);
    const [lease, healthy] = [await client.lease({ ttlSeconds: 60 }), await observer.lease({ ttlSeconds: 600 })];
    await cluster.advance(HOUR);
    expect(lease.lost.aborted).toBe(false);
    if (fault === "abandon") lease.abandon();
    else if (fault === "revoke") await observer.leases.revoke(lease);
    else if (fault === "close") await client.close();
    else if (fault === "partition")
      await cluster.partition(
        [name],
        cluster.names.filter((other) => other !== name),
      );
    else await cluster[fault](name);
    const seen = new Promise((resolve) =>
      cluster.clock.timer(65_000, () => resolve(Promise.all([lease.safeForMs, observer.leases.list()]))),
    );
    await cluster.advance(DAY);
    expect([await seen, healthy.lost.aborted]).toEqual([[0, [healthy.id]], false]);
  });

  it("thins out polls, but keeps their session and fires a longer timer on time", async () => {
    await using etcd = await startTestEtcd();
    const { client, clock } = etcd;
    let checks = 0;
    // 5,000 exact checks follow each write, and about 6,000 are stretched. Closing fails fast.
    const health = (): boolean => {
      if (++checks === 17_000) client.close();
      return true;
    };
    await new ServiceRegistry(client).register("s", { address: "a", health }).ready;
    const before = await client.get("s/a");
    const events: string[] = [];
    await client.put("k", "", { lease: await client.leases.grant({ ttlSeconds: (20 * DAY + MINUTE) / 1000 }) });
    const view = client.view("k");
    await view.ready;
    view.onChange(() => events.push("expired"));
    clock.timer(20 * DAY, () => events.push("timer"));
    await clock.advance(30 * DAY);
    expect(checks).toBeLessThan(17_000);
    expect([await client.get("s/a"), ...events]).toEqual([before, "timer", "expired"]);
  });

  it("keeps timers in order while it thins out polls, and a thousand short sleeps exact", async () => {
    const clock = new VirtualClock();
    const events: string[] = [];
    let polls = 0;
    const poll = (): void => {
      if (++polls === 1000) events.push("polled");
      if (events.length < 4) clock.timer(1000, poll);
    };
    poll();
    clock.timer(20 * MINUTE, () => events.push("minute 20"));
    clock.timer(DAY, () => clock.timer(100, () => events.push("short")));
    clock.timer(DAY + 2 * MINUTE, () => events.push("long"));
    await clock.advance(30 * DAY);
    expect(events).toEqual(["polled", "minute 20", "short", "long"]);
  });

  it("does not take skipped time for a stall of the handlers", async () => {
    const clock = new VirtualClock();
    const limit = new StallLimit(clock, HOUR, () => undefined, new AbortController().signal);
    for (let handler = 0; handler < 8; handler++) limit.onStarted();
    await clock.advance(365 * DAY);
    limit.stop();
    expect(limit.value).toBe(Number.POSITIVE_INFINITY);
  });

  it("leaves only the rest of a timer to real time", async () => {
    const clock = new VirtualClock();
    const fired = new Promise<void>((resolve) => clock.timer(HOUR, resolve));
    const endMs = clock.monotonicMs() + HOUR - 30;
    await clock.advance(HOUR - 1000);
    await clock.advance(endMs - clock.monotonicMs());
    await fired;
  });

  it("rejects an endless span", async () => {
    expect((await failureOf(new VirtualClock().advance(Number.POSITIVE_INFINITY))).reason).toBe("invalid-use");
  });
});

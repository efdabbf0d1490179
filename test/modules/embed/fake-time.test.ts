/** The test kit beside a test framework's fake timers, and the time that `faultRun` simulates. */
import { randomUUID } from "node:crypto";
import { setTimeout as moduleTimeout } from "node:timers";
import { setInterval as every, setImmediate as immediate, scheduler, setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { afterEach, describe, expect, it, vi } from "vitest";
import { WorkQueue } from "../../../src/client/concurrency/index.ts";
import { grpc } from "../../../src/client/grpc/index.ts";
import { createClient } from "../../../src/client/index.ts";
import { faultRun, startTestCluster, startTestEtcd } from "../../../src/testing/index.ts";

afterEach(() => void vi.useRealTimers());

describe("with fake timers", () => {
  it("a server starts, serves every transport, expires a lease, restarts and closes", async () => {
    vi.useFakeTimers();
    await using etcd = await startTestEtcd({ onDisk: true, listen: true });
    await using remote = createClient({ endpoints: etcd.endpoints, transport: grpc() });
    const { id } = await etcd.client.leases.grant({ ttlSeconds: 60 });
    await etcd.client.put("leased", "1", { lease: id });
    await remote.put("large", "x".repeat(1_000_000));
    expect((await remote.get("large"))?.value).toHaveLength(1_000_000);
    await etcd.advance(61_000);
    await etcd.restart();
    expect(await etcd.client.count("", { prefix: true })).toBe(1);
  });

  it("a client connects to a host name", async () => {
    vi.useFakeTimers();
    await using etcd = await startTestEtcd({ listen: true });
    await using remote = createClient({ endpoints: etcd.endpoints.map((url) => url.replace("127.0.0.1", "localhost")), transport: grpc() });
    await remote.put("a", "1");
  });

  it("a network client adds and runs jobs that wait for each other's requests", async () => {
    vi.useFakeTimers();
    await using etcd = await startTestEtcd({ listen: true });
    await using remote = createClient({ endpoints: etcd.endpoints, transport: grpc() });
    const queue = new WorkQueue(remote, "q");
    const first = queue.add("1");
    await Promise.resolve(); // The first request is now in flight.
    await Promise.all([first, queue.add("2")]);
    const seen: string[] = [];
    await using _worker = queue.work(({ value }) => seen.push(value), { concurrency: 2 });
    for (let counts = await queue.counts(); counts.waiting + counts.delayed + counts.active > 0;) counts = await queue.counts();
    expect(seen).toEqual(["1", "2"]);
  });

  it("a cluster elects a new leader, and leaves the fake clock to the test", async () => {
    vi.useFakeTimers();
    await using cluster = await startTestCluster();
    await cluster.kill(await cluster.leader());
    await cluster.client.put("a", "1", { retry: "always" });
    expect(vi.getTimerCount()).toBe(0);
  });

  it("faultRun works, and gives back both the fake and the real timers", async () => {
    vi.useFakeTimers();
    const fake = setTimeout;
    await faultRun({ seed: 1, members: 1, faults: [], body: (run) => run.client().put("a", "1") });
    expect(setTimeout).toBe(fake);
    vi.useRealTimers();
    expect(await sleep(1, "real")).toBe("real");
  });
});

describe("faultRun", () => {
  const HOUR_MS = 3_600_000;
  const WAITS: Readonly<Record<string, (ms: number) => Promise<unknown>>> = {
    "timers/promises": (ms) => sleep(ms),
    timers: (ms) => new Promise((resolve) => moduleTimeout(resolve, ms)),
    scheduler: (ms) => scheduler.wait(ms),
    interval: (ms) => every(ms)[Symbol.asyncIterator]().next(),
    promisify: (ms) => promisify(setTimeout)(ms),
    signal: (ms) => sleep(HOUR_MS, 0, { signal: AbortSignal.timeout(ms) }).catch((error: Error) => expect(error.name).toBe("AbortError")),
  };

  it("simulates every way to wait, and every clock", async () => {
    const clocks = (): number[] => [
      Date.now(),
      Date.parse(new Date().toISOString()),
      performance.now(),
      Number(process.hrtime.bigint()) / 1e6,
    ];
    const body = async (): Promise<void> => {
      for (const [name, wait] of Object.entries(WAITS)) {
        const before = clocks();
        await wait(500);
        await immediate();
        for (const [at, now] of clocks().entries()) expect(Math.abs(now - (before[at] as number) - 500), name).toBeLessThanOrEqual(1);
      }
    };
    await faultRun({ seed: 1, members: 1, faults: [], body });
    expect(Math.abs(Date.parse(new Date().toISOString()) - (performance.timeOrigin + performance.now()))).toBeLessThan(HOUR_MS);
  });

  it("lets a timer function that was stored during the run work afterwards", async () => {
    const { value } = await faultRun({ seed: 1, members: 1, faults: [], body: async () => ({ setTimeout, sleep }) });
    await new Promise((resolve) => value.setTimeout(resolve, 1));
    expect(await value.sleep(1, "real")).toBe("real");
  });

  it("repeats a run with UUIDs and promised timers, and leaves a real server running", async () => {
    await using etcd = await startTestEtcd();
    const once = () =>
      faultRun({
        seed: 7,
        members: 1,
        durationMs: 2000,
        body: async (run) => {
          await sleep(2500);
          await run.client().put("a", "1", { retry: "always" });
          return [randomUUID(), crypto.randomUUID(), new Date().toISOString()];
        },
      });
    expect(await once()).toEqual(await once());
    await etcd.client.put("a", "1");
  });

  it("does not move the monotonic time of a real server", async () => {
    await using etcd = await startTestEtcd();
    const before = etcd.clock.monotonicMs();
    const body = async (): Promise<number> => etcd.clock.monotonicMs();
    const { value: during } = await faultRun({ seed: 1, members: 1, faults: [], body });
    expect(during).toBeGreaterThanOrEqual(before);
    expect(during).toBeLessThanOrEqual(etcd.clock.monotonicMs());
  });
});

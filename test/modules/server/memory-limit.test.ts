/** The memory limit: with a gauge that the test controls, and with a real heap that fills. */
import { execFile } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { constants, PerformanceObserver } from "node:perf_hooks";
import { promisify } from "node:util";
import { expect, onTestFinished, test } from "vitest";
import { SystemMemoryGauge } from "../../../src/base/system/memory-gauge.ts";
import { type EtcdClient, op } from "../../../src/client/index.ts";
import { startEtcd } from "../../../src/index.ts";
import { MemoryMonitor } from "../../../src/server/space/memory-monitor.ts";
import { prepareBuild, SERVER } from "../../support/built.ts";
import { connect } from "../../support/etcd-contents.ts";
import { run } from "../../support/lone-member.ts";
import { ManualClock } from "../../support/manual-clock.ts";
import { holdfastKind } from "../../support/server-process.ts";
import { eventually } from "../../support/waiting.ts";

function monitored(storeBytes: number, isShared = false) {
  const clock = new ManualClock();
  const heap = { live: 0, garbage: 0, collections: 0, pauseMs: 0 };
  const stored = { heapBytes: 0, bufferBytes: storeBytes };
  const retained = { heapBytes: 0, bufferBytes: 0 };
  const monitor = new MemoryMonitor({
    clock: { monotonicMs: () => clock.monotonicMs() + heap.collections * heap.pauseMs },
    gauge: {
      isShared,
      read: () => ({ kind: "heap", usedBytes: heap.live + heap.garbage, limitBytes: 1000, collections: heap.collections }),
      collect: async () => void Object.assign(heap, { garbage: 0, collections: heap.collections + 1 }),
    },
    footprint: () => ({ stored, retained, cacheBytes: 0, inFlightBytes: 0 }),
    isLeader: () => true,
    onCollected: () => undefined,
  });
  const after = async (seconds: number): Promise<string> => {
    for (let i = 0; i < seconds; i++) {
      monitor.update();
      await clock.advanceAsync(1000);
    }
    return monitor.plan.writes;
  };
  return { heap, stored, retained, after };
}

test("garbage causes no rejection, also while collections are rate limited", async () => {
  const { heap, after } = monitored(500);
  Object.assign(heap, { live: 500, garbage: 600, pauseMs: 2000 });
  expect([await after(1), heap.collections]).toEqual(["admit", 1]);
  heap.garbage = 600;
  expect([await after(5), heap.collections]).toEqual(["admit", 1]);
});

test("a store that grows on a doubtful reading is measured despite the rate limit", async () => {
  const { heap, stored, after } = monitored(900);
  Object.assign(heap, { live: 990, garbage: 20, pauseMs: 2000 });
  expect(await after(1)).toBe("admit");
  heap.live += 20;
  stored.bufferBytes += 20;
  expect(await after(1)).toBe("reject");
});

test("a member on a program's heap rejects writes without a collection", async () => {
  const { heap, after } = monitored(1100, true);
  heap.live = 1100;
  expect([await after(5), heap.collections]).toEqual(["reject", 0]);
});

test("retained deletions end a shortage, but allow only a limited excess", async () => {
  const { heap, retained, after } = monitored(900);
  heap.live = 1150;
  retained.bufferBytes = 1;
  expect(await after(1)).toBe("reject");
  retained.bufferBytes = 100;
  expect(await after(1)).toBe("admit");
  retained.bufferBytes = 500;
  heap.live = 1200;
  expect(await after(1)).toBe("reject");
});

test("during a shortage collections become rare, until the store shrinks", async () => {
  const { heap, stored, after } = monitored(500);
  heap.live = 1100;
  expect([await after(100), heap.collections]).toEqual(["reject", 7]);
  Object.assign(heap, { live: 500, garbage: 600 });
  stored.bufferBytes = 200;
  expect(await after(1)).toBe("admit");
});

test("a program whose own data fills its heap can still write", async () => {
  prepareBuild();
  const root = mkdtempSync(join(tmpdir(), "holdfast-heap-"));
  onTestFinished(() => rmSync(root, { recursive: true, force: true }));
  const program = `
      const { startEtcd } = await import("holdfast");
      const server = await startEtcd({ dataDir: process.argv[1], listenClientUrls: [], listenPeerUrls: [], unsafeNoFsync: true });
      await server.ready;
      const used = () => (gc(), process.memoryUsage().heapUsed / 2 ** 20);
      globalThis.own = Array.from({ length: Math.ceil(190 - used()) }, () => new Array(2 ** 17).fill(0.5));
      for (let i = 0; i < 60; i++) {
        await server.client.put("key" + i, "x".repeat(500_000), { timeoutMs: 60_000 });
        if (i % 10 === 0) used();
      }
      await server.close();`;
  const flags = ["--max-old-space-size=256", "--expose-gc", "--input-type=module"];
  const { stderr } = await promisify(execFile)(process.execPath, [...flags, "-e", program, root]);
  expect(stderr).not.toContain("HOLDFAST_MEMORY");
}, 600_000);

test("an embedded member counts a lease before its row is written", async () => {
  const root = mkdtempSync(join(tmpdir(), "holdfast-heap-"));
  onTestFinished(() => rmSync(root, { recursive: true, force: true }));
  await using member = await startEtcd({ dataDir: root, listenClientUrls: [], listenPeerUrls: [] });
  await Promise.all(Array.from({ length: 500 }, () => member.client.leases.grant({ ttlSeconds: 86_400 })));
  expect(member.server.heapBytes).toBeGreaterThan(500 * 500);
});

test("the rest of a program's heap counts for a member with much data, once it has survived a collection", async () => {
  const gauge = new SystemMemoryGauge({ isShared: true, memoryBytes: 2 ** 50 });
  const usedWith = (heapBytes: number): number =>
    gauge.read({ stored: { heapBytes, bufferBytes: 0 }, cacheBytes: 0, inFlightBytes: 0 }).usedBytes;
  const [little, much] = [usedWith(1000), usedWith(2 ** 30)];
  await gauge.collect();
  expect(usedWith(1000)).toBe(little);
  expect(usedWith(2 ** 30)).toBeGreaterThan(much);
});

test("a minor collection does not count as one that leaves no garbage", async () => {
  const gauge = new SystemMemoryGauge({ isShared: false, memoryBytes: 2 ** 50 });
  const kinds: number[] = [];
  const observer = new PerformanceObserver((list) =>
    kinds.push(...list.getEntries().map((entry) => (entry as unknown as { detail: { kind: number } }).detail.kind)),
  );
  observer.observe({ entryTypes: ["gc"] });
  onTestFinished(() => observer.disconnect());
  const countOf = (kind: number): number => kinds.filter((one) => one === kind).length;
  while (countOf(constants.NODE_PERFORMANCE_GC_MINOR) < 20) {
    Array.from({ length: 10_000 }, (_, n) => ({ n }));
    await new Promise(setImmediate);
  }
  const { collections } = gauge.read({ stored: { heapBytes: 0, bufferBytes: 0 }, cacheBytes: 0, inFlightBytes: 0 });
  // The observer may not have reported the last one yet.
  expect(collections).toBeLessThanOrEqual(countOf(constants.NODE_PERFORMANCE_GC_MAJOR) + 1);
});

/** Runs a member with a heap of 64 MB. `write` puts 1,000 keys under a prefix. */
async function withSmallHeap(
  body: (client: EtcdClient, write: (prefix: string, lease?: bigint) => Promise<unknown>, output: () => string) => Promise<void>,
): Promise<void> {
  prepareBuild();
  const root = mkdtempSync(join(tmpdir(), "holdfast-heap-"));
  onTestFinished(() => rmSync(root, { recursive: true, force: true }));
  const kind = holdfastKind(SERVER, ["--max-old-space-size=64"]);
  await using member = await run({ kind, dataDir: join(root, "data"), flags: ["--max-txn-ops", "1000", "--threads", "0"] });
  await using client = connect(member.url);
  const write = (prefix: string, lease?: bigint): Promise<unknown> =>
    client
      .txn()
      .do(...Array.from({ length: 1000 }, (_, i) => op.put(`${prefix}/${i}`, "", { lease })))
      .commit({ timeoutMs: 60_000 });
  await body(client, write, () => member.process.output());
  expect(member.process.ending).toBeUndefined();
}

test(
  "a small heap does not limit the keys, their history or their deletion",
  () =>
    withSmallHeap(async (client, write, output) => {
      for (let i = 0; i < 1500; i++) await write(`${i % 500}`);
      expect(await client.count("", { prefix: true })).toBe(500_000);
      expect(output()).not.toContain("memory is nearly exhausted");
      for (let i = 0; i < 300; i++) await write(`${i}`.padEnd(200, "x"));
      expect((await client.delete("", { prefix: true, timeoutMs: 60_000 })).deleted).toBe(800_000);
    }),
  600_000,
);

test(
  "a member whose heap fills warns, rejects writes, and resumes when its leases are revoked",
  () =>
    withSmallHeap(async (client, write, output) => {
      const leases: bigint[] = [];
      const fill = async (): Promise<void> => {
        for (let i = 0; i < 5000; i++) {
          if (i % 10 === 0) leases.push((await client.leases.grant({ ttlSeconds: 3600 })).id);
          await write(`${i}`, leases.at(-1));
        }
      };
      await expect(fill()).rejects.toMatchObject({ reason: "no-space" });
      await eventually(() => output().includes("alarm NOSPACE raised: memory limit exceeded"));
      expect(output()).toContain("memory is nearly exhausted");
      for (const lease of leases) await client.leases.revoke(lease, { timeoutMs: 60_000 });
      await client.compact(await client.revision());
      await eventually("writes resume", () => write("last"), 120_000);
    }),
  600_000,
);

/** The option `rateLimit` of a work queue. */
import { expect, it, vi } from "vitest";
import { type QueueRateLimit, WorkQueue } from "../../../src/client/concurrency/index.ts";
import { InvalidUseError } from "../../../src/client/index.ts";
import { QueueLayout } from "../../../src/client/jobs/layout.ts";
import { Permits } from "../../../src/client/jobs/permits.ts";
import type { FaultRun } from "../../../src/testing/index.ts";
import { quiet, simulated } from "./job-support.ts";

/** Starts workers, and returns the times at which they start jobs. */
function work(run: FaultRun, workers: number, rateLimit: QueueRateLimit): number[] {
  const starts: number[] = [];
  for (let at = 0; at < workers; at += 1)
    new WorkQueue(run.client(), "q", { ...quiet, rateLimit }).work(() => starts.push(Date.now()), { concurrency: 32 });
  return starts;
}

async function add(run: FaultRun, count: number, isKeyed = false): Promise<void> {
  const queue = new WorkQueue(run.client(), "q");
  await Promise.all(Array.from({ length: count }, (_, at) => queue.add("", isKeyed ? { key: `k${at % 20}`, ordered: true } : {})));
}

it.each([
  [1, false, 7],
  [3, false, 7],
  [3, true, 14],
])("starts the limit in each window on %i workers (ordered: %s), with at most %i changes per job", (workers, isKeyed, changesMax) =>
  simulated(async (run) => {
    let changes = 0;
    const watch = run.client().watch("holdfast/queues/", { prefix: true, fromRevision: 1 });
    const counting = (async () => {
      for await (const { events } of watch) changes += events.length;
    })();
    await add(run, 200, isKeyed);
    const starts = work(run, workers, { limit: 10, windowMs: 4000 });
    await run.sleep(3000);
    for (let windows = 1; windows <= 20; windows += 1) {
      expect(starts).toHaveLength(10 * windows);
      await run.sleep(4000);
    }
    await watch.close();
    await counting;
    expect(changes).toBeLessThanOrEqual(200 * changesMax);
  }),
);

it("does not save up the permits of an idle time", () =>
  simulated(async (run) => {
    const starts = work(run, 3, { limit: 5, windowMs: 10_000 });
    await add(run, 2);
    await run.sleep(60_000);
    await add(run, 20);
    await run.sleep(5000);
    expect(starts).toHaveLength(7);
  }));

it.each(["close", "crash", "rolling"])("starts exactly the limit in a window with a deploy (%s)", (kind) =>
  simulated(async (run) => {
    const rateLimit = { limit: 10, windowMs: 3_600_000 };
    const queue = new WorkQueue(run.client(), "q");
    await queue.pause();
    await add(run, 4);
    let started = 0;
    // The handlers end only after a rolling deploy, so the old workers can use no further permit.
    const handler = async () => {
      started += 1;
      if (kind === "rolling") await run.sleep(5000);
    };
    const clients = [run.client(), run.client(), run.client()];
    const old = clients.map((client) => new WorkQueue(client, "q", { ...quiet, rateLimit }).work(handler, { concurrency: 10 }));
    await Promise.all(old.map(({ ready }) => ready));
    await queue.resume();
    while (started < 4) await run.sleep(1);
    if (kind === "crash") await run.sleep(1000);
    else {
      const closed = Promise.all(old.map((worker) => worker.close()));
      if (kind === "close") await closed;
    }
    if (kind !== "rolling") for (const client of clients) client.close();
    await add(run, 30);
    const starts = work(run, 2, rateLimit);
    await run.sleep(60_000);
    expect([started, starts.length]).toEqual([4, 6]);
  }),
);

it("returns no permit to a later window", () =>
  simulated(async (run) => {
    const client = run.client();
    const layout = new QueueLayout("q/");
    const permits = new Permits(client.raw().withTextKeys(), layout, { limit: 5, windowMs: 10_000 }, vi.fn(), vi.fn());
    permits.allow(5);
    while (permits.allow(5) === 0) await run.sleep(1);
    // A process with a faster clock has begun the next window, and used it up.
    const next = JSON.stringify({ count: 5, resetAt: Date.now() + 20_000 });
    await client.put("q/limit/10000", next);
    await permits.release();
    expect((await client.get("q/limit/10000"))?.value).toBe(next);
  }));

it("runs jobs if a window is shorter than a write", () =>
  simulated(async (run) => {
    await add(run, 20);
    const starts = work(run, 2, { limit: 1, windowMs: 1 });
    await run.sleep(5000);
    expect(starts).toHaveLength(20);
  }));

it("does not wait for the long window of an earlier setting", () =>
  simulated(async (run) => {
    await add(run, 3);
    const earlier = new WorkQueue(run.client(), "q", { rateLimit: { limit: 1, windowMs: 3_600_000 } }).work(() => undefined);
    await run.sleep(1000);
    await earlier.close();
    const starts = work(run, 1, { limit: 1, windowMs: 1000 });
    await run.sleep(5000);
    expect(starts).toHaveLength(2);
  }));

it("rejects an invalid limit", () =>
  simulated(async (run) => {
    for (const rateLimit of [null, 10, {}, { limit: 0, windowMs: 1 }, { limit: 1, windowMs: 0.5 }, { limit: 1, windowMs: 1, max: 1 }])
      expect(() => new WorkQueue(run.client(), "q", { rateLimit: rateLimit as never })).toThrow(InvalidUseError);
  }));

/** Makes single machines that have crashed, with keyed or ordered jobs in each state. */
import type * as Concurrency from "../../../src/client/concurrency/index.ts";
import type * as Holdfast from "../../../src/index.ts";
import { eventually } from "../../support/waiting.ts";
import { observe } from "../observe.ts";
import { type PackedFiles, packFiles, unpackFiles } from "../packed-files.ts";
import { clockAt, HOUR_MS } from "../replica-config.ts";
import type { DataHolds } from "../samples.ts";
import type { Released } from "./released.ts";
import { withoutPaths } from "./without-paths.ts";

/** The worker's lease must outlast the comparison with the record, so the test revokes it. */
const WORKER_TTL_SECONDS = 1_000_000;

type Sample = Promise<[PackedFiles, DataHolds]>;

export function makeKeyedJobs(released: Released, dataDir: string): Sample {
  return makeCrashed(released, dataDir, async (queue, work) => {
    await queue.add("to dead", { id: "dead", key: "ann" });
    await queue.add("to failed", { id: "failed", key: "bob" });
    await queue.add("to delayed", { id: "delayed", key: "eve", delayMs: HOUR_MS });
    await queue.add("to tomorrow", { id: "tomorrow", key: "eve", delayMs: 24 * HOUR_MS });
    // The layout encodes the slash and the space. The IDs do not sort in the order of the jobs.
    for (const id of ["running", "next", "last"]) await queue.add(`to ${id}`, { id, key: "shop/joe doe" });
    work();
    await eventually("each job is in its state", async () => {
      const { waiting, delayed, active, dead } = await queue.counts();
      return waiting === 2 && delayed === 3 && active === 1 && dead === 1;
    });
  });
}

/** A job in each state blocks a later job of its key, and the queue is paused. */
export function makeOrderedJobs(released: Released, dataDir: string): Sample {
  return makeCrashed(released, dataDir, async (queue, work) => {
    const keys = { dead: "ann", failed: "bob", postponed: "eve", running: "shop/joe doe" };
    for (const [id, key] of Object.entries(keys)) {
      await queue.add(`to ${id}`, { id, key, ordered: true, metadata: { trace: id } });
      await queue.add(`after ${id}`, { id: `after ${id}`, key, ordered: true });
    }
    work();
    await eventually("each job is in its state", async () => {
      const jobs = await Promise.all(Object.keys(keys).map((id) => queue.get(id)));
      return jobs.map((job) => job?.state).join() === "dead,delayed,delayed,active";
    });
    await queue.pause();
    await queue.add("to plain", { id: "plain" });
  });
}

/** The handler of an aborted job has not ended yet. */
export function makeAbortedJob(released: Released, dataDir: string): Sample {
  return makeCrashed(released, dataDir, async (queue, work) => {
    await queue.add("to stubborn", { id: "stubborn" });
    work();
    await eventually("the job runs", async () => (await queue.get("stubborn"))?.state === "active");
    await queue.abort("stubborn");
  });
}

/** `work` starts a worker that fails `dead`, `failed` and `postponed`, and ends no other job. */
async function makeCrashed(
  released: Released,
  dataDir: string,
  fill: (queue: Concurrency.WorkQueue, work: () => void) => Promise<void>,
): Sample {
  const { joinCluster } = await released.built<typeof Holdfast>("index");
  const { NonRetryableError, RetryAfterError, WorkQueue } = await released.built<typeof Concurrency>("client/concurrency/index");
  const clock = clockAt(() => 0.5);
  const replica = await joinCluster({ dataDir, clock });
  const queue = new WorkQueue(replica.client, "bills", { backoffMs: HOUR_MS, ttlSeconds: WORKER_TTL_SECONDS, onError: () => undefined });
  const handle = async ({ id, signal }: Concurrency.Job): Promise<void> => {
    if (id === "dead") throw withoutPaths(new NonRetryableError("no such account"));
    if (id === "failed") throw withoutPaths(new Error("the bank is closed"));
    if (id === "postponed") throw withoutPaths(new RetryAfterError("too many requests", { delayMs: HOUR_MS, usesAttempt: false }));
    if (id === "stubborn") await new Promise(() => undefined);
    await new Promise((resolve) => signal.addEventListener("abort", resolve));
  };
  let worker: ReturnType<typeof queue.work> | undefined;
  await fill(queue, () => {
    worker = queue.work(handle, { concurrency: 3 });
  });
  // The member runs on this thread, so its files are copied as a crash would leave them.
  const packed = packFiles(dataDir);
  await worker?.close({ graceMs: 0 });
  await replica.close();

  unpackFiles(packed, `${dataDir}-copy`);
  await using again = await joinCluster({ dataDir: `${dataDir}-copy`, listenClientUrls: ["http://127.0.0.1:0"], clock });
  return [packed, { data: await observe(again.clientUrls[0] as string) }];
}

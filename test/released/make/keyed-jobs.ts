/** A single machine that has crashed, with a job with a key in each state. */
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

export async function makeKeyedJobs(released: Released, dataDir: string): Promise<[PackedFiles, DataHolds]> {
  const { joinCluster } = await released.built<typeof Holdfast>("index");
  const { NonRetryableError, WorkQueue } = await released.built<typeof Concurrency>("client/concurrency/index");
  const clock = clockAt(() => 0.5);
  const replica = await joinCluster({ dataDir, clock });
  const queue = new WorkQueue(replica.client, "bills", { backoffMs: HOUR_MS, ttlSeconds: WORKER_TTL_SECONDS, onError: () => undefined });
  await queue.add("to dead", { id: "dead", key: "ann" });
  await queue.add("to failed", { id: "failed", key: "bob" });
  await queue.add("to delayed", { id: "delayed", key: "eve", delayMs: HOUR_MS });
  await queue.add("to tomorrow", { id: "tomorrow", key: "eve", delayMs: 24 * HOUR_MS });
  // The layout encodes the slash and the space. The IDs do not sort in the order of the jobs.
  for (const id of ["running", "next", "last"]) await queue.add(`to ${id}`, { id, key: "shop/joe doe" });
  const worker = queue.work(
    async ({ id, signal }) => {
      if (id === "dead") throw withoutPaths(new NonRetryableError("no such account"));
      if (id === "failed") throw withoutPaths(new Error("the bank is closed"));
      await new Promise((resolve) => signal.addEventListener("abort", resolve));
    },
    { concurrency: 3 },
  );
  await eventually("each job is in its state", async () => {
    const { waiting, delayed, active, dead } = await queue.counts();
    return waiting === 2 && delayed === 3 && active === 1 && dead === 1;
  });
  // The member runs on this thread, so its files are copied as a crash would leave them.
  const packed = packFiles(dataDir);
  await worker.close({ graceMs: 0 });
  await replica.close();

  unpackFiles(packed, `${dataDir}-copy`);
  await using again = await joinCluster({ dataDir: `${dataDir}-copy`, listenClientUrls: ["http://127.0.0.1:0"], clock });
  return [packed, { data: await observe(again.clientUrls[0] as string) }];
}

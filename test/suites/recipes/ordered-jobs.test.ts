import { expect, it } from "vitest";
import { WorkQueue } from "../../../src/client/concurrency/index.ts";
import { createClient } from "../../../src/client/index.ts";
import { IS_FULL } from "../../support/amounts.ts";
import { importFaulty } from "../../support/faulty-code.ts";
import { freePorts } from "../../support/free-ports.ts";
import { ORACLE_ETCD, ORACLE_MISSING } from "../../support/oracle-etcd.ts";
import { ProcessCluster } from "../../support/process-cluster.ts";
import { etcdKind } from "../../support/server-process.ts";
import { skewed } from "../../support/skewed-client.ts";
import { eventually } from "../../support/waiting.ts";
import { checkHistory } from "./ordered-history.ts";
import { handle, isDrained, RETRIES, runOrderedJobs } from "./ordered-jobs.ts";

const timeout = 600_000;
const SEEDS = 10;

it("X6: ordered jobs commit in order under faults, wrong clocks, aborts, imports, cancellations and restores", { timeout }, async () => {
  const tallies = await runOrderedJobs(IS_FULL ? SEEDS : 2);
  for (const drawn of ["aborts", "cancellations", "restoreSteps"] as const)
    expect(
      tallies.some((tally) => tally[drawn] > 0),
      drawn,
    ).toBe(true);
});

it.each([
  ["retry-frees-ordered-line", "committed out of order"],
  ["dead-job-frees-ordered-line", "committed out of order"],
  ["ordered-head-ignores-unsorted", "committed out of order"],
  ["restored-job-frees-ordered-line", "committed out of order"],
  ["aborted-job-returns", "started again after its abort"],
  ["key-cancelled-from-the-front", "committed without its predecessors"],
])("the check detects the mutant %s", { timeout }, async (mutant, finding) => {
  const faulty = await importFaulty<{ runOrderedJobs: typeof runOrderedJobs }>([mutant], "test/suites/recipes/ordered-jobs.ts");
  await expect(faulty.runOrderedJobs(SEEDS)).rejects.toThrow(finding);
});

it("ordered jobs commit in order on etcd, with retries, wrong clocks and a crashed worker", { timeout }, async (context) => {
  if (ORACLE_ETCD === undefined) return context.skip(ORACLE_MISSING);
  await using cluster = new ProcessCluster({ kind: etcdKind(ORACLE_ETCD), size: 1, portBase: await freePorts(2) });
  await cluster.startAll();
  await using client = createClient({ endpoints: cluster.urls });
  await using doomed = createClient({ endpoints: cluster.urls });
  const queues = [1000, 0, -3_600_000].map(
    (offsetMs) =>
      new WorkQueue(
        skewed(client, () => offsetMs),
        "q",
        RETRIES,
      ),
  );
  const [ahead, queue] = queues as [WorkQueue, WorkQueue];
  await queue.add("", { id: "k0.first", key: "k0", ordered: true });
  await new Promise((resolve) => new WorkQueue(doomed, "q", RETRIES).work(() => resolve(doomed.close())));
  let attempts = 0;
  const [first, second] = [ahead, queue].map((one) => one.work((job) => handle(job, attempts++ % 20), { concurrency: 4 }));
  await Promise.all(
    queues.map(async (producer, at) => {
      for (let n = 0; n < 40; n += 1) await producer.add("", { id: `k${n % 4}.${at}.${n}`, key: `k${n % 4}`, ordered: true });
    }),
  );
  await eventually("the queue is empty", () => isDrained(queue));
  await Promise.all([first?.close(), second?.close()]);
  expect((await checkHistory(client)).finished).toBe(121);
});

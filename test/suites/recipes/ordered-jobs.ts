/** Ordered jobs from producers with wrong clocks, on replicas that are killed during the faults. */
import { type Job, NonRetryableError, RetryAfterError, WorkQueue } from "../../../src/client/concurrency/index.ts";
import { type EtcdClient, op } from "../../../src/client/index.ts";
import { type FaultRun, faultRun } from "../../../src/testing/index.ts";
import { skewed } from "../../support/skewed-client.ts";
import { check, settle, untilOver } from "./checks.ts";
import { killReplicas, TTL_SECONDS } from "./service-bodies.ts";

const KEYS = 12;
const PAYLOADS = "holdfast/queues/q/jobs/";
const END = "the end";
/** Workers sort this backlog in several transactions, and begin with its newest jobs. */
const BACKLOG = { offsetsMs: [3_600_000, 0, -3_600_000], jobs: 100 } as const;

export const RETRIES = { ttlSeconds: TTL_SECONDS, attempts: 2, backoffMs: 50, onError: () => undefined, onGiveUp: () => undefined };

/** Fails, postpones or gives up a fifth of its attempts. `roll` is a random integer below 20. */
export function handle({ id, finish }: Job, roll: number): Promise<void> {
  if (roll === 0) throw new NonRetryableError("planned");
  if (roll === 1) throw new RetryAfterError("planned", { delayMs: 30, usesAttempt: false });
  if (roll <= 3) throw new Error("planned");
  return finish(op.put(`done/${id}`, ""));
}

/** Retries the dead jobs, and returns whether the queue is empty. */
export async function isDrained(queue: WorkQueue): Promise<boolean> {
  for (const letter of await queue.deadLetters()) await queue.retry(letter);
  const { waiting, delayed, active, dead } = await queue.counts();
  return waiting + delayed + active + dead === 0;
}

export async function orderedJobs(run: FaultRun): Promise<number> {
  let next = 0;
  const add = (queue: WorkQueue): Promise<string> => {
    const key = `k${run.random.below(KEYS)}`;
    next += 1;
    return queue.add("", { id: `${key}.${next}`, key, ordered: true });
  };
  const queueAt = (offsetMs: number, client = run.client()) =>
    new WorkQueue(
      skewed(client, () => offsetMs),
      "q",
      RETRIES,
    );
  const producers = BACKLOG.offsetsMs.map((offsetMs) => queueAt(offsetMs));
  for (const producer of producers) await Promise.allSettled(Array.from({ length: BACKLOG.jobs }, () => add(producer)));
  const work = (client: EtcdClient) =>
    queueAt(run.random.below(2000), client).work((job) => run.sleep(run.random.below(20)).then(() => handle(job, run.random.below(20))), {
      concurrency: KEYS,
    });
  const operator = queueAt(0);
  await Promise.all([
    killReplicas(run, work),
    untilOver(run, () => isDrained(operator).then(() => run.sleep(200))),
    ...producers.map((producer) => untilOver(run, () => add(producer).then(() => run.sleep(200)))),
  ]);
  await settle(run, "the queue is empty", () => isDrained(operator));
  return checkOrder(run.client("auditor"));
}

/** A mutant's bundle needs its own copy of the simulator too. */
export async function runOrderedJobs(seeds: number): Promise<void> {
  for (let seed = 1; seed <= seeds; seed += 1) await faultRun({ seed, durationMs: 5000, body: orderedJobs });
}

/**
 * Replays the history: each job commits once, and after all jobs that were added to its key before
 * it. IDs begin with the key and a dot. Returns the number of jobs.
 */
export async function checkOrder(client: EtcdClient): Promise<number> {
  const unfinished = new Map<string, string[]>();
  let finished = 0;
  await client.put(END, "", { retry: "always" });
  for await (const { events } of client.watch("", { prefix: true, only: "puts", fromRevision: 1 })) {
    for (const { key } of events) {
      if (key === END) {
        const lost = [...unfinished.values()].flat();
        check(lost.length === 0, `the jobs ${lost} were lost`);
        return finished;
      }
      const id = key.slice(key.lastIndexOf("/") + 1);
      const [name = ""] = id.split(".");
      const line = unfinished.get(name) ?? [];
      if (key.startsWith(PAYLOADS)) unfinished.set(name, [...line, id]);
      if (!key.startsWith("done/")) continue;
      const expected = line.shift();
      check(id === expected, `job ${id} committed out of order: ${expected} was next`);
      finished += 1;
    }
  }
  throw new Error("the watch has ended early");
}

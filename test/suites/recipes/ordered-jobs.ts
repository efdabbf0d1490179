/**
 * Ordered jobs from producers with wrong clocks, on replicas that are killed during the faults, and
 * with an operator who interferes.
 */
import { type Job, NonRetryableError, RetryAfterError, WorkQueue } from "../../../src/client/concurrency/index.ts";
import { type EtcdClient, op } from "../../../src/client/index.ts";
import { type FaultRun, faultRun } from "../../../src/testing/index.ts";
import { skewed } from "../../support/skewed-client.ts";
import { settle, untilOver } from "./checks.ts";
import { checkHistory, MARKS, type Tally } from "./ordered-history.ts";
import { QueueOperator } from "./queue-operator.ts";
import { killReplicas, TTL_SECONDS } from "./service-bodies.ts";

const KEYS = 12;
/** Workers sort this backlog in several transactions, and begin with its newest jobs. */
const BACKLOG = { offsetsMs: [3_600_000, 0, -3_600_000], jobs: 100 } as const;

export const RETRIES = { ttlSeconds: TTL_SECONDS, attempts: 2, backoffMs: 50, onError: () => undefined, onGiveUp: () => undefined };

/** Fails, postpones or gives up a fifth of its attempts. `roll` is a random integer below 20. */
export function handle({ id, finish }: Job, roll: number): Promise<void> {
  if (roll === 0) throw new NonRetryableError("planned");
  if (roll === 1) throw new RetryAfterError("planned", { delayMs: 30, usesAttempt: false });
  if (roll <= 3) throw new Error("planned");
  return finish(op.put(MARKS.done + id, ""));
}

/** Retries the dead jobs, and returns whether the queue is empty. */
export async function isDrained(queue: WorkQueue): Promise<boolean> {
  for (const letter of await queue.deadLetters()) await queue.retry(letter);
  const { waiting, delayed, active, dead } = await queue.counts();
  return waiting + delayed + active + dead === 0;
}

export async function orderedJobs(run: FaultRun): Promise<number> {
  return (await tallyOf(run)).finished;
}

async function tallyOf(run: FaultRun): Promise<Tally> {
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
  const queue = queueAt(0);
  const operator = new QueueOperator(run, run.client(), queue);
  const handler = async (job: Job): Promise<void> => {
    await (run.random.below(25) === 0 ? operator.abort(job.id) : run.sleep(run.random.below(20)));
    await handle(job, run.random.below(20));
  };
  const work = (client: EtcdClient) => queueAt(run.random.below(2000), client).work(handler, { concurrency: KEYS });
  await Promise.all([
    killReplicas(run, work),
    untilOver(run, async () => {
      await run.sleep(100);
      const roll = run.random.below(5);
      if (roll === 0) await operator.importAndCancel();
      if (roll === 1) await operator.deleteAndRestore();
      await run.sleep(100);
      await isDrained(queue);
    }),
    ...producers.map((producer) => untilOver(run, () => add(producer).then(() => run.sleep(200)))),
  ]);
  await settle(run, "the queue is empty", () => isDrained(queue));
  return checkHistory(run.client("auditor"), run);
}

/** A mutant's bundle needs its own copy of the simulator too. */
export async function runOrderedJobs(seeds: number): Promise<Tally[]> {
  const tallies: Tally[] = [];
  for (let seed = 1; seed <= seeds; seed += 1)
    await faultRun({ seed, durationMs: 8000, body: async (run) => tallies.push(await tallyOf(run)) });
  return tallies;
}

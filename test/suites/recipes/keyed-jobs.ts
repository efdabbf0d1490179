/** Jobs with keys on replicas that are killed during the faults. */
import { WorkQueue } from "../../../src/client/concurrency/index.ts";
import type { EtcdClient } from "../../../src/client/index.ts";
import { type FaultRun, faultRun } from "../../../src/testing/index.ts";
import { skewed } from "../../support/skewed-client.ts";
import { check, eventsSinceStart, settle, untilOver } from "./checks.ts";
import { killReplicas, Ledger, TTL_SECONDS } from "./service-bodies.ts";

const JOBS_PER_KEY = 8;
const CLAIMS = "holdfast/queues/q/active-keyed/";
const END = `${CLAIMS}end`;

/** No key has two claims at any revision, undelayed jobs start in order, and each commits once. */
export async function keyedJobs(run: FaultRun): Promise<number> {
  const ledger = new Ledger(run);
  const options = { ttlSeconds: TTL_SECONDS, backoffMs: 100, redeliveries: 100, onError: ledger.onError };
  const client = run.client("producer");
  const queue = new WorkQueue(client, "q");
  const added: string[] = [];
  const inOrder = new Set<string>();
  let next = 0;
  const produce = async (): Promise<void> => {
    next += 1;
    const [id, delayMs] = [String(next), run.random.below(3) === 0 ? run.random.below(300) : 0];
    await queue.add("", { id, delayMs, key: `k${Math.floor(next / JOBS_PER_KEY)}` });
    added.push(id);
    if (delayMs === 0) inOrder.add(id);
  };
  // Each job arrives at the front of its line, so that the workers disagree about the first one.
  const produceBackwards = async (): Promise<void> => {
    next += 1;
    const key = `backwards${next}`;
    const jobs = [..."ab"].map((letter) => ({ id: key + letter, addition: queue.addOp("", { id: key + letter, key }) }));
    for (const { id, addition } of jobs.reverse()) {
      await client.txn().do(addition).commit();
      added.push(id);
      await run.sleep(run.random.below(20));
    }
  };
  const work = (own: EtcdClient) => new WorkQueue(own, "q", options).work((job) => ledger.handle(job.id, job), { concurrency: 32 });
  await Promise.all([killReplicas(run, work), untilOver(run, produce), untilOver(run, produceBackwards)]);
  await ledger.verify(added);
  await settle(run, "no line is taken", async () => (await client.count("holdfast/queues/q/taken/", { prefix: true })) === 0);
  await checkClaims(run, client, inOrder);
  return added.length;
}

/** A mutant's bundle needs its own copy of the simulator too. */
export async function runKeyedJobs(seeds: number): Promise<void> {
  for (let seed = 1; seed <= seeds; seed += 1) await faultRun({ seed, durationMs: 5000, body: keyedJobs });
}

/** A worker remembers where a line's last head was. A slow clock adds a job before it. */
export async function runEarlierJob(): Promise<void> {
  const body = async (run: FaultRun): Promise<void> => {
    const queue = new WorkQueue(run.client(), "q");
    const ran: string[] = [];
    queue.work(({ value }) => ran.push(value));
    await queue.add("first", { key: "k" });
    await settle(run, "the first job has run", async () => ran.length === 1);
    const slow = skewed(run.client(), () => -60_000);
    await new WorkQueue(slow, "q").add("earlier", { key: "k" });
    await settle(run, "the earlier job has run", async () => ran.length === 2);
  };
  await faultRun({ seed: 1, members: 1, faults: [], body });
}

/** Replays the history. A claim is valid exactly as long as its key exists. */
async function checkClaims(run: FaultRun, client: EtcdClient, inOrder: Set<string>): Promise<void> {
  const holders = new Map<string, string>();
  const lastStarted = new Map<string, number>();
  await client.put(END, "", { retry: "always" });
  for await (const { events } of eventsSinceStart(run, client, CLAIMS)) {
    for (const { type, key } of events) {
      if (key === END) return check(inOrder.size === 0, `the history has no claim of the jobs ${[...inOrder]}`);
      const [, line = "", id = ""] = key.slice(CLAIMS.length).split("/");
      if (type === "delete") {
        holders.delete(line);
        continue;
      }
      check(!holders.has(line), `the jobs ${holders.get(line)} and ${id} of ${line} hold claims at once`);
      holders.set(line, id);
      if (!inOrder.delete(id)) continue;
      check(Number(id) > (lastStarted.get(line) ?? 0), `job ${id} of ${line} started after job ${lastStarted.get(line)}`);
      lastStarted.set(line, Number(id));
    }
  }
}

/** Schedules, work queues and rate limits on replicas that are killed during the faults. */
import { type AttemptContext, RateLimiter, schedule, WorkQueue } from "../../../src/client/concurrency/index.ts";
import { type EtcdClient, mayHaveHappened, op } from "../../../src/client/index.ts";
import type { FaultRun } from "../../../src/testing/index.ts";
import { check, isExpected, type RecipeRun, settle, untilOver, untilRecovered } from "./checks.ts";

const REPLICAS = 3;
const KILL_EVERY_MS = 5000;
export const TTL_SECONDS = 3;

/**
 * Keeps replicas running until the faults are over, and returns the number of kills. Closing a
 * client is a kill: its leases stay, its requests in flight may arrive, and it sends nothing more.
 */
export async function killReplicas(run: RecipeRun, start: (client: EtcdClient) => void): Promise<number> {
  const replica = (): EtcdClient => {
    const client = run.client();
    start(client);
    return client;
  };
  const clients = Array.from({ length: REPLICAS }, replica);
  let kills = 0;
  while (!run.signal.aborted) {
    await run.sleep(run.random.below(KILL_EVERY_MS));
    if (run.untilBusy !== undefined) await run.untilBusy();
    // Sometimes all replicas are down together.
    const killed = clients.splice(run.random.below(REPLICAS), run.random.below(8) === 0 ? REPLICAS : 1);
    for (const client of killed) client.close();
    kills += killed.length;
    await run.sleep(run.random.below(KILL_EVERY_MS));
    while (clients.length < REPLICAS) clients.push(replica());
  }
  return kills;
}

/** Checks the attempts of jobs while they run, and their writes afterward. */
export class Ledger {
  readonly #run: FaultRun;
  readonly #last = new Map<string, Pick<AttemptContext, "attempt" | "token">>();
  readonly #problems: string[] = [];
  /** The attempts that were a job's second or later one. */
  repeated = 0;

  constructor(run: FaultRun) {
    this.#run = run;
  }

  readonly onError = (error: unknown): void => {
    if (!isExpected(error) && error !== "planned") this.#problems.push(String(error));
  };

  /** Takes a while, fails sometimes, and puts one key per job. A second commit raises its version. */
  async handle(id: string, { attempt, token, finish }: AttemptContext): Promise<void> {
    const last = this.#last.get(id);
    if (last !== undefined && (token === last.token || token > last.token !== attempt > last.attempt))
      this.#problems.push(`${id}: attempt ${attempt} has token ${token}, and attempt ${last.attempt} has ${last.token}`);
    this.#last.set(id, { attempt, token });
    if (attempt > 1) this.repeated += 1;
    await this.#run.sleep(this.#run.random.below(400));
    if (attempt === 1 && this.#run.random.below(50) === 0) throw "planned";
    await finish(op.put(`done/${id}`, ""));
  }

  /** Waits until all `expected` jobs are committed, and returns all committed jobs. */
  async verify(expected: readonly string[]): Promise<Set<string>> {
    const done = this.#run.client("auditor").namespace("done/");
    const committed = new Set<string>();
    await settle(this.#run, "every job is committed", async () => {
      if ((await done.count("", { prefix: true })) < expected.length) return false;
      for await (const { key, version } of done.entries("", { prefix: true })) {
        check(version === 1, `${key} was committed ${version} times`);
        committed.add(key);
      }
      return expected.every((id) => committed.has(id));
    });
    check(this.#problems.length === 0, this.#problems.join("\n"));
    return committed;
  }
}

/** With catch-up, every scheduled time is committed exactly once. */
export async function scheduledRuns(run: FaultRun, count: number): Promise<{ runs: number; kills: number; repeated: number }> {
  const ledger = new Ledger(run);
  const names = Array.from({ length: count }, (_, index) => `s${index}`);
  const start = (client: EtcdClient) =>
    names.map((name, index) =>
      schedule(client, name, "* * * * * *", (one) => ledger.handle(`${name}/${one.scheduledAt.getTime() / 1000}`, one), {
        missed: "all",
        overlap: index === 0 ? "wait" : "allow",
        ttlSeconds: TTL_SECONDS,
        onError: ledger.onError,
      }),
    );
  const first = start(run.client("first"));
  await Promise.all(first.map(({ ready }) => ready));
  const from = Math.floor(run.clock.wallMs() / 1000) + 1;
  void Promise.all(first.map((one) => one.close()));
  const kills = await killReplicas(run, start);
  const seconds = Array.from({ length: Math.floor(run.clock.wallMs() / 1000) - from }, (_, index) => from + index);
  const expected = names.flatMap((name) => seconds.map((second) => `${name}/${second}`));
  await ledger.verify(expected);
  return { runs: expected.length, kills, repeated: ledger.repeated };
}

export async function schedules(run: FaultRun): Promise<number> {
  return (await scheduledRuns(run, 2)).runs;
}

/** Every added job is committed exactly once, and no other job is. */
export async function workQueues(run: FaultRun): Promise<number> {
  const ledger = new Ledger(run);
  const options = { ttlSeconds: TTL_SECONDS, backoffMs: 100, onError: ledger.onError };
  const queue = new WorkQueue(run.client("producer"), "q");
  const added: string[] = [];
  const uncertain: string[] = [];
  let next = 0;
  const produce = async (): Promise<void> => {
    next += 1;
    const value = String(next);
    await queue.add(value, { delayMs: run.random.below(4) === 0 ? run.random.below(2000) : 0 }).then(
      () => added.push(value),
      (error: unknown) => mayHaveHappened(error) && uncertain.push(value),
    );
  };
  const work = (client: EtcdClient) => new WorkQueue(client, "q", options).work((job) => ledger.handle(job.value, job), { concurrency: 8 });
  await Promise.all([killReplicas(run, work), untilOver(run, produce), untilOver(run, produce)]);
  await settle(run, "the queue is empty", async () => {
    const { waiting, delayed, active, dead } = await queue.counts();
    return waiting + delayed + active + dead === 0;
  });
  const allowed = new Set([...added, ...uncertain]);
  for (const id of await ledger.verify(added)) check(allowed.has(id), `${id} was committed, although adding it certainly failed`);
  return added.length;
}

/** No window allows more hits than the limit. */
export async function rateLimits(run: FaultRun): Promise<number> {
  const limit = 10;
  const allowed = new Set<string>();
  const replica = async (): Promise<void> => {
    const limiter = new RateLimiter(run.client(), "api", { limit, windowMs: 1000 });
    const hit = async (): Promise<void> => {
      const result = await limiter.consume("key");
      if (!result.allowed) return;
      const slot = `hit ${limit - result.remaining} of the window until ${result.resetAt.toISOString()}`;
      check(!allowed.has(slot), `${slot} was allowed twice`);
      allowed.add(slot);
    };
    await Promise.all([untilRecovered(run, hit), untilRecovered(run, hit)]);
  };
  await Promise.all(Array.from({ length: REPLICAS }, replica));
  return allowed.size;
}

/** Bookings whose jobs are moved, canceled and given up, by processes that crash at each step. */
import { type GiveUpContext, type Job, JobRunningError, NonRetryableError, stm, WorkQueue } from "../../../src/client/concurrency/index.ts";
import { type EtcdClient, op } from "../../../src/client/index.ts";
import { type FaultRun, faultRun } from "../../../src/testing/index.ts";
import { type Booking, checkChanges, type Sightings } from "./changed-history.ts";
import { check, isExpected, settle, untilOver } from "./checks.ts";
import { crashingClient } from "./crash-points.ts";

const QUEUE = "holdfast/queues/q/";
const BOOKINGS = 18;
const WORKERS = 2;
const DELAY_MAX_MS = 600;

class Service {
  readonly crashes = new Set<string>();
  readonly sightings: Sightings = { started: new Map(), finished: new Set() };
  readonly problems: string[] = [];
  readonly #run: FaultRun;
  #values = 0;

  constructor(run: FaultRun) {
    this.#run = run;
  }

  /** Restarts a worker after each crash, until the faults are over. */
  async keepWorking(): Promise<void> {
    const run = this.#run;
    const onError = (error: unknown): void => {
      if (!isExpected(error) && !String(error).endsWith("planned")) this.problems.push(String(error));
    };
    // With no redeliveries, the worker that returns a dead worker's jobs gives them up.
    const options = { ttlSeconds: 2, attempts: 2, backoffMs: 200, redeliveries: run.seed % 2 === 0 ? 0 : 100, onError };
    for (;;) {
      const client = crashingClient(run, this.crashes);
      const queue = new WorkQueue(client, "q", { ...options, onGiveUp: (job) => this.#release(job) });
      queue.work((job) => this.#handle(job), { concurrency: 8 });
      while (!client.closed && !run.signal.aborted) await run.sleep(100);
      if (!client.closed) return;
    }
  }

  async #handle({ id, value, token, finish }: Job): Promise<void> {
    const { random } = this.#run;
    const { started, finished } = this.sightings;
    started.set(id, [...(started.get(id) ?? []), token]);
    await this.#run.sleep(random.below(500));
    const fate = random.below(6);
    if (fate === 0) throw new Error("planned");
    if (fate === 1) throw new NonRetryableError("planned");
    // A handler that only returns is acknowledged even after its lease has ended.
    if (fate <= 3) return;
    await finish(op.put(`done/${id}`, `${token} ${value}`));
    finished.add(`${id} ${token}`);
  }

  async #release({ id, finish, finishWith }: GiveUpContext): Promise<void> {
    const { random } = this.#run;
    await this.#run.sleep(random.below(300));
    if (random.below(8) === 0) throw new Error("planned");
    await (random.below(2) === 0 ? finish(op.put(`released/${id}`, "")) : finishWith((tx) => tx.put(`released/${id}`, "")));
  }

  async keepChanging(): Promise<void> {
    const run = this.#run;
    let client = crashingClient(run, this.crashes);
    await untilOver(run, async () => {
      if (client.closed) client = crashingClient(run, this.crashes);
      await this.#change(client, `b${run.random.below(BOOKINGS)}`, run.random.below(5));
    });
  }

  /** Takes a running job from its worker, as a long pause does, and moves it while it still runs. */
  async keepEvicting(): Promise<void> {
    const run = this.#run;
    const client = run.client("evictor");
    const queue = new WorkQueue(client, "q");
    await untilOver(run, async () => {
      await run.sleep(run.random.below(1000));
      const [claim] = (await client.range(`${QUEUE}active`, { prefix: true })).kvs;
      const segments = claim?.key.slice(QUEUE.length).split("/");
      if (segments === undefined) return;
      try {
        await queue.pause();
        await client.leases.revoke(BigInt.asIntN(64, BigInt(`0x${segments[1]}`)));
        await this.#change(client, segments.at(-1) as string, 1);
      } finally {
        await queue.resume();
      }
    });
  }

  /** @param action 0 cancels, 1 reschedules, 2 sets the value, and any other replaces the job */
  async #change(client: EtcdClient, id: string, action: number): Promise<void> {
    const run = this.#run;
    const queue = new WorkQueue(client, "q");
    const kind = [{}, { key: id }, { key: id, ordered: true }][Number(id.slice(1)) % 3];
    const changing = stm(client, async (tx) => {
      const [key, jobs] = [`bookings/${id}`, queue.in(tx)];
      const old: Booking | undefined = JSON.parse((await tx.get(key)) ?? "null") ?? undefined;
      // The claim of an ordered job has the time of its place, and not its due time.
      const book = (booking: Booking): void => tx.put(key, JSON.stringify(kind?.ordered ? { ...booking, dueAt: 0 } : booking));
      const [value, dueAt] = [`v${this.#values++}`, Math.ceil(run.clock.wallMs()) + run.random.below(DELAY_MAX_MS)];
      if (action === 0) {
        await jobs.cancel(id);
        tx.delete(key);
      } else if (action === 1 && old !== undefined && (await jobs.reschedule(id, { runAt: new Date(dueAt) }))) book({ ...old, dueAt });
      else if (action === 2 && old !== undefined && (await jobs.setValue(id, value))) book({ ...old, value });
      else {
        await jobs.replace(value, { id, ...kind, runAt: kind?.ordered ? undefined : new Date(dueAt) });
        book({ value, dueAt });
      }
      // Workers get time to claim the job before the commit.
      await run.sleep(run.random.below(100));
    });
    await changing.catch((error: unknown) => (error instanceof JobRunningError ? undefined : Promise.reject(error)));
  }
}

/** Returns the points at which processes have crashed. */
async function changedJobs(run: FaultRun): Promise<ReadonlySet<string>> {
  const service = new Service(run);
  const workers = Array.from({ length: WORKERS }, () => service.keepWorking());
  await Promise.all([...workers, service.keepChanging(), service.keepChanging(), service.keepEvicting()]);
  const client = run.client("auditor");
  const queue = new WorkQueue(client, "q");
  const idle = settle(run, "no job or call of onGiveUp is stuck", async () => {
    await queue.resume();
    const { waiting, delayed, active } = await queue.counts();
    return waiting + delayed + active + (await client.count(`${QUEUE}given-up/`, { prefix: true })) === 0;
  });
  // The history explains why a queue is stuck, so its finding comes first.
  await idle.finally(() => checkChanges(client, service.sightings));
  check(service.problems.length === 0, service.problems.join("\n"));
  return service.crashes;
}

/**
 * A mutant's bundle needs its own copy of the simulator too.
 * @param cluster "sound" is one member without faults, where only the program's processes crash
 */
export async function runChangedJobs(seeds: number, cluster: "faulty" | "sound"): Promise<Set<string>> {
  const crashes = new Set<string>();
  const options = cluster === "sound" ? { members: 1, faults: [] } : {};
  for (let seed = 1; seed <= seeds; seed += 1)
    for (const point of (await faultRun({ seed, durationMs: 12_000, ...options, body: changedJobs })).value) crashes.add(point);
  return crashes;
}

/** Services whose jobs block, crash or fill the quota, or whose cron expression changes. */
import { QueueFullError, schedule, type Worker, WorkQueue } from "../../../../src/client/concurrency/index.ts";
import type { EtcdClient } from "../../../../src/client/index.ts";
import type { JoinConfig } from "../../../../src/embed/start.ts";
import type { Pod } from "../pod.ts";
import type { Service } from "../service.ts";
import type { Container } from "../system/container.ts";
import { rollingUpdate, scaleTo, stopAll } from "./graceful.ts";
import { secondService } from "./identity.ts";

const QUEUES = ["a", "b"];
const POISON = "poison";
const OPTIONS = { redeliveries: 3, onError: () => undefined };

type Work = (id: string, container: Container) => unknown;

/** A service with two queues. */
class Queues {
  readonly service: Service;
  readonly #starts = new Map<string, number>();
  readonly #done = new Set<string>();
  readonly #added: string[] = [];

  constructor(main: Service, options: JoinConfig = {}) {
    this.service = secondService(main, { options });
    this.service.program = () => [];
  }

  /** For the containers that start from now on. */
  work(work: Work): this {
    const workerOf = (client: EtcdClient, container: Container, name: string): Worker =>
      new WorkQueue(client, name, OPTIONS).work(
        async ({ id }) => {
          this.#starts.set(id, (this.#starts.get(id) ?? 0) + 1);
          await work(id, container);
          this.#done.add(id);
        },
        { concurrency: 8 },
      );
    this.service.program = (client, container) => QUEUES.map((name) => workerOf(client, container, name));
    return this;
  }

  async launch(replicas = 3): Promise<this> {
    await this.service.launch(this.service.createMany(3));
    await this.service.untilFaultTolerant();
    await scaleTo(this.service, replicas);
    return this;
  }

  async call<T>(request: (client: EtcdClient) => Promise<T>): Promise<T> {
    const { world, pods } = this.service;
    await this.service.untilReady();
    const { container, replica } = world.dice.pick(pods);
    const results: T[] = [];
    container?.spawn(async () => replica && results.push(await request(replica.client)));
    await world.until(
      () => results.length > 0,
      () => "a request has not finished",
    );
    return results[0] as T;
  }

  /** The jobs become due together, after all are added. False if the queue is full. */
  add(count: number, value = "", first?: string): Promise<boolean> {
    const { dice } = this.service.world;
    return this.call(async (client) => {
      const queues = QUEUES.map((name) => new WorkQueue(client, name));
      const ids = Array.from({ length: count }, (_, at) => (at === 0 ? first : undefined));
      const results = await Promise.allSettled(ids.map((id) => dice.pick(queues).add(value, { id, delayMs: 2000 })));
      for (const result of results) {
        if (result.status === "fulfilled") this.#added.push(result.value);
        else if (!(result.reason instanceof QueueFullError)) throw result.reason;
      }
      return results.every(({ status }) => status === "fulfilled");
    });
  }

  /** Waits until the queues are empty, checks how often the healthy jobs ran, and ends the service. */
  async verify(startsMax: number): Promise<void> {
    const { world } = this.service;
    const healthy = this.#added.filter((id) => id !== POISON);
    const keys = (folder: string): Promise<string[]> =>
      this.call(async (client) => {
        const listed = await client.keys("holdfast/", { prefix: true, timeoutMs: 60_000 });
        return listed.keys.map(({ key }) => key).filter((key) => key.includes(folder) && !key.endsWith(POISON));
      });
    await world.until(
      () => healthy.every((id) => this.#done.has(id)),
      () => `the jobs ${healthy.filter((id) => !this.#done.has(id))} have not finished`,
    );
    // A job that was not acknowledged returns within the TTL.
    await world.sleep(15_000);
    const [left, repeated] = [await keys("/jobs/"), healthy.filter((id) => (this.#starts.get(id) ?? 0) > startsMax)];
    if (left.length > 0) world.violate("D14", `healthy jobs remain: ${left}; dead letters: ${await keys("/dead/")}`);
    if (repeated.length > 0) world.violate("D13", `the jobs ${repeated} started more than ${startsMax} times`);
    this.service.delete();
  }
}

/** Each handler blocks its replica, and so its member, for longer than an election timeout. */
export async function blockingJobs(main: Service): Promise<void> {
  const { dice } = main.world;
  // Leases expire only while a quorum runs, so mostly the other replicas do not block.
  const slow = dice.pick([0, 1, 2, "all"] as const);
  const queues = new Queues(main).work((_, container) =>
    slow === "all" || slow === (container.host as Pod).ordinal ? container.block(dice.between(1000, 2000)) : container.sleep(3000),
  );
  await queues.launch(slow === "all" ? dice.between(1, 3) : 3);
  await queues.add(slow === "all" ? 24 : 48);
  await queues.verify(1);
}

export async function poisonJob(main: Service): Promise<void> {
  const { world } = main;
  let crashes = 0;
  const crash = async (pod: Pod): Promise<void> => {
    await world.sleep(world.dice.below(300));
    pod.kill("kill");
    await world.sleep(500);
    pod.start();
    crashes += 1;
  };
  const queues = new Queues(main).work((id, container) => {
    if (id === POISON) void crash(container.host as Pod);
    // A job that outlasts its probation of a second may be interrupted a third time.
    return container.sleep(800);
  });
  await queues.launch(world.dice.pick([1, 3]));
  await queues.add(12, "", POISON);
  await world.until(
    () => crashes > OPTIONS.redeliveries,
    () => `the poison job has run only ${crashes} times`,
  );
  await queues.verify(3);
}

/** Producers fill the store while no replica has workers. A deploy then adds the workers. */
export async function fullQuota(main: Service): Promise<void> {
  const { dice } = main.world;
  const queues = await new Queues(main, { quotaBackendBytes: 400_000 }).launch();
  const value = "x".repeat(dice.pick([500, 5000]));
  while (await queues.add(dice.between(1, 30), value));
  await queues.call((client) => client.put("other writes still work", value));
  await rollingUpdate(queues.work((_, container) => container.sleep(20)).service);
  await queues.verify(1);
}

/** Replicas stop while some have long jobs and the others are idle. */
export async function drainingJobs(main: Service): Promise<void> {
  const { world } = main;
  const queues = await new Queues(main).work((_, container) => container.sleep(world.dice.between(2000, 9000))).launch();
  await queues.add(world.dice.between(1, 3));
  await world.sleep(2500);
  await world.dice.pick([stopAll, stopAll, rollingUpdate])(queues.service);
  await queues.verify(1);
}

/** Deploys, withdrawn canaries and restarts of old replicas change the second of a schedule. */
export async function changingCron(main: Service): Promise<void> {
  const { world } = main;
  const { dice } = world;
  const service = secondService(main);
  const runs: number[] = [];
  const setSecond = (second: number): void => {
    service.program = (client) => [schedule(client, "s", `${second}/5 * * * * *`, (run) => runs.push(run.scheduledAt.getTime()), OPTIONS)];
  };
  let second = 0;
  setSecond(second);
  await service.launch(service.createMany(3));
  for (let left = dice.between(1, 3); left > 0; left--) {
    const next = dice.below(5);
    setSecond(next);
    await scaleTo(service, 4);
    setSecond(second);
    if (dice.percent(50)) await rollingUpdate(service, service.pods.slice(0, 1));
    if (dice.percent(50)) {
      second = next;
      setSecond(second);
      await rollingUpdate(service, service.pods.slice(0, 3));
    }
    await scaleTo(service, 3);
    await world.sleep(1000);
    const before = runs.length;
    await world.sleep(11_000);
    const seconds = runs.slice(before).map((ms) => (ms / 1000) % 5);
    if (seconds.length < 2 || seconds.some((one) => one !== second))
      world.violate("D15", `all replicas have second ${second}, but the runs were at [${seconds}]`);
  }
  if (new Set(runs).size < runs.length) world.violate("D13", `a run started twice: ${runs}`);
  service.delete();
}

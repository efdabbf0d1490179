/** The program in each replica. It uses keys, a lock, leases, TTLs, a work queue and a schedule. */
import { pauseUnlessAborted } from "../../../src/base/async/waiting.ts";
import { EtcdError } from "../../../src/base/errors.ts";
import { openSession, type Schedule, schedule, type Worker, WorkQueue } from "../../../src/client/concurrency/index.ts";
import { compare, type EtcdClient, op } from "../../../src/client/index.ts";
import type { Replica } from "../../../src/embed/start.ts";
import { Dice } from "../sim/dice.ts";
import { RESULTS, runKey, SCHEDULE_SECONDS } from "./checks/jobs.ts";
import type { Service } from "./service.ts";
import type { Container } from "./system/container.ts";

const REQUESTS = { put: 30, read: 30, lock: 6, job: 4, lease: 3, keepAlive: 4, ttl: 3, cleanUp: 4 } as const;
const KEYS = 4;
const TTL_SECONDS = [3, 10, 40];
const LOCK_TTL_SECONDS = 10;
const LOCK_WAIT_MS = 1000;
/** A fault can cost a worker its lease so much later. */
const WORKER_TTL_MS = 10_000;
const KEPT_REVISIONS = 30;

type Request = keyof typeof REQUESTS;

export class Application {
  readonly #service: Service;
  readonly #container: Container;
  readonly #client: EtcdClient;
  readonly #dice: Dice;
  readonly #queue: WorkQueue;
  readonly #worker: Worker;
  readonly #schedule: Schedule;
  readonly #closing = new AbortController();
  readonly #pending: Request[] = [];
  /** When the latest successful read was sent. */
  #readMs = -1;

  constructor(service: Service, container: Container, { client, clusterId }: Replica) {
    this.#service = service;
    this.#container = container;
    this.#client = client;
    this.#dice = new Dice(container.random);
    service.history.onReady(container.host.name, clusterId);
    // The recipes retry by themselves, and the checks require their results.
    const onError = (error: unknown): void => service.world.trace(container.host.name, `== a recipe reports ${error}`);
    this.#queue = new WorkQueue(client, "jobs", { onError });
    this.#worker = this.#queue.work(async (job) => {
      this.#onHandler(job.value);
      await container.sleep(this.#dice.below(200));
      await job.finish(op.put(job.value, this.#newValue()));
    });
    this.#schedule = schedule(
      client,
      "report",
      `*/${SCHEDULE_SECONDS} * * * * *`,
      async (run) => {
        this.#onHandler(runKey(run.scheduledAt.getTime()));
        service.jobs.onRun(run.scheduledAt.getTime());
        await run.finish(op.put(runKey(run.scheduledAt.getTime()), this.#newValue()));
      },
      { missed: "all", onError },
    );
    this.takeRequest(this.#dice.pick(["put", "read"]));
  }

  takeRequest(request: Request = this.#dice.weighted(REQUESTS)): void {
    const { world } = this.#service;
    const startedMs = world.now;
    this.#pending.push(request);
    this.#container.spawn(async () => {
      try {
        await this.#handlers[request]();
        world.count(`requests: ${request}`);
        const ms = Math.round(world.now - startedMs);
        const isPause = (request === "put" || request === "read") && this.#service.wasGracefulSince(startedMs);
        if (isPause && ms > world.longestPause.ms) world.longestPause = { ms, deploy: world.deploy.number };
      } catch (error) {
        if (!EtcdError.is(error)) throw error;
        const after = `after ${Math.round(world.now - startedMs)} ms`;
        this.#service.onFailure(startedMs, `a ${request} request to ${this.#container.host.name} failed ${after}: ${error.message}`);
      }
      this.#pending.splice(this.#pending.indexOf(request), 1);
    });
  }

  /** If it has not, it starts a read. */
  hasReadSince(sinceMs: number): boolean {
    if (this.#readMs < sinceMs && !this.#pending.includes("read")) this.takeRequest("read");
    return this.#readMs >= sinceMs;
  }

  /** Finishes the requests and jobs that have begun. */
  async close(): Promise<void> {
    this.#closing.abort();
    while (this.#pending.length > 0) await this.#container.sleep(10);
    await Promise.all([this.#worker.close(), this.#schedule.close()]);
  }

  readonly #handlers: Record<Request, () => Promise<unknown>> = {
    put: () => this.#put(),
    read: () => this.#read(),
    lock: () => this.#lock(),
    job: () => this.#addJob(),
    lease: () => this.#putExpiring("lease"),
    ttl: () => this.#putExpiring("ttl"),
    keepAlive: () => this.#keepAlive(),
    cleanUp: () => this.#cleanUp(),
  };

  #onHandler(key: string): void {
    const service = this.#service;
    const earlierMs = service.jobs.onStart(key);
    if (earlierMs !== undefined && service.wasGracefulSince(earlierMs - WORKER_TTL_MS))
      service.world.violate("D13", `all operations were graceful, but the handler of ${key} ran twice`);
  }

  #newValue(): string {
    return `${this.#service.name}:${this.#container.random.bits64().toString(36)}`;
  }

  async #put(): Promise<void> {
    const [key, value] = [`app/keys/${this.#dice.below(KEYS)}`, this.#newValue()];
    const check = this.#service.history.beginPut(key, value);
    check((await this.#client.put(key, value)).revision);
  }

  async #read(): Promise<{ revision: number; results: readonly string[] }> {
    const { world, history, leases, jobs } = this.#service;
    const [sentMs, checkKeys, checkLeases] = [world.now, history.beginRead(), leases.beginRead()];
    const { revision, kvs } = await this.#client.range("app/", { prefix: true });
    const results = kvs.filter(({ key }) => key.startsWith(RESULTS));
    checkKeys(revision, kvs);
    checkLeases(kvs);
    jobs.onRead(results, this.#container.clock.wallMs());
    this.#readMs = Math.max(this.#readMs, sentMs);
    return { revision, results: results.map(({ key }) => key) };
  }

  async #lock(): Promise<void> {
    const container = this.#container;
    const session = await openSession(this.#client, { ttlSeconds: LOCK_TTL_SECONDS });
    try {
      const held = await session
        .mutex("lock")
        .lock({ timeoutMs: LOCK_WAIT_MS })
        .catch((error: unknown) => {
          // Another replica holds the lock, or has died with it.
          if (!EtcdError.is(error) || error.reason !== "deadline-exceeded") throw error;
        });
      if (held === undefined) return;
      const onRelease = this.#service.history.onLocked({ container, token: held.token, signal: held.signal });
      this.#service.world.count("locks held");
      // A few holders outlast their TTL, so they depend on keep-alives.
      const holdMs = this.#dice.below(this.#dice.percent(15) ? 2000 * LOCK_TTL_SECONDS : 1000);
      await pauseUnlessAborted(container.clock, holdMs, this.#closing.signal);
      onRelease();
      held.signal.throwIfAborted();
      await held.unlock();
    } finally {
      await session.close();
    }
  }

  async #addJob(): Promise<void> {
    const key = `${RESULTS}job-${this.#newValue()}`;
    await this.#queue.add(key);
    this.#service.jobs.expect(key);
  }

  async #putExpiring(kind: "lease" | "ttl"): Promise<void> {
    const { world, leases } = this.#service;
    const [value, ttlSeconds, sentMs] = [this.#newValue(), this.#dice.pick(TTL_SECONDS), world.now];
    const key = `app/${kind}/${value}`;
    const lease = kind === "lease" ? (await this.#client.leases.grant({ ttlSeconds })).id : undefined;
    await this.#client.put(key, value, lease === undefined ? { ttlSeconds } : { lease });
    leases.onAcknowledged({ key, ttlMs: ttlSeconds * 1000, lease }, sentMs);
  }

  async #keepAlive(): Promise<void> {
    const { world, leases } = this.#service;
    const [key] = this.#dice.shuffled(leases.aliveFor(2000));
    const lease = key && (key.lease ?? (await this.#client.get(key.key))?.lease);
    if (key === undefined || lease === undefined) return;
    const sentMs = world.now;
    leases.onPossiblyRenewed(key);
    const ttlSeconds = await this.#client.leases.keepAliveOnce(lease).finally(() => leases.onPossiblyRenewed(key));
    if (ttlSeconds > 0) leases.onAcknowledged(key, sentMs);
  }

  /** Keeps the store small, because each new replica copies it. */
  async #cleanUp(): Promise<void> {
    const { revision, results } = await this.#read();
    const keys = results.slice(0, 100);
    await this.#client
      .txn()
      .if(...keys.map((key) => compare.modRevision(key, "<", revision + 1)))
      .do(...keys.map((key) => op.delete(key)))
      .commit();
    if (revision <= KEPT_REVISIONS) return;
    await this.#client.compact(revision - KEPT_REVISIONS).catch((error: unknown) => {
      if (!EtcdError.is(error) || error.reason !== "compacted") throw error;
    });
  }
}

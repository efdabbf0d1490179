/** The calls to time. Each leaves the store about as large as it was. */
import type { JobOptions, RateLimiter, Session, WorkQueue } from "../../../src/client/concurrency/index.ts";
import type { EtcdClient } from "../../../src/client/index.ts";
import { DAY_MS, LIMITS, type Library, numbered, VALUE } from "./store.ts";

export interface Context {
  readonly library: Library;
  /** It is closed after the last step, together with its watches and workers. */
  readonly client: EtcdClient;
  /** One of the store's `data/` keys, and another one each time. */
  anyKey(): string;
  /** Times this part of a step instead of the whole step. */
  time<T>(call: () => T | Promise<T>): Promise<T>;
}

export type Step = () => unknown;
/** Prepares a call, and returns a step that makes it once. */
export type Call = (context: Context) => Step | Promise<Step>;

const FEW = 10;

async function drain(items: AsyncIterable<unknown>): Promise<void> {
  for await (const _ of items);
}

const few = (from = 100) => [numbered("data/", from), { end: numbered("data/", from + FEW) }] as const;

/** A call that needs no preparation. */
const plain =
  (step: (client: EtcdClient, context: Context) => unknown): Call =>
  (context) =>
  () =>
    step(context.client, context);

const CLIENT: Record<string, Call> = {
  get: plain((client, { anyKey }) => client.get(anyKey())),
  getMany: plain((client, { anyKey }) => client.getMany(Array.from({ length: FEW }, anyKey))),
  range: plain((client) => client.range(...few())),
  "range, limited": plain((client) => client.range("data/", { prefix: true, limit: FEW })),
  "range, descending": plain((client) => client.range("data/", { prefix: true, limit: FEW, sort: { by: "key", order: "descending" } })),
  keys: plain((client) => client.keys(...few())),
  count: plain((client) => client.count("data/", { prefix: true })),
  pages: plain((client) => client.pages("data/", { prefix: true, pageSize: FEW }).next()),
  entries: plain((client) => drain(client.entries(...few()))),
  page: plain((client) => client.page("data/", { prefix: true, limit: FEW })),
  put: plain((client, { anyKey }) => client.put(anyKey(), VALUE)),
  "put with a TTL": plain((client) => client.put("session", VALUE, { ttlSeconds: 600 })),
  touch: plain((client, { anyKey }) => client.touch(anyKey())),
  "touch with a TTL": async ({ client }) => {
    await client.put("session", VALUE);
    return () => client.touch("session", { ttlSeconds: 600 });
  },
  delete: plain((client, { time }) => client.put("data/0+", VALUE).then(() => time(() => client.delete("data/0+")))),
  txn: plain((client, { library: { compare, op }, anyKey }) =>
    client.txn().if(compare.exists(anyKey())).do(op.put(anyKey(), VALUE)).commit(),
  ),
  revision: plain((client) => client.revision()),
  history: plain((client) => client.history(numbered("priorities/00001/", 4000))),
  deleted: plain((client) => client.deleted("nothing/")),
  "watch, start": plain(async (client) => {
    await using watch = client.watch("data/", { prefix: true });
    await watch.ready;
  }),
  "watch, event": async ({ client, anyKey }) => {
    const watch = client.watch("data/", { prefix: true });
    await watch.ready;
    return () => Promise.all([watch.next(), client.put(anyKey(), VALUE)]);
  },
  "view, start": plain(async (client) => {
    await using view = client.view(...few());
    await view.ready;
  }),
  "view.atLeast": async ({ client }) => {
    const view = client.view("data/");
    await view.ready;
    return async () => view.atLeast((await client.put("outside", VALUE)).revision);
  },
  "view.list after a put (copies all keys)": async ({ client, anyKey, time }) => {
    const view = client.view("data/");
    await view.ready;
    return async () => {
      await view.atLeast((await client.put(anyKey(), VALUE)).revision);
      await time(() => view.list());
    };
  },
  "lease, close": plain(async (client) => (await client.lease({ ttlSeconds: 60 })).close()),
  "lease.renew": async ({ client }) => {
    const lease = await client.lease({ ttlSeconds: 60 });
    return () => lease.renew();
  },
  "leases.timeToLive": async ({ client }) => {
    const lease = await client.lease({ ttlSeconds: 60 });
    return () => client.leases.timeToLive(lease, { keys: true });
  },
  "cluster.members": plain((client) => client.cluster.members()),
  "maintenance.status": plain((client) => client.maintenance.status()),
  "maintenance.alarms": plain((client) => client.maintenance.alarms()),
  "auth.status": plain((client) => client.auth.status()),
};

const inSession =
  (step: (session: Session, context: Context) => unknown): Call =>
  async (context) => {
    const session = await context.library.openSession(context.client);
    return () => step(session, context);
  };

const onLimiter =
  (step: (limiter: RateLimiter) => unknown): Call =>
  ({ library, client }) => {
    const limiter = new library.RateLimiter(client, "api", LIMITS);
    return () => step(limiter);
  };

const RECIPES: Record<string, Call> = {
  "openSession, close": plain(async (client, { library }) => (await library.openSession(client)).close()),
  "Mutex.lock, unlock": inSession(async (session) => (await session.mutex("lock").lock()).unlock()),
  "RwMutex.readLock, unlock": inSession(async (session) => (await session.rwMutex("rw").readLock()).unlock()),
  "RwMutex.writeLock, unlock": inSession(async (session) => (await session.rwMutex("rw").writeLock()).unlock()),
  withLock: plain((client, { library }) => library.withLock(client, "lock", () => undefined)),
  "Election.campaign, resign": inSession(async (session) => (await session.election("election").campaign("me")).resign()),
  leaderOf: plain((client, { library }) => library.leaderOf(client, "election")),
  runWhileLeader: plain((client, { library }) => library.runWhileLeader(client, "election", () => undefined)),
  "Barrier.hold, release, wait": plain(async (client, { library }) => {
    const barrier = new library.Barrier(client, "barrier");
    await barrier.hold();
    await Promise.all([barrier.wait(), barrier.release()]);
  }),
  "DoubleBarrier.enter, leave": inSession(async (session) => {
    const barrier = session.doubleBarrier("double", 1);
    await barrier.enter();
    await barrier.leave();
  }),
  "Counter.add": plain((client, { library }) => new library.Counter(client, "counter").add(1)),
  "Sequence.next": ({ library, client }) => {
    const sequence = new library.Sequence(client, "sequence");
    return () => sequence.next();
  },
  stm: plain((client, { library, anyKey }) => library.stm(client, async (tx) => tx.put(anyKey(), (await tx.get(anyKey())) ?? ""))),
  "Queue.enqueue": plain(async (client, { library, time }) =>
    client.delete(await time(() => new library.Queue(client, "queue").enqueue(VALUE))),
  ),
  "Queue.dequeue": ({ library, client, time }) => {
    const queue = new library.Queue(client, "queue");
    return () => queue.enqueue(VALUE).then(() => time(() => queue.dequeue()));
  },
  "Queue.size": plain((client, { library }) => new library.Queue(client, "queue").size()),
  "PriorityQueue.enqueue": plain(async (client, { library, time }) =>
    client.delete(await time(() => new library.PriorityQueue(client, "priorities").enqueue(VALUE, 1))),
  ),
  "PriorityQueue.dequeue": ({ library, client, time }) => {
    const queue = new library.PriorityQueue(client, "priorities");
    return () => queue.enqueue(VALUE, 0).then(() => time(() => queue.dequeue()));
  },
  "RateLimiter.consume": onLimiter((limiter) => limiter.consume("user 7")),
  "RateLimiter.peek": onLimiter((limiter) => limiter.peek("user 7")),
  "RateLimiter.consume, reset": onLimiter((limiter) => limiter.consume("user 8").then(() => limiter.reset("user 8"))),
  "ServiceRegistry.register, discover": plain(async (client, { library }) => {
    const registry = new library.ServiceRegistry(client);
    await using _registration = registry.register("service", { address: "10.0.0.1:80" });
    await using providers = registry.discover("service");
    await providers.waitForOne();
  }),
  "schedule, status, close": plain(async (client, { library }) => {
    await using schedule = library.schedule(client, "yearly", "0 0 1 1 *", () => undefined);
    await schedule.ready;
    await schedule.status();
  }),
};

/** Times a call beside a delayed job with the ID and the key "own". */
const onJob =
  (call: (queue: WorkQueue, context: Context) => unknown): Call =>
  (context) => {
    const queue = new context.library.WorkQueue(context.client, "jobs");
    return async () => {
      await queue.add(VALUE, { id: "own", key: "own", delayMs: DAY_MS });
      await context.time(() => call(queue, context));
      await queue.cancel("own");
    };
  };

const runJob =
  (options: JobOptions): Call =>
  async ({ library, client }) => {
    const queue = new library.WorkQueue(client, "jobs");
    let onDone: (result: unknown) => void = () => undefined;
    await queue.work(({ finish }) => finish().then(onDone)).ready;
    return () => Promise.all([new Promise((resolve) => (onDone = resolve)), queue.add(VALUE, options)]);
  };

const JOBS: Record<string, Call> = {
  "WorkQueue.add": ({ library, client, time }) => {
    const queue = new library.WorkQueue(client, "jobs");
    return async () => queue.cancel(await time(() => queue.add(VALUE, { delayMs: DAY_MS })));
  },
  "WorkQueue.add, run": runJob({}),
  "WorkQueue.add, run with a key": runJob({ key: "own" }),
  "WorkQueue.add, run ordered": runJob({ key: "own", ordered: true }),
  "WorkQueue.work, close": plain(async (client, { library }) => {
    await using worker = new library.WorkQueue(client, "jobs").work(() => undefined);
    await worker.ready;
  }),
  "WorkQueue.get": onJob((queue) => queue.get("own")),
  "WorkQueue.cancel": onJob((queue) => queue.cancel("own")),
  "WorkQueue.reschedule": onJob((queue) => queue.reschedule("own", { delayMs: 2 * DAY_MS })),
  "WorkQueue.abort": onJob((queue) => queue.abort("own")),
  "WorkQueue.retry": onJob((queue) => queue.retry("own")),
  "WorkQueue.counts": onJob((queue) => queue.counts()),
  "WorkQueue.deadLetters": onJob((queue) => queue.deadLetters()),
  "WorkQueue.pause, resume": onJob((queue) => queue.pause().then(() => queue.resume())),
  "WorkQueue.list by state": onJob((queue) => drain(queue.list({ state: "waiting" }))),
  "WorkQueue.list by key": onJob((queue) => drain(queue.list({ key: "own" }))),
  "WorkQueue.cancelKey": onJob((queue) => queue.cancelKey("own")),
  "WorkQueue.cancelKey, first call (scans)": onJob((_, { library, client }) => new library.WorkQueue(client, "jobs").cancelKey("own")),
};

/** They need progress requests. */
export const NOT_OVER_HTTP: ReadonlySet<string> = new Set(["history", "deleted"]);

export const CALLS: Readonly<Record<string, Call>> = { ...CLIENT, ...RECIPES, ...JOBS };

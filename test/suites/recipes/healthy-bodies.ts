/**
 * Programs that check progress and fairness. They run without faults, so no error is an excuse and
 * every wait has a short limit.
 */
import {
  Barrier,
  Counter,
  observeLeader,
  openSession,
  PriorityQueue,
  Queue,
  RateLimiter,
  Sequence,
  ServiceRegistry,
  WorkQueue,
} from "../../../src/client/concurrency/index.ts";
import { type EtcdClient, EtcdError } from "../../../src/client/index.ts";
import { check, MEMBERS, type RecipeRun } from "./checks.ts";
import { runRecipe } from "./recipe-run.ts";
import type { TransportName } from "./transports.ts";

const REACTION_MS_MAX = 500;
const ITEMS = 15;
/** A client keeps a contended key for up to about a hundred writes, so a share needs several of those. */
const DRAWS = 900;

/** Everything that waits is still there after the idle period, and reacts immediately. */
async function quietWaits(run: RecipeRun): Promise<number> {
  const [client, other] = [run.client("waiter"), run.client("other")];
  const [session, holder] = [await openSession(client), await openSession(other)];
  const held = await holder.mutex("lock").lock();
  await new Barrier(other, "barrier").hold();
  const [view, providers, watch] = [client.view("quiet/"), new ServiceRegistry(client).discover("api"), client.watch("quiet/key")];
  await Promise.all([view.ready, providers.ready, watch.ready]);
  let reloads = 0;
  view.onChange(({ resynchronized }) => (reloads += Number(resynchronized)));
  const waits: Record<string, Promise<unknown>> = {
    watch: watch.next(),
    view: view.untilTrue(() => view.has("quiet/key")),
    registry: new Promise((resolve) => providers.onChange(resolve)),
    lock: session.mutex("lock").lock({ timeoutMs: 600_000 }),
    barrier: new Barrier(client, "barrier").wait(),
    observer: observeLeader(client, "election")[Symbol.asyncIterator]().next(),
    consumer: new Queue(client, "queue").dequeue(),
    worker: new Promise((resolve, onError) => new WorkQueue(client, "jobs", { onError }).work(resolve)),
  };
  const outcomes = new Map<string, string>();
  for (const [name, wait] of Object.entries(waits))
    wait.then(
      () => outcomes.set(name, "reacted"),
      (error: unknown) => outcomes.set(name, `failed: ${error}`),
    );
  await new Promise((resolve) => run.signal.addEventListener("abort", resolve));
  for (const [name, outcome] of outcomes) check(false, `while nothing happened, the ${name} ${outcome}`);
  const past = await other.get("quiet/key", { revision: (await other.revision()) - 20 }).catch((error: unknown) => error);
  check(EtcdError.is(past) && past.reason === "compacted", "the members have not compacted their history");
  new ServiceRegistry(other).register("api", { address: "10.0.0.1:80" });
  await Promise.all([
    other.put("quiet/key", ""),
    held.unlock(),
    new Barrier(other, "barrier").release(),
    holder.election("election").campaign("other"),
    new Queue(other, "queue").enqueue(""),
    new WorkQueue(other, "jobs").add(""),
  ]);
  await run.sleep(REACTION_MS_MAX);
  for (const name of Object.keys(waits))
    check(outcomes.get(name) === "reacted", `after a quiet period, the ${name} ${outcomes.get(name) ?? "did not react"}`);
  check(reloads === 0, `a quiet view was read again ${reloads} times`);
  return outcomes.size;
}

/** Consumers without a session lose no item, although their timeouts come at every step of a call. */
async function pollingConsumers(run: RecipeRun): Promise<number> {
  const client = run.client("producer");
  const kinds = [
    { name: "Queue", add: (item: string) => new Queue(client, "q").enqueue(item), of: (own: EtcdClient) => new Queue(own, "q") },
    {
      name: "PriorityQueue",
      add: (item: string) => new PriorityQueue(client, "q").enqueue(item, 1),
      of: (own: EtcdClient) => new PriorityQueue(own, "q"),
    },
  ];
  for (const { name, add, of } of kinds) {
    for (let item = 0; item < ITEMS; item += 1) await add(String(item));
    const taken: string[] = [];
    const poll = async (own: EtcdClient): Promise<void> => {
      while ((await own.count("q/", { prefix: true })) > 0) {
        const ms = 1 + run.random.below(10);
        try {
          taken.push((await of(own).dequeue(run.random.below(2) === 0 ? { timeoutMs: ms } : { signal: AbortSignal.timeout(ms) })).value);
        } catch (error) {
          if (!EtcdError.is(error) || (error.reason !== "deadline-exceeded" && error.reason !== "canceled")) throw error;
        }
      }
    };
    await Promise.all([poll(run.client()), poll(run.client())]);
    check(taken.length === ITEMS && new Set(taken).size === ITEMS, `the consumers of a ${name} got ${taken.length} of ${ITEMS} items`);
  }
  return kinds.length * ITEMS;
}

type Draw = () => Promise<unknown>;

const CONTENDED: Readonly<Record<string, (client: EtcdClient) => Draw>> = {
  Counter: (client) => () => new Counter(client, "counter").add(1),
  Sequence: (client) => {
    const sequence = new Sequence(client, "sequence");
    return () => sequence.next();
  },
  RateLimiter: (client) => {
    const limiter = new RateLimiter(client, "api", { limit: 1_000_000, windowMs: 600_000, timeoutMs: 60_000 });
    return () => limiter.consume("key");
  },
};

/** An equally loaded client on each member gets half of an equal share. Returns the least share. */
async function fairShares(run: RecipeRun): Promise<number> {
  const clients = MEMBERS.map((member) => run.client(`replica on ${member}`));
  let least = DRAWS;
  for (const [name, recipe] of Object.entries(CONTENDED)) {
    let total = 0;
    const compete = async (draw: Draw): Promise<number> => {
      let count = 0;
      for (; total < DRAWS; total += 1, count += 1) await draw();
      return count;
    };
    const shares = await Promise.all(clients.map(recipe).map(compete));
    least = Math.min(least, ...shares);
    check(least >= DRAWS / MEMBERS.length / 2, `the members' shares of a ${name} are ${shares.join(", ")}`);
  }
  return least;
}

export const HEALTHY_BODIES: Readonly<Record<string, (run: RecipeRun) => Promise<number>>> = {
  "fair-shares": fairShares,
  "quiet-waits": quietWaits,
  "polling-consumers": pollingConsumers,
};

/** A mutant's bundle needs its own copy of the simulator too. */
export async function runHealthy(name: string, transport: TransportName): Promise<void> {
  await runRecipe({ seed: 1, transport, followers: false, busyMs: 0, faults: [] }, HEALTHY_BODIES[name] as typeof quietWaits);
}

/** A member whose keys, queues and limiters each hold a given number of entries that the timed calls do not concern. */
import type * as Recipes from "../../../src/client/concurrency/index.ts";
import type * as Client from "../../../src/client/index.ts";

/** The built package. */
export type Library = typeof Client & typeof Recipes;

export const DAY_MS = 86_400_000;
export const VALUE = "v".repeat(100);
export const LIMITS = { limit: 1e9, windowMs: DAY_MS } as const;
const PUTS_PER_TXN = 100;
const CONCURRENT_CALLS = 500;

export const numbered = (prefix: string, n: number): string => prefix + String(n).padStart(16, "0");

export async function fill(library: Library, client: Client.EtcdClient, keys: number): Promise<void> {
  const batches = async (size: number, write: (numbers: number[]) => Promise<unknown>): Promise<void> => {
    for (let from = 0; from < keys; from += size) await write(Array.from({ length: Math.min(size, keys - from) }, (_, n) => from + n));
  };
  for (const prefix of ["data/", "queue/", "priorities/00001/"])
    await batches(PUTS_PER_TXN, (numbers) =>
      client
        .txn()
        .do(...numbers.map((n) => library.op.put(numbered(prefix, n), VALUE)))
        .commit(),
    );
  const queue = new library.WorkQueue(client, "jobs");
  const limiter = new library.RateLimiter(client, "api", { ...LIMITS, timeoutMs: 60_000 });
  // Half of the jobs have a key.
  const add = (n: number) => queue.add(VALUE, { key: n % 2 === 0 ? `user ${n}` : undefined, delayMs: DAY_MS });
  await batches(CONCURRENT_CALLS, (numbers) => Promise.all(numbers.flatMap((n) => [add(n), limiter.consume(`user ${n}`)])));
}

/** A long FIFO queue is not sorted for each item. */
import { expect, it } from "vitest";
import { Queue } from "../../../src/client/concurrency/index.ts";
import { op } from "../../../src/client/index.ts";
import { startTestEtcd } from "../../../src/testing/index.ts";

const ITEMS = 3000;

it("consumers take the items by revision, whatever their keys, and examine few of them", { timeout: 60_000 }, async () => {
  await using etcd = await startTestEtcd();
  const client = etcd.client.namespace("tenant/");
  // The clock of every third transaction is behind. Items of one transaction are ordered by key.
  const keyOf = (n: number): string => `q/${10_000 + n - (Math.floor(n / 30) % 3 === 2 ? 200 : 0)}-${n}`;
  const items = Array.from({ length: ITEMS }, (_, n) => n);
  for (let from = 0; from < ITEMS; from += 30)
    await client
      .txn()
      .do(...items.slice(from, from + 30).map((n) => op.put(keyOf(n), String(n))))
      .commit();
  let examined = 0;
  const unary = client.caller.unary.bind(client.caller);
  client.caller.unary = async (...call) => {
    const response = await unary(...call);
    examined += (response as { count?: number }).count ?? 0;
    return response;
  };
  const queues = [new Queue(client, "q"), new Queue(client, "q")];
  const taken: number[] = [];
  for (let n = 0; n < ITEMS; n += 1) {
    // A new revision moves an item to the end.
    if (n === 10) await client.put(keyOf(20), "20");
    taken.push(Number((await queues[n % 2]?.tryDequeue())?.value));
  }
  expect(taken).toEqual([...items.filter((n) => n !== 20), 20]);
  expect(await queues[0]?.tryDequeue()).toBeUndefined();
  expect(examined / ITEMS).toBeLessThan(600);
});

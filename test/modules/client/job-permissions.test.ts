/** A user of a queue needs read and write permission on its prefix. */
import { expect, it } from "vitest";
import { WorkQueue } from "../../../src/client/concurrency/index.ts";
import { createClient, type EtcdClient } from "../../../src/client/index.ts";
import { startTestEtcd, type TestEtcd } from "../../../src/testing/index.ts";

const PREFIX = "holdfast/queues/q/";

async function clientWith({ client: { auth }, endpoints }: TestEtcd, folders: readonly string[]): Promise<EtcdClient> {
  for (const name of ["root", "worker"]) {
    await auth.addRole(name);
    await auth.addUser(name, "secret");
    await auth.grantRole(name, name);
  }
  for (const folder of folders) await auth.grantPermission("worker", { type: "READWRITE", key: PREFIX + folder, prefix: true });
  await auth.grantPermission("worker", { type: "READ", key: `${PREFIX}ready/`, end: `${PREFIX}workers0` });
  await auth.enable();
  return createClient({ endpoints, credentials: { username: "worker", password: "secret" } });
}

it("runs every kind of job with a role for the queue's prefix", async () => {
  await using etcd = await startTestEtcd({ listen: true, config: { bcryptCost: 4 } });
  await using client = await clientWith(etcd, [""]);
  const queue = new WorkQueue(client, "q");
  await Promise.all([queue.add("plain"), queue.add("keyed", { key: "k" }), queue.add("ordered", { key: "o", ordered: true })]);
  const values: string[] = [];
  await using _worker = queue.work(({ value }) => values.push(value));
  await expect.poll(() => values.toSorted(), { timeout: 10_000 }).toEqual(["keyed", "ordered", "plain"]);
});

it("rejects calls and reports the worker's error if a role covers only some folders", async () => {
  await using etcd = await startTestEtcd({ listen: true, config: { bcryptCost: 4 } });
  await using client = await clientWith(etcd, ["jobs/", "ready/", "active/", "dead/", "due/", "workers/", "added/", "failures"]);
  const errors: unknown[] = [];
  const queue = new WorkQueue(client, "q", { onError: (error) => errors.push(error) });
  await queue.add("a");
  const denied = { reason: "permission-denied" };
  for (const call of [() => queue.counts(), () => queue.deadLetters(), () => queue.list()[Symbol.asyncIterator]().next()])
    await expect(call()).rejects.toMatchObject(denied);
  await using _worker = queue.work(() => undefined);
  await expect.poll(() => errors[0], { timeout: 10_000 }).toMatchObject(denied);
  expect(await client.count(`${PREFIX}ready/`, { prefix: true })).toBe(1);
});

it("counts and runs jobs without a key if --max-txn-ops is 5", async () => {
  await using etcd = await startTestEtcd({ config: { maxTxnOps: 5 } });
  const queue = new WorkQueue(etcd.client, "q");
  await queue.add("a");
  expect(await queue.counts()).toEqual({ waiting: 1, delayed: 0, active: 0, dead: 0, workers: 0 });
  const values: string[] = [];
  await using _worker = queue.work(({ value }) => values.push(value));
  await expect.poll(() => values, { timeout: 10_000 }).toEqual(["a"]);
});

/** `addOp` in a transaction of another namespace than its queue's. */
import { expect, it } from "vitest";
import { openSession, stm, WorkQueue } from "../../../src/client/concurrency/index.ts";
import { createClient, InvalidUseError, json, op } from "../../../src/client/index.ts";
import { startTestEtcd } from "../../../src/testing/index.ts";
import { listed, quiet, simulated } from "./job-support.ts";

it.each([
  ["", "tenant/"],
  ["jobs/", ""],
  ["jobs/", "tenant/"],
])("adds the job to its queue in %j from the namespace %j", (own, other) =>
  simulated(async (run) => {
    const client = run.client();
    const queue = new WorkQueue(client.namespace(own), "q");
    const tenant = client.namespace(other).withValues(json<number>());
    await tenant.txn().do(op.put("order", 1), queue.addOp("txn")).commit();
    await tenant
      .txn()
      .do(op.txn({ do: [queue.addOp("nested", { key: "k", ordered: true })] }))
      .commit();
    await stm(tenant, (tx) => tx.do(queue.addOp("stm", { id: "a" })));
    const lock = await (await openSession(tenant)).mutex("m").lock();
    await lock.txn().do(queue.addOp("lock")).commit();
    const values: string[] = [];
    queue.work(({ value }) => values.push(value));
    await run.sleep(2000);
    expect([values.sort(), await tenant.get("order")]).toMatchObject([["lock", "nested", "stm", "txn"], { value: 1 }]);
    expect(await tenant.count("holdfast/queues/", { prefix: true })).toBe(0);
  }),
);

it("does not take a job with the same queue name and ID in another namespace for a successor", () =>
  simulated(async (run) => {
    const client = run.client();
    const first = new WorkQueue(client.namespace("a/"), "q", quiet);
    const second = new WorkQueue(client.namespace("b/"), "q");
    await first.add("first", { id: "x" });
    first.work((job) => job.finish(second.addOp("second", { id: job.id, delayMs: 60_000 })));
    await run.sleep(1000);
    expect([await listed(first), await listed(second)]).toMatchObject([[], [{ id: "x", value: "second" }]]);
    expect(await client.count("a/holdfast/queues/q/jobs/", { prefix: true })).toBe(0);
  }));

it("needs the same namespace on another connection", () =>
  simulated(async (run) => {
    const queue = new WorkQueue(run.client().namespace("a/b/"), "q");
    const other = run.client();
    await other.namespace("a/").namespace("b/").raw().txn().do(queue.addOp("")).commit();
    await expect(other.txn().do(op.put("order", ""), queue.addOp("")).commit()).rejects.toThrow(InvalidUseError);
    expect([(await listed(queue)).length, await other.get("order")]).toEqual([1, undefined]);
  }));

it("names the whole key of a job that is added twice", () =>
  simulated(async (run) => {
    const client = run.client();
    const job = new WorkQueue(client, "q").addOp("", { id: "x" });
    await expect(client.namespace("tenant/").txn().do(job, job).commit()).rejects.toThrow('"holdfast/queues/q/jobs/x"');
  }));

it("needs the permission for the queue's keys", async () => {
  await using etcd = await startTestEtcd({ listen: true, config: { bcryptCost: 4 } });
  const { auth } = etcd.client;
  for (const name of ["root", "tenant"]) {
    await auth.addRole(name);
    await auth.addUser(name, "secret");
    await auth.grantRole(name, name);
  }
  await auth.grantPermission("tenant", { type: "READWRITE", key: "tenant/", prefix: true });
  await auth.enable();
  await using client = createClient({ endpoints: etcd.endpoints, credentials: { username: "tenant", password: "secret" } });
  const txn = client.namespace("tenant/").txn().do(op.put("order", ""), new WorkQueue(client, "q").addOp(""));
  await expect(txn.commit()).rejects.toMatchObject({ reason: "permission-denied" });
  expect(await client.count("tenant/", { prefix: true })).toBe(0);
});

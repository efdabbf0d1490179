/** A role that covers only the folders of release 0.5.0 suffices for jobs without a key. */
import { expect, it, vi } from "vitest";
import { WorkQueue } from "../../../src/client/concurrency/index.ts";
import { createClient, type EtcdClient } from "../../../src/client/index.ts";
import { startTestEtcd } from "../../../src/testing/index.ts";

async function enableAuth({ auth }: EtcdClient, first: string, writable: string, queue = "q"): Promise<void> {
  const prefix = `holdfast/queues/${queue}/`;
  for (const name of ["root", "manager", "worker"]) {
    await auth.addRole(name);
    await auth.addUser(name, "secret");
    await auth.grantRole(name, name);
    for (const folder of ["jobs/", "ready/", "active/", "dead/", "due/", "workers/", "added/", "failures"])
      await auth.grantPermission(name, { type: "READWRITE", key: prefix + folder, prefix: true });
  }
  // A worker has always watched the range from `ready/`.
  await auth.grantPermission("worker", { type: "READ", key: prefix + first, end: `${prefix}workers0` });
  await auth.grantPermission("worker", { type: "READWRITE", key: prefix + writable, prefix: true });
  await auth.enable();
}

it.each([
  ["ready/", "active/"],
  ["active", "active/"],
  ["ready/", "active"],
])("runs jobs without access to keyed jobs, if a worker may read from %s on and write the prefix %s", async (first, writable) => {
  await using etcd = await startTestEtcd({ listen: true, config: { bcryptCost: 4 } });
  await new WorkQueue(etcd.client, "q").add("", { id: "keyed", key: "k" });
  await enableAuth(etcd.client, first, writable);
  const connect = (username: string) => createClient({ endpoints: etcd.endpoints, credentials: { username, password: "secret" } });
  await using manager = connect("manager");
  await using worker = connect("worker");

  const queue = new WorkQueue(manager, "q");
  for (const id of ["a", "b", "c"]) await queue.add("", { id });
  expect(await queue.get("a")).toMatchObject({ state: "waiting" });
  expect([await queue.reschedule("c", { delayMs: 1000 }), await queue.cancel("c")]).toEqual([true, true]);

  const errors: unknown[] = [];
  const working = new WorkQueue(worker, "q", { attempts: 1, onError: (error) => errors.push(error) }).work(async ({ id }) => {
    throw new Error((await queue.get(id))?.state);
  });
  await expect.poll(() => queue.counts(), { timeout: 10_000 }).toEqual({ waiting: 0, delayed: 0, active: 0, dead: 2, workers: 1 });
  await working.close();
  expect(errors).toMatchObject([{ message: "active" }, { message: "active" }]);
  expect(await queue.deadLetters()).toMatchObject([{ id: "a" }, { id: "b" }]);
  expect([await queue.retry("a"), await queue.discard("b"), await queue.discard("b")]).toEqual([true, true, false]);
  await expect(queue.get("keyed")).rejects.toMatchObject({ reason: "permission-denied" });
});

it("runs jobs if the check of the permissions exceeds --max-txn-ops", async () => {
  await using etcd = await startTestEtcd({ listen: true, config: { bcryptCost: 4, maxTxnOps: 4 } });
  await new WorkQueue(etcd.client, "q").add("a");
  await enableAuth(etcd.client, "ready/", "active/");
  await using client = createClient({ endpoints: etcd.endpoints, credentials: { username: "worker", password: "secret" } });
  const values: string[] = [];
  await using worker = new WorkQueue(client, "q").work(({ value }) => values.push(value));
  await worker.ready;
  await expect.poll(() => values, { timeout: 10_000 }).toEqual(["a"]);
});

it.each([
  ["worker", { key: "k" }],
  ["worker", { key: "k", delayMs: 60_000 }],
  ["worker", { key: "k", ordered: true }],
  ["manager", { key: "k", ordered: true }],
])("warns a %s whose role hides a job with %o", async (username, options) => {
  // A warning is emitted once for each queue.
  const name = [username, ...Object.keys(options)].join("-");
  await using etcd = await startTestEtcd({ listen: true, config: { bcryptCost: 4 } });
  await new WorkQueue(etcd.client, name).add("", options);
  await enableAuth(etcd.client, "ready/", "active/", name);
  await using client = createClient({ endpoints: etcd.endpoints, credentials: { username, password: "secret" } });
  using warned = vi.spyOn(process, "emitWarning").mockReturnValue();
  const queue = new WorkQueue(client, name);
  await using _worker = username === "worker" ? queue.work(() => undefined) : undefined;
  if (username === "manager") expect(await queue.deadLetters()).toEqual([]);
  await expect.poll(() => warned.mock.calls, { timeout: 10_000 }).toMatchObject([[expect.any(String), { code: "HOLDFAST_JOBS_HIDDEN" }]]);
});

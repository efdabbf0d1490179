/** The workers and producers of release 0.6.0 share a queue with those of this build. */
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { describe, expect, it } from "vitest";
import { type Job, OutdatedWorkerError, WorkQueue } from "../../src/client/concurrency/index.ts";
import { createClient } from "../../src/client/index.ts";
import { startTestEtcd, type TestEtcd } from "../../src/testing/index.ts";
import { eventually } from "../support/waiting.ts";
import { checkoutOf, missingCheckout } from "./checkouts.ts";

const CHECKOUT = checkoutOf("0.6");
const OPTIONS = { attempts: 2, backoffMs: 10, ttlSeconds: 2, onError: () => undefined };
const key = "k";

async function releasedQueue(etcd: TestEtcd, checkout: string): Promise<WorkQueue & Disposable> {
  const load = (entry: string): Promise<unknown> => import(pathToFileURL(join(checkout, "dist", entry)).href);
  const client = ((await load("client/index.js")) as { createClient: typeof createClient }).createClient({ endpoints: etcd.endpoints });
  const released = (await load("client/concurrency/index.js")) as { WorkQueue: typeof WorkQueue };
  return Object.assign(new released.WorkQueue(client, "q", OPTIONS), { [Symbol.dispose]: () => client.close() });
}

describe("a queue with a worker of 0.6.0", { timeout: 120_000 }, () => {
  it("keeps an ordered key through a crash, a retry and a dead job, and runs all other jobs", async (context) => {
    if (CHECKOUT === undefined) return context.skip(missingCheckout("0.6"));
    await using etcd = await startTestEtcd({ listen: true });
    using old = await releasedQueue(etcd, CHECKOUT);
    const log: string[] = [];
    await old.work(({ id }) => log.push(`old ${id}`)).ready;
    const queue = new WorkQueue(etcd.client, "q", OPTIONS);
    for (const id of "ab") await queue.add("", { id, key, ordered: true });
    await queue.add("", { id: "plain", metadata: { trace: "1" } });
    await eventually("the released worker has run the plain job", async () => (await queue.get("plain")) === undefined);

    const doomed = createClient({ endpoints: etcd.endpoints });
    await new Promise((resolve) => new WorkQueue(doomed, "q", OPTIONS).work(() => resolve(doomed.close())));
    await old.add("", { id: "late", key });
    await eventually("the crashed worker is gone", async () => (await old.counts()).workers === 1);
    expect(await queue.get("a")).toMatchObject({ state: "active" });

    let isBroken = true;
    await using _worker = queue.work(({ id }: Job) => (isBroken && id === "a" ? Promise.reject(new Error("down")) : log.push(id)));
    await eventually("the first job is dead", async () => (await queue.get("a"))?.state === "dead");
    expect([await old.retry("a"), await old.discard("a"), await old.cancel("b"), await old.tryAdd("", { id: "b" })]).not.toContain(true);
    expect(log).not.toContain("b");
    isBroken = false;
    await queue.retry("a");
    await eventually("all jobs have run", () => log.length === 4);
    expect(log.filter((entry) => !entry.endsWith("late"))).toEqual(["old plain", "a", "b"]);
  });

  it("rejects a pause and an abort, and reports such a worker during a pause", async (context) => {
    if (CHECKOUT === undefined) return context.skip(missingCheckout("0.6"));
    await using etcd = await startTestEtcd({ listen: true });
    using old = await releasedQueue(etcd, CHECKOUT);
    const errors: unknown[] = [];
    const queue = new WorkQueue(etcd.client, "q", { onError: (error) => errors.push(error) });
    await queue.pause();
    await using worker = queue.work(() => undefined);
    await worker.ready;
    await queue.add("", { id: "a" });
    await new Promise((started) => old.work(() => new Promise(() => started(undefined))));
    await expect.poll(() => errors).toEqual([expect.any(OutdatedWorkerError)]);
    await queue.resume();
    await expect(queue.pause()).rejects.toThrow(OutdatedWorkerError);
    await expect(queue.abort("a")).rejects.toThrow(OutdatedWorkerError);
    expect(await queue.isPaused()).toBe(false);
  });

  it("lets that worker run the retries that this build has stored", async (context) => {
    if (CHECKOUT === undefined) return context.skip(missingCheckout("0.6"));
    await using etcd = await startTestEtcd({ listen: true });
    using old = await releasedQueue(etcd, CHECKOUT);
    const queue = new WorkQueue(etcd.client, "q", { ...OPTIONS, backoffMs: 3_600_000 });
    const ids = [await queue.add(""), await queue.add("", { key })];
    const worker = queue.work(() => Promise.reject(new Error("down")));
    await eventually("both wait for their retry", async () => (await old.counts()).delayed === 2);
    await worker.close();
    for (const id of ids) expect(await old.get(id)).toMatchObject({ state: "delayed", attempts: 1 });
    for (const id of ids) await queue.reschedule(id, { delayMs: 20 });
    const ran: string[] = [];
    old.work(({ id }) => ran.push(id));
    await expect.poll(() => ran.toSorted(), { timeout: 30_000 }).toEqual(ids);
  });
});

/** Programs for the recipes that release 0.3.0 added. */
import { deepEqual, equal, ok } from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import rateLimit from "@fastify/rate-limit";
import { fastify } from "fastify";
import { compare, type EtcdClient, op } from "holdfast/client";
import {
  expressRateLimitStore,
  fastifyRateLimitStore,
  JobLostError,
  RateLimiter,
  type ScheduleOptions,
  schedule,
  WorkQueue,
} from "holdfast/concurrency";

/** The deadline is that of the whole process. */
async function until(check: () => Promise<unknown>): Promise<void> {
  while (!(await check())) await sleep(10);
}

export async function workQueues(client: EtcdClient): Promise<void> {
  const failed = new Set<string | undefined>();
  const retries = { attempts: 2, backoffMs: 1, backoffMaxMs: 2, redeliveries: 3, ttlSeconds: 60 };
  const workQueue = new WorkQueue(client, "mails", { ...retries, onError: (_, attempt) => void failed.add(attempt?.id) });
  equal(workQueue.name, "mails");
  equal(await workQueue.add("jane", { id: "a" }), "a");
  await workQueue.add("joe", { delayMs: 3_600_000 });
  await client
    .txn()
    .do(workQueue.addOp("bad", { id: "b" }), workQueue.addOp("bad", { id: "c" }))
    .commit();
  const worker = workQueue.work(
    async (job) => {
      if (job.value === "bad") throw new Error("no such mailbox");
      equal(await job.finishIf([compare.modRevision("sent", ">", 0)]), false);
      await job.finish(op.put("sent", `${job.id} ${job.value} ${job.attempt}`));
    },
    { concurrency: 2, timeoutMs: 60_000 },
  );
  await worker.ready;
  await until(async () => (await workQueue.counts()).dead >= 2 && client.get("sent"));
  await worker.close({ graceMs: 1000 });
  equal((await client.get("sent"))?.value, "a jane 1");
  deepEqual([...failed].sort(), ["b", "c"]);
  const [letter] = await workQueue.deadLetters({ after: "b", limit: 1 });
  ok(letter?.failedAt instanceof Date);
  deepEqual([letter.id, letter.value, letter.attempts, letter.error], ["c", "bad", 2, "Error: no such mailbox"]);
  ok(await workQueue.discard(letter));
  ok(await workQueue.retry("b"));
  const { waiting, delayed, active, dead, workers } = await workQueue.counts();
  deepEqual([waiting, delayed, active, dead, workers], [1, 1, 0, 0, 0]);
  const jobLostError = new JobLostError({ key: "a" });
  deepEqual([jobLostError.key, jobLostError.reason], ["a", "job-lost"]);
}

export async function schedules(client: EtcdClient): Promise<void> {
  const options: ScheduleOptions = { timeZone: "Europe/Berlin", missed: "skip", graceMs: 60_000, overlap: "wait", timeoutMs: 60_000 };
  const report = schedule(client, "report", "* * * * * *", (run) => run.finish(op.put(`report/${+run.scheduledAt}`, "sent")), options);
  await report.ready;
  await until(async () => (await report.status()).lastSuccess);
  const { next, runs, lastSuccess, lastFailure } = await report.status();
  await report.close();
  ok(lastSuccess?.finishedAt instanceof Date && next !== undefined && next > lastSuccess.scheduledAt);
  deepEqual([report.name, typeof runs, lastFailure], ["report", "number", undefined]);
  equal((await client.get(`report/${+lastSuccess.scheduledAt}`))?.value, "sent");
}

export async function rateLimits(client: EtcdClient): Promise<void> {
  const rateLimiter = new RateLimiter(client, "logins", { limit: 2, windowMs: 600_000, timeoutMs: 60_000 });
  deepEqual([rateLimiter.name, rateLimiter.limit, rateLimiter.windowMs], ["logins", 2, 600_000]);
  ok((await rateLimiter.consume("jane", 2)).allowed);
  const { allowed, resetAt, retryAfterMs } = await rateLimiter.consume("jane");
  ok(!allowed && resetAt instanceof Date && retryAfterMs > 0);
  await rateLimiter.refund("jane");
  equal((await rateLimiter.peek("jane")).remaining, 1);
  await rateLimiter.reset("jane");
  equal((await rateLimiter.peek("jane")).remaining, 2);
}

export async function expressStore(client: EtcdClient): Promise<void> {
  const store = expressRateLimitStore(client, "express");
  store.init({ windowMs: 600_000 });
  equal(store.localKeys, false);
  for (const key of ["jane", "jane", "joe"]) ok((await store.increment(key)).resetTime instanceof Date);
  await store.decrement("jane");
  equal((await store.get("jane"))?.totalHits, 1);
  await store.resetKey("jane");
  equal(await store.get("jane"), undefined);
  await store.resetAll();
  equal(await store.get("joe"), undefined);
}

export async function fastifyStore(client: EtcdClient): Promise<void> {
  const Store = fastifyRateLimitStore(client, "fastify");
  const app = fastify();
  await app.register(rateLimit, { max: 1, timeWindow: 600_000, store: Store });
  app.get("/", async () => "hello");
  deepEqual([(await app.inject("/")).statusCode, (await app.inject("/")).statusCode], [200, 429]);
  await app.close();

  const store = new Store({});
  for (let i = 0; i < 2; i += 1) await new Promise((resolve) => store.incr("jane", resolve, 600_000, 5));
  await new Promise((resolve) => store.decr("jane", resolve));
  equal(await new Promise((resolve) => store.read("jane", (error, hits) => resolve(error ?? hits?.current))), 1);
}

export async function expiringKeys(client: EtcdClient): Promise<void> {
  await client.put("code", "4711", { ttlSeconds: 60 });
  const lease = String((await client.get("code"))?.lease);
  equal((await client.leases.timeToLive(lease))?.grantedTtlSeconds, 60);
}

/** Listing, pausing and aborting jobs, closing their workers, and reports of lost jobs. */
import { describe, expect, it, vi } from "vitest";
import {
  type GivenUpJob,
  type Job,
  type ListOptions,
  NonRetryableError,
  schedule,
  stm,
  WorkQueue,
} from "../../../src/client/concurrency/index.ts";
import { InvalidUseError } from "../../../src/client/index.ts";
import { startTestEtcd } from "../../../src/testing/index.ts";
import { eventually } from "../../support/waiting.ts";
import { hang, listed, obey, quiet, simulated } from "./job-support.ts";
import { faultyClient } from "./support.ts";

it("lists jobs by state and by key", () =>
  simulated(async (run) => {
    const queue = new WorkQueue(run.client(), "q", { ...quiet, backoffMs: 60_000 });
    const add = (id: string, key?: string, ordered = false) => queue.add(id, { id, key, ordered });
    await Promise.all([add("runs"), add("fails"), add("runs a", "a"), add("waits a", "a"), add("dies a0", "a0")]);
    await Promise.all([add("dies b", "b", true), add("waits b", "b", true), add("fails c", "c", true)]);
    const fail = (id: string) => Promise.reject(id.startsWith("dies") ? new NonRetryableError("") : new Error(""));
    queue.work(({ id }) => (id.startsWith("runs") ? hang() : fail(id)), { concurrency: 8 });
    await run.sleep(1000);
    const ids = async (options: ListOptions): Promise<string> => (await listed(queue, options)).map(({ value }) => value).join();
    expect(await ids({})).toBe("runs,runs a,dies a0,dies b,fails,fails c,waits a,waits b");
    const filters: ListOptions[] = [
      { state: "delayed" },
      { state: "blocking" },
      { key: "a" },
      { key: "b" },
      { key: "b", state: "waiting" },
    ];
    expect(await Promise.all(filters.map(ids))).toEqual(["fails,fails c", "dies b,fails c", "runs a,waits a", "dies b,waits b", "waits b"]);
    for (const options of [{ state: "done" }, { key: "" }, { limit: 1 }])
      expect(() => queue.list(options as never)).toThrow(InvalidUseError);
  }));

it("keeps the creation time and the metadata of a job in every state", () =>
  simulated(async (run) => {
    const queue = new WorkQueue(run.client(), "q", { ...quiet, attempts: 2, backoffMs: 10 });
    const origin = { createdAt: new Date(Date.now()), metadata: { traceparent: "00-ab-cd-01" } };
    const id = await queue.add("", { metadata: origin.metadata, delayMs: 100 });
    const seen: unknown[] = [await queue.get(id)];
    const first = queue.work((job) => (seen.push(job) > 0 ? obey(job) : undefined));
    await run.sleep(500);
    await first.close({ graceMs: 0 });
    queue.work((job) => Promise.reject(seen.push(job)));
    await run.sleep(500);
    seen.push(...(await queue.deadLetters()));
    await queue.retry(id);
    await run.sleep(500);
    expect(seen.map((job) => ({ createdAt: (job as Job).createdAt, metadata: (job as Job).metadata }))).toEqual(Array(7).fill(origin));
    for (const metadata of [null, "a", ["a"], new Map(), { a: 1 }, { a: "é".repeat(600) }])
      await expect(queue.add("", { metadata: metadata as never })).rejects.toThrow(InvalidUseError);
  }));

it("pauses running workers and new ones, also if their claims are under way", () =>
  simulated(async (run) => {
    const queue = new WorkQueue(run.client(), "q");
    const log: string[] = [];
    const work = () => new WorkQueue(run.client(), "q").work(({ value }) => log.push(value));
    await work().ready;
    await Promise.all([
      queue.add("plain"),
      queue.add("keyed", { key: "a" }),
      queue.add("ordered", { key: "b", ordered: true }),
      queue.pause(),
    ]);
    const second = work();
    await run.sleep(500);
    const before = log.length;
    await queue.add("later");
    await run.sleep(1000);
    expect([await queue.isPaused(), log.length, before < 3]).toEqual([true, before, true]);
    await second.close();
    await queue.resume();
    await run.sleep(1000);
    expect([await queue.isPaused(), log.sort()]).toEqual([false, ["keyed", "later", "ordered", "plain"]]);
  }));

it("runs a job after a pause has made its claim fail", async () => {
  await using etcd = await startTestEtcd();
  let isDeaf = false;
  // The worker learns of the pause only from its claim.
  await using client = faultyClient(etcd, { silent: () => isDeaf });
  const queue = new WorkQueue(etcd.client, "q");
  for (const id of "ab") await queue.add("", { id });
  const log: string[] = [];
  await using _worker = new WorkQueue(client, "q").work(async ({ id }) => {
    isDeaf = true;
    if (log.push(id) === 1) await queue.pause();
  });
  await eventually("the first job has finished", async () => (await queue.get("a")) === undefined);
  expect(await queue.get("b")).toMatchObject({ state: "waiting", attempts: 0 });
  await queue.resume();
  await eventually("the second job has run", () => log.length === 2);
});

it.each([
  ["obeys its signal", obey],
  ["ignores its signal", hang],
  ["returns on its signal", (job: Job) => obey(job).catch(() => undefined)],
])("aborts a job whose handler %s", (_, handler) =>
  simulated(async (run) => {
    const queue = new WorkQueue(run.client(), "q");
    const [givenUp, signals]: [GivenUpJob[], AbortSignal[]] = [[], []];
    const worker = new WorkQueue(run.client(), "q", { onGiveUp: (job) => givenUp.push(job) });
    worker.work((job) => (signals.push(job.signal) > 0 ? handler(job) : undefined), { concurrency: 2 });
    for (const id of "abc") await queue.add("", { id });
    await run.sleep(500);
    expect([await queue.abort("c"), await queue.abort("none"), await queue.abort("a")]).toEqual([false, false, true]);
    await run.sleep(500);
    expect(signals.map(({ reason }) => reason?.name)).toEqual(["AbortError", undefined, undefined]);
    expect([givenUp, await queue.deadLetters()]).toMatchObject([[{ id: "a", reason: "aborted" }], [{ id: "a" }]]);
  }),
);

describe("a copy of a handler's argument", () => {
  it("has the signal of a job and of a scheduled run", () =>
    simulated(async (run) => {
      const reasons: string[] = [];
      const handler = (context: Pick<Job, "signal">) => obey({ ...context }).catch(({ name }: Error) => reasons.push(name));
      const queue = new WorkQueue(run.client(), "q", quiet);
      await queue.add("", { id: "a" });
      queue.work(handler);
      const task = schedule(run.client(), "s", "* * * * * *", handler, { overlap: "skip" });
      await run.sleep(1500);
      await queue.abort("a");
      await run.sleep(100);
      await task.close({ graceMs: 0 });
      expect(reasons).toEqual(["AbortError", "ClosedError"]);
    }));

  it("has the methods of an STM transaction", () =>
    simulated(async (run) => {
      const client = run.client();
      await client.put("from", "1");
      await stm(client, async (transaction) => {
        const copy = { ...transaction };
        copy.put("to", `${await copy.get("from")} ${await copy.revision("none")}`);
        copy.delete("from");
      });
      expect([await client.get("from"), (await client.get("to"))?.value]).toEqual([undefined, "1 0"]);
    }));
});

describe("a closed worker", () => {
  it.each([
    ["waits for onGiveUp", 10_000, ["reported", "closed"]],
    ["waits for onGiveUp only within graceMs", 1500, ["closed", "reported"]],
  ])("%s", (_, graceMs, expected) =>
    simulated(async (run) => {
      const log: string[] = [];
      const onGiveUp = () => run.sleep(1000).then(() => log.push("reported"));
      const queue = new WorkQueue(run.client(), "q", { ...quiet, attempts: 1, onGiveUp });
      await queue.add("");
      const worker = queue.work(() => run.sleep(1500).then(() => Promise.reject(new Error("down"))));
      await run.sleep(500);
      await worker.close({ graceMs });
      log.push("closed");
      await run.sleep(2000);
      expect(log).toEqual(expected);
    }),
  );

  it.each([
    ["ends", 3000, 2000],
    ["hangs", undefined, 59_000],
    ["hangs, and its client is closed", undefined, 1000],
  ])("keeps its key for a while if the handler %s, and returns other jobs", (fate, stopMs, keptMs) =>
    simulated(async (run) => {
      const client = run.client();
      const queue = new WorkQueue(client, "q", { ...quiet, ttlSeconds: 3 });
      await Promise.all([queue.add("plain"), queue.add("first", { key: "k" }), queue.add("second", { key: "k" })]);
      const worker = queue.work((job) => (stopMs === undefined ? hang() : obey(job).catch(() => run.sleep(stopMs))), { concurrency: 4 });
      await run.sleep(500);
      const log: string[] = [];
      const next = new WorkQueue(run.client(), "q");
      next.work(({ value }) => log.push(value));
      expect(await Promise.race([worker.close({ graceMs: 100 }), run.sleep(500).then(() => "late")])).toBeUndefined();
      if (fate.endsWith("closed")) client.close();
      await run.sleep(keptMs);
      expect(log).toEqual(["plain"]);
      await run.sleep(4000);
      expect([log, (await next.counts()).workers]).toEqual([["plain", "first", "second"], 1]);
    }),
  );

  it("has returned a job with a key whose handler ends on its signal", () =>
    simulated(async (run) => {
      const queue = new WorkQueue(run.client(), "q");
      await queue.add("", { key: "k" });
      const worker = queue.work(obey);
      await run.sleep(500);
      await worker.close({ graceMs: 0 });
      expect(await queue.counts()).toMatchObject({ waiting: 1, active: 0, workers: 0 });
    }));

  it.each(["skip", "wait"] as const)("keeps a run with overlap %s until its handler has ended", (overlap) =>
    simulated(async (run) => {
      const log: string[] = [];
      const old = schedule(run.client(), "s", "* * * * * *", () => run.sleep(5000).then(() => log.push("old")), { overlap });
      await run.sleep(1500);
      schedule(run.client(), "s", "* * * * * *", () => log.push("new"), { overlap });
      await old.close({ graceMs: 0 });
      await run.sleep(6000);
      expect(log.slice(0, 2)).toEqual(["old", "new"]);
    }),
  );
});

describe("a job that is given up", () => {
  it("is reported once, with the reason", () =>
    simulated(async (run) => {
      const givenUp: GivenUpJob[] = [];
      const options = { ...quiet, attempts: 1, redeliveries: 0, ttlSeconds: 2, onGiveUp: (job: GivenUpJob) => givenUp.push(job) };
      const doomed = run.client();
      const queue = new WorkQueue(run.client(), "q", options);
      await queue.add("", { id: "crashes/1", key: "k/1" });
      await new Promise((resolve) => new WorkQueue(doomed, "q", options).work(() => resolve(doomed.close())));
      for (const id of ["fails", "refuses"]) await queue.add("", { id });
      for (const one of [queue, new WorkQueue(run.client(), "q", options)])
        one.work(({ id }) => Promise.reject(id === "fails" ? new Error("down") : new NonRetryableError("no")));
      await run.sleep(4000);
      expect(givenUp.sort((a, b) => a.id.localeCompare(b.id))).toEqual([
        { id: "crashes/1", key: "k/1", reason: "redeliveries", attempts: 1, error: expect.stringContaining("interrupted") },
        { id: "fails", reason: "attempts", attempts: 1, error: "Error: down" },
        { id: "refuses", reason: "non-retryable", attempts: 1, error: "NonRetryableError: no" },
      ]);
    }));

  it("is reported if the response to that write is lost", async () => {
    await using etcd = await startTestEtcd();
    let losses = 0;
    await using client = faultyClient(etcd, { loseAnswer: (path) => path.endsWith("/Txn") && losses-- > 0 });
    const onGiveUp = vi.fn();
    const queue = new WorkQueue(client, "q", { ...quiet, attempts: 1, onGiveUp });
    await queue.add("");
    await using _worker = queue.work(() => {
      losses = 1;
      throw new Error("down");
    });
    await eventually("the hook is called", () => onGiveUp.mock.calls.length === 1);
  });

  it("causes a warning by default, unless onError has received its error, and if the hook fails", () =>
    simulated(async (run) => {
      using warned = vi.spyOn(process, "emitWarning").mockReturnValue();
      const fail = () => Promise.reject(new NonRetryableError("no"));
      const { onError } = quiet;
      for (const [name, options] of Object.entries({ plain: {}, handled: { onError }, broken: { onError, onGiveUp: fail } })) {
        const queue = new WorkQueue(run.client(), name, options);
        await queue.add("", { id: "a" });
        queue.work(fail);
        await run.sleep(500);
      }
      const task = schedule(run.client(), "s", "* * * * * *", obey, { onError, redeliveries: 0, overlap: "skip" });
      await run.sleep(1500);
      await task.close({ graceMs: 0 });
      expect(warned.mock.calls.map(([text]) => text)).toEqual([
        "queue plain: attempt 1 of a failed: NonRetryableError: no",
        "queue plain: gave up a: NonRetryableError: no",
        "queue broken: gave up a, and onGiveUp threw NonRetryableError: no",
        expect.stringMatching(/^schedule s: gave up \S+Z: interrupted/),
      ]);
    }));
});

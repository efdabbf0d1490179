/** What a failed job records, and how its handler decides about the retry. */
import { expect, it } from "vitest";
import { NonRetryableError, RetryAfterError, schedule, WorkQueue } from "../../../src/client/concurrency/index.ts";
import { InvalidUseError } from "../../../src/client/index.ts";
import { type FaultRun, faultRun, startTestEtcd } from "../../../src/testing/index.ts";
import { importFaulty } from "../../support/faulty-code.ts";
import { eventually } from "../../support/waiting.ts";

const quiet = { onError: () => undefined };
const simulated = (body: (run: FaultRun) => Promise<void>): Promise<unknown> => faultRun({ seed: 1, members: 1, faults: [], body });

it("gives a job and a scheduled run up for a NonRetryableError of another copy of the package", async () => {
  const copy = await importFaulty<{ NonRetryableError: typeof NonRetryableError }>([], "src/client/jobs/retry-errors.ts");
  expect(copy.NonRetryableError).not.toBe(NonRetryableError);
  function charge(): never {
    throw new copy.NonRetryableError("declined", { cause: new Error("402") });
  }
  await simulated(async (run) => {
    const queue = new WorkQueue(run.client(), "q", quiet);
    queue.work(charge);
    const cron = schedule(run.client(), "s", "* * * * * *", charge, quiet);
    const id = await queue.add("");
    await run.sleep(3000);
    const failure = { attempts: 1, error: "NonRetryableError: declined", stack: expect.stringMatching(/at charge.*by: Error: 402/s) };
    expect([...(await queue.deadLetters()), await queue.get(id), (await cron.status()).lastFailure]).toMatchObject([
      failure,
      failure,
      failure,
    ]);
  });
});

it("retries at the time of a RetryAfterError, until the attempts are used up", () =>
  simulated(async (run) => {
    const queue = new WorkQueue(run.client(), "q", { ...quiet, attempts: 3, backoffMaxMs: 1 });
    const runAt = new Date(Date.now() + 10_000);
    queue.work(({ attempt }) => Promise.reject(new RetryAfterError("429", attempt === 2 ? { runAt } : { delayMs: 4000 })));
    const id = await queue.add("");
    await run.sleep(3000);
    expect(await queue.get(id)).toMatchObject({ state: "delayed", attempts: 1, stack: expect.stringContaining("job-retries") });
    await run.sleep(3000);
    expect(await queue.get(id)).toMatchObject({ state: "delayed", attempts: 2, dueAt: runAt });
    await run.sleep(6000);
    expect(await queue.get(id)).toMatchObject({ state: "dead", attempts: 3 });
  }));

it("takes a negative delay of a RetryAfterError for now", () =>
  simulated(async (run) => {
    const queue = new WorkQueue(run.client(), "q", { ...quiet, attempts: 2, backoffMs: 60_000 });
    queue.work(() => Promise.reject(new RetryAfterError("429", { delayMs: -5000 })));
    const id = await queue.add("");
    await run.sleep(3000);
    expect(await queue.get(id)).toMatchObject({ state: "dead", attempts: 2 });
  }));

it("runs the jobs for a date in the order of their addition, and takes a past date for now", () =>
  simulated(async (run) => {
    const queue = new WorkQueue(run.client(), "q");
    const runAt = new Date(Date.now() + 5000);
    for (const id of ["z", "y", "moved"]) await queue.add("", { id, runAt });
    await queue.add("", { id: "now" });
    await queue.add("", { id: "past", runAt: new Date(-1) });
    await queue.reschedule("moved", { runAt: new Date(runAt.getTime() - 1) });
    expect(await queue.get("z")).toMatchObject({ state: "delayed", dueAt: runAt });
    const seen: string[] = [];
    queue.work(({ id }) => seen.push(id));
    await run.sleep(7000);
    expect(seen).toEqual(["now", "past", "moved", "z", "y"]);
  }));

it("rejects invalid times", async () => {
  await using etcd = await startTestEtcd();
  const queue = new WorkQueue(etcd.client, "q");
  const dates = [new Date(Number.NaN), new Date(8e15), "2030-01-01", 5, null].map((runAt) => ({ runAt }));
  for (const options of [...dates, { runAt: new Date(), delayMs: 1 }, { delayMs: Number.NaN }] as never[]) {
    await expect(queue.add("", options)).rejects.toThrow(InvalidUseError);
    await expect(queue.reschedule("id", options)).rejects.toThrow(InvalidUseError);
    expect(() => new RetryAfterError("", options)).toThrow(InvalidUseError);
  }
  expect(() => new RetryAfterError("", undefined as never)).toThrow(InvalidUseError);
});

it("stores a stack trace without padding outside a simulation", async () => {
  await using etcd = await startTestEtcd();
  const queue = new WorkQueue(etcd.client, "q", { ...quiet, attempts: 1 });
  await queue.add("");
  await using _worker = queue.work(() => Promise.reject(new Error("down")));
  await eventually("the job has failed", async () => (await queue.counts()).dead === 1);
  const { kvs } = await etcd.client.range("holdfast/queues/q/dead/", { prefix: true });
  expect(kvs.map(({ value }) => JSON.parse(value).stack)).toEqual([(await queue.deadLetters())[0]?.stack]);
});

it("drops stack traces before they fill the store", { timeout: 90_000 }, async () => {
  await using etcd = await startTestEtcd({ config: { quotaBackendBytes: 1 << 20, autopilot: true } });
  await etcd.client.put("other", "x".repeat(750_000));
  const queue = new WorkQueue(etcd.client, "q", { ...quiet, attempts: 1 });
  await Promise.all(Array.from({ length: 150 }, () => queue.add("")));
  await using _worker = queue.work(() => Promise.reject(new Error("down", { cause: "x".repeat(5000) })), { concurrency: 10 });
  await eventually("all jobs have failed", async () => (await queue.counts()).dead === 150);
  const kinds = (await queue.deadLetters({ limit: 150 })).map(({ error, stack }) => `${error} ${typeof stack}`);
  expect(new Set(kinds)).toEqual(new Set(["Error: down string", "Error: down undefined"]));
  await etcd.client.put("no alarm", "");
});

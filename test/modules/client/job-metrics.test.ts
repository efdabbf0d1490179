import { expect, it } from "vitest";
import { schedule, WorkQueue } from "../../../src/client/concurrency/index.ts";
import { startTestEtcd } from "../../../src/testing/index.ts";
import { eventually } from "../../support/waiting.ts";

const ONCE = { attempts: 1, onError: () => undefined };
const fail = (): Promise<never> => Promise.reject(new Error("no route"));

function valuesIn(text: string): Record<string, number> {
  return Object.fromEntries(
    [...text.matchAll(/^holdfast_((?:queue|schedule)_.*) (\S+)$/gm)].map(([, name, value]) => [name, Number(value)]),
  );
}

it.each([undefined, "k"])(
  "exports the depth, age, failures and missed runs in any namespace, with the key %s",
  { timeout: 90_000 },
  async (key) => {
    await using etcd = await startTestEtcd();
    const { client, server } = etcd;
    const queue = new WorkQueue(client.namespace("shop/"), "mäils", ONCE);
    await queue.add("dies", { key });
    const worker = queue.work(fail);
    await eventually("the job is dead", async () => (await queue.counts()).dead === 1);
    await worker.close();
    for (const delayMs of [0, 0, 3_600_000]) await queue.add("x", { delayMs, key });
    await client.put("holdfast/schedules/odd/state", "null");
    await client.put("holdfast/schedules/no-folder", "");
    const before = schedule(client, "s", "* * * * *", fail, ONCE);
    await before.ready;
    await before.close();
    await etcd.advance(180_000);
    const idle = valuesIn(await server.metrics.text());
    const counts = ["waiting_jobs", "delayed_jobs", "dead_jobs", "workers", "failures_total"];
    expect(counts.map((name) => idle[`queue_${name}{queue="shop/mäils"}`])).toEqual([2, 1, 1, 0, 1]);
    expect(idle['queue_oldest_job_age_seconds{queue="shop/mäils"}']).toBeGreaterThanOrEqual(180);
    expect(idle['schedule_overdue_seconds{schedule="s"}']).toBeGreaterThanOrEqual(120);
    await using _after = schedule(client, "s", "* * * * *", fail, ONCE);
    await eventually("the registry shows the failing schedule and its missed runs", async () => {
      const values = valuesIn(await server.metrics.registry.metrics());
      return values['schedule_failing{schedule="s"}'] === 1 && (values['schedule_missed_runs_total{schedule="s"}'] ?? 0) >= 2;
    });
  },
);

it("exports completions, their time, blocked keys and a pause", async () => {
  await using etcd = await startTestEtcd();
  const queue = new WorkQueue(etcd.client, "q", ONCE);
  for (const value of ["returns", "finishes", "dies", "waits"]) await queue.add(value, { key: "k", ordered: true });
  const worker = queue.work(({ value, finish }) => (value === "dies" ? fail() : value === "finishes" ? finish() : undefined));
  await eventually("the job is dead", async () => (await queue.counts()).dead === 1);
  await worker.close();
  await queue.pause();
  await etcd.advance(60_000);
  const values = valuesIn(await etcd.server.metrics.text());
  const read = (name: string): number | undefined => values[`queue_${name}{queue="q"}`];
  expect(["completions_total", "blocked_keys", "paused", "waiting_jobs", "dead_jobs"].map(read)).toEqual([2, 1, 1, 1, 1]);
  expect(read("run_seconds_total")).toBeGreaterThan(0);
  expect(read("oldest_job_age_seconds")).toBeGreaterThanOrEqual(60);
});

it.each([
  ["basic", { 'queue_waiting_jobs{queue=""}': 2 }],
  ["extensive", { 'queue_waiting_jobs{queue="a"}': 1 }],
] as const)("with authentication and %s metrics exports %o", async (metrics, expected) => {
  await using etcd = await startTestEtcd({ config: { metrics, bcryptCost: 4 } });
  const { client } = etcd;
  for (const name of "ab") await new WorkQueue(client, name).add("x");
  await client.auth.addUser("root", "secret");
  await client.auth.grantRole("root", "root");
  await client.auth.enable();
  expect(valuesIn(await etcd.server.metrics.text())).toMatchObject(expected);
});

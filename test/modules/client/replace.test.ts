/** The option `replace`, with which a module that runs again stops its earlier handlers. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, it, onTestFinished } from "vitest";
import { openSession, runWhileLeader, schedule, WorkQueue } from "../../../src/client/concurrency/index.ts";
import { type EtcdClient, localClient } from "../../../src/client/index.ts";
import { joinCluster } from "../../../src/index.ts";
import { faultRun, startTestEtcd, type TestEtcd } from "../../../src/testing/index.ts";
import { eventually } from "../../support/waiting.ts";

async function workersOf(client: EtcdClient): Promise<number> {
  return (await new WorkQueue(client, "q").counts()).workers;
}

function aborted(signal: AbortSignal): Promise<unknown> {
  return new Promise((resolve) => signal.addEventListener("abort", resolve));
}

it("gives all new jobs to the new worker, and lets the old one finish its job", async () => {
  await using etcd = await startTestEtcd();
  const queue = new WorkQueue(etcd.client, "q");
  const ran: string[] = [];
  let finish = (): void => undefined;
  const finished = new Promise<void>((resolve) => {
    finish = resolve;
  });
  queue.work(({ value }) => ran.push(`old ${value}`) && finished, { concurrency: 4 });
  await queue.add("a");
  await eventually("the old worker runs a job", () => ran.length === 1);
  await using _new = new WorkQueue(etcd.client, "q").work(({ value }) => ran.push(`new ${value}`), { replace: true });
  for (const value of "bcd") await queue.add(value);
  await eventually("all jobs have started", () => ran.length === 4);
  finish();
  await eventually("the old worker is gone", async () => (await workersOf(etcd.client)) === 1);
  expect([ran.sort(), (await queue.counts()).waiting]).toEqual([["new b", "new c", "new d", "old a"], 0]);
});

it("keeps the workers of other names, namespaces and stores, and all workers without the option", async () => {
  await using etcd = await startTestEtcd();
  await using other = await startTestEtcd();
  const seen: string[] = [];
  const work = (client: EtcdClient, name: string, label: string, replace?: boolean): WorkQueue => {
    const queue = new WorkQueue(client, name);
    queue.work(() => seen.push(label), { replace });
    return queue;
  };
  const kept = [work(etcd.client, "r", "name"), work(etcd.client.namespace("app/"), "q", "namespace"), work(other.client, "q", "store")];
  work(etcd.client, "q", "first", true);
  work(etcd.client, "q", "second");
  await eventually("both workers run", async () => (await workersOf(etcd.client)) === 2);
  for (const queue of kept) await queue.add("");
  await eventually("the others run their jobs", () => seen.length === 3);
  expect(seen.sort()).toEqual(["name", "namespace", "store"]);
  expect(() => work(etcd.client, "q", "", "yes" as never)).toThrow('replace must be true or false, not "yes"');
});

it("replaces a worker that uses another handle on the same data directory", { timeout: 60_000 }, async () => {
  const dataDir = mkdtempSync(join(tmpdir(), "holdfast-replace-"));
  onTestFinished(() => rmSync(dataDir, { recursive: true, force: true }));
  await using first = await joinCluster({ dataDir });
  await using second = await joinCluster({ dataDir });
  const ran = new Set<string>();
  await new WorkQueue(first.client, "q").work(() => ran.add("old")).ready;
  const queue = new WorkQueue(second.client, "q");
  await using worker = queue.work(() => ran.add("new"), { replace: true });
  await worker.ready;
  await eventually("one worker is left", async () => (await workersOf(first.client)) === 1);
  await queue.add("");
  await eventually("the job runs", () => ran.size > 0);
  expect([...ran]).toEqual(["new"]);
});

it("runs only the new handler of a schedule, at the new times", async () => {
  const { value } = await faultRun({
    seed: 1,
    members: 1,
    faults: [],
    settleMs: 600_000,
    body: async (run) => {
      const client = run.client();
      const runs: string[] = [];
      schedule(client, "s", "* * * * * *", () => runs.push("old"));
      await run.sleep(3500);
      const before = runs.splice(0);
      schedule(client, "s", "*/5 * * * * *", () => runs.push("new"), { replace: true });
      await run.sleep(20_000);
      return { before: [...new Set(before)], runs };
    },
  });
  expect(value).toEqual({ before: ["old"], runs: ["new", "new", "new", "new"] });
});

it("stops the earlier leader before the new one starts, and does not settle its call", async () => {
  await using etcd = await startTestEtcd();
  const events: string[] = [];
  const lead = (name: string, replace: boolean): void =>
    void runWhileLeader(etcd.client, "e", ({ signal }) => events.push(name) && aborted(signal).then(() => events.push("stopped")), {
      replace,
    }).then(
      () => events.push(`${name} resolved`),
      () => events.push(`${name} rejected`),
    );
  lead("first", false);
  await eventually("the first one leads", () => events.length === 1);
  lead("waiting", false);
  await eventually("the second one campaigns", async () => (await etcd.client.count("e/", { prefix: true })) === 2);
  lead("new", true);
  await eventually("the new one leads", () => events.includes("new"));
  expect([events, await etcd.client.count("e/", { prefix: true })]).toEqual([["first", "stopped", "new"], 1]);
});

it("resigns the leadership of an earlier campaign, and withdraws one that waits", async () => {
  await using etcd = await startTestEtcd();
  const election = async () => (await openSession(etcd.client)).election("e");
  const first = await (await election()).campaign("first");
  const outcomes: unknown[] = [];
  const note = (outcome: unknown): number => outcomes.push(outcome);
  void (await election()).campaign("waiting").then(note, note);
  await eventually("the second one campaigns", async () => (await etcd.client.count("e/", { prefix: true })) === 2);
  const last = await election();
  await last.campaign("new", { replace: true });
  expect([first.signal.aborted, (await last.leader())?.value, outcomes]).toEqual([true, "new", []]);
});

it("tells local clients apart by their members, and not by the members' names", async () => {
  await using etcd = await startTestEtcd();
  await using other = await startTestEtcd();
  const work = async ({ server }: TestEtcd): Promise<void> => {
    const client = localClient({ members: [{ name: "default", services: () => server.services }] });
    onTestFinished(() => client.close());
    await new WorkQueue(client, "q").work(() => undefined, { replace: true }).ready;
  };
  for (const one of [etcd, other, other]) await work(one);
  await eventually("one worker was replaced", async () => (await workersOf(other.client)) === 1);
  expect(await workersOf(etcd.client)).toBe(1);
});

it("lets a campaign replace no call of runWhileLeader", async () => {
  await using etcd = await startTestEtcd();
  const election = async () => (await openSession(etcd.client)).election("e");
  await (await election()).campaign("first");
  const result = runWhileLeader(etcd.client, "e", () => "led");
  await eventually("it campaigns", async () => (await etcd.client.count("e/", { prefix: true })) === 2);
  await (await election()).campaign("new", { replace: true });
  expect(await result).toBe("led");
});

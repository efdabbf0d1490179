/**
 * The data directories of a released `joinCluster` open with the same options, and the
 * application's work continues. The replicas are used only through the public API.
 */
import { once } from "node:events";
import { existsSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { describe, expect, it, onTestFinished } from "vitest";
import { RateLimiter, type ScheduledRun, schedule, WorkQueue } from "../../src/client/concurrency/index.ts";
import { type EtcdClient, type JoinConfig, type JoinOptions, joinCluster, op, type Replica } from "../../src/index.ts";
import { recordIn } from "../modules/recovery/support.ts";
import { eventually } from "../support/waiting.ts";
import { Members, observed } from "./members.ts";
import type { PackedFiles } from "./packed-files.ts";
import { releasesFrom } from "./releases.ts";
import { BASE_PORT, clockAt, FOUNDERS, failoverConfig, HOURLY, inSyncConfig, LEFT, LOGINS, replicaConfig } from "./replica-config.ts";
import { sampleOf } from "./samples.ts";

/** Two hours after the recording. */
const clock = clockAt(() => 3.5);

/** A copy of the sample. A listener keeps other test runs on this machine off its fixed ports. */
async function unpack(sample: PackedFiles): Promise<string> {
  const lock = createServer();
  await eventually("no other test run uses the sample's ports", () => once(lock.listen(BASE_PORT, "127.0.0.1"), "listening"));
  const members = new Members();
  onTestFinished(async () => {
    lock.close();
    await members.close();
  });
  return members.unpack("sample", sample);
}

function start(config: JoinConfig, options: JoinOptions = {}): Promise<Replica> {
  const ending = new AbortController();
  const starting = joinCluster({ ...config, clock }, { readyTimeoutMs: 60_000, signal: ending.signal, ...options });
  onTestFinished(async () => {
    ending.abort();
    await (await starting.catch(() => undefined))?.close();
  });
  return starting;
}

function startFounders(directory: string): Promise<Replica[]> {
  return Promise.all(FOUNDERS.map((replica) => start(replicaConfig(directory, replica))));
}

async function valuesOf(client: EtcdClient, prefix: string): Promise<string[]> {
  return (await client.range(prefix, { prefix: true })).kvs.map(({ key, value }) => `${key} ${value}`);
}

/** Continues the application of `make/replicas.ts`. */
async function continueWork(client: EtcdClient): Promise<void> {
  const mails = new WorkQueue(client, "mails");
  expect(await mails.counts()).toMatchObject({ waiting: 3, delayed: 1, active: 0, dead: 1 });
  expect(await mails.deadLetters()).toMatchObject([{ id: "dead", value: "to dead", attempts: 1, error: "Error: no such mailbox" }]);
  await mails.add("a duplicate", { id: "waiting" });
  expect(await mails.retry("dead")).toBe(true);
  await using _worker = mails.work((job) => job.finish(op.put(`sent/${job.attempt}/${job.id}`, job.value)));
  await eventually("the due jobs have finished", async () => (await valuesOf(client, "sent/")).length >= 4);

  const report = (run: ScheduledRun): Promise<void> => run.finish(op.put(`reports/${run.scheduledAt.getUTCHours()}`, "continued"));
  await using _reports = schedule(client, "report", "0 * * * *", report, HOURLY);
  await eventually("the missed runs have finished", () => client.get("reports/3"));

  expect(await new RateLimiter(client, "logins", LOGINS).consume("jane")).toMatchObject({ allowed: true, remaining: 0 });
}

async function expectWorkDone(client: EtcdClient): Promise<void> {
  const sent = ["sent/1/dead to dead", "sent/1/delayed to delayed", "sent/1/waiting to waiting", "sent/2/failed to failed"];
  expect(await valuesOf(client, "sent/")).toEqual(sent);
  expect(await new WorkQueue(client, "mails").counts()).toMatchObject({ waiting: 0, delayed: 1, active: 0, dead: 0 });
  expect(await valuesOf(client, "reports/")).toEqual(["reports/1 released", "reports/2 continued", "reports/3 continued"]);
  expect(await new RateLimiter(client, "logins", LOGINS).consume("jane")).toMatchObject({ allowed: false });
  const code = await client.get("reset-code");
  expect((await client.leases.timeToLive(code?.lease ?? 0n))?.grantedTtlSeconds).toBeGreaterThanOrEqual(1_000_000);
}

describe.each(releasesFrom("8cbfb4d1"))("joinCluster on the data of %s", (release) => {
  it("reopens three replicas as the same members, and their jobs and schedules continue", async () => {
    const { sample, holds } = sampleOf("replicas", release);
    const directory = await unpack(sample);
    const replicas = await startFounders(directory);
    for (const replica of replicas) expect(await observed(replica, holds.data)).toEqual(holds.data);
    await continueWork((replicas[1] as Replica).client);
    await Promise.all(replicas.map((replica) => replica.close()));
    for (const { client } of await startFounders(directory)) await expectWorkDone(client);
  });

  it("reopens the store of a single machine, and its jobs and schedules continue", async () => {
    const { sample, holds } = sampleOf("single-machine", release);
    const dataDir = await unpack(sample);
    const replica = await start({ dataDir, listenClientUrls: ["http://127.0.0.1:0"] });
    expect(await observed(replica, holds.data)).toEqual(holds.data);
    await continueWork(replica.client);
    await replica.close();
    await expectWorkDone((await start({ dataDir })).client);
  });

  it("lets a replica that has left join its cluster again", async () => {
    const directory = await unpack(sampleOf("replicas", release).sample);
    const [founder] = await startFounders(directory);
    await founder?.client.put("after it left", "1");
    const returned = await start(replicaConfig(directory, LEFT));
    expect(returned.clusterId).toBe(founder?.clusterId);
    expect((await returned.client.get("after it left"))?.value).toBe("1");
  });

  it("does not let a replica that has left create a cluster, even as its own only peer", async () => {
    const config = replicaConfig(await unpack(sampleOf("replicas", release).sample), LEFT);
    await expect(start({ ...config, peers: config.address }, { readyTimeoutMs: 5000 })).rejects.toMatchObject({ reason: "not-ready" });
  });
});

describe.each(releasesFrom("fc63867c"))("a service of %s after a failover", (release) => {
  const { sample, holds } = sampleOf("recovered", release);
  const written = ["generation/1 before the failover", "generation/2 after the failover"];

  it("reopens as the same generation, which the volume of the older one joins", async () => {
    const directory = await unpack(sample);
    const { generation, timeMs } = await recordIn(`${directory}/bucket`);
    const replicas = await Promise.all([1, 2].map((replica) => start(failoverConfig(directory, replica))));
    for (const replica of replicas) expect(await observed(replica, holds.data)).toEqual(holds.data);
    await eventually("the record has a new heartbeat", async () => (await recordIn(`${directory}/bucket`)).timeMs !== timeMs);
    expect((await recordIn(`${directory}/bucket`)).generation).toEqual({ ...generation, number: 2 });

    const { client } = await start(failoverConfig(directory, 3));
    expect(await valuesOf(client, "generation/")).toEqual(written);
    expect(FOUNDERS.filter((replica) => existsSync(`${directory}/${replica}/member/kept-1/wal`))).toEqual(FOUNDERS);
    expect(await new WorkQueue(client, "mails").get(holds.jobId)).toMatchObject({ state: "waiting", value: "to a generated ID" });
  });

  it("is restored from its record and backup as the next generation, after all volumes are lost", async () => {
    const directory = await unpack(sample);
    for (const replica of FOUNDERS) rmSync(`${directory}/${replica}`, { recursive: true });
    const replicas = await Promise.all(FOUNDERS.map((replica) => start(failoverConfig(directory, replica))));
    for (const { client } of replicas) expect(await valuesOf(client, "generation/")).toEqual(written);
    const { generation } = await recordIn(`${directory}/bucket`);
    expect([generation?.number, generation?.replaces.length]).toEqual([3, 2]);
  });
});

describe.each(releasesFrom("f2ac547e"))("a service of %s with two of three replicas in sync", (release) => {
  const { sample, holds } = sampleOf("in-sync", release);
  const written = ["replicas/2 on the listed volumes", "replicas/3 on all volumes"];

  it("serves from those two without its bucket, and lists the third when both return", async () => {
    const directory = await unpack(sample);
    const bucket = `${directory}/bucket`;
    renameSync(bucket, `${bucket}-away`);
    writeFileSync(bucket, "");
    const [first, second] = await Promise.all([start(inSyncConfig(directory, 1)), start(inSyncConfig(directory, 2))]);
    expect([first.id, second.id].sort()).toEqual(holds.inSync);
    for (const replica of [first, second]) expect(await observed(replica, holds.data)).toEqual(holds.data);
    await first.client.put("without the bucket", "1", { timeoutMs: 60_000 });

    rmSync(bucket);
    renameSync(`${bucket}-away`, bucket);
    const third = await start(inSyncConfig(directory, 3));
    await eventually("the record lists the third replica", async () => (await recordIn(bucket)).inSync?.includes(third.id));
    expect(await valuesOf(third.client, "replicas/")).toEqual(written);
  });

  it("fails over from a listed volume with all writes", async () => {
    const directory = await unpack(sample);
    for (const replica of [1, 3]) rmSync(`${directory}/${replica}`, { recursive: true });
    const replicas = await Promise.all(FOUNDERS.map((replica) => start(inSyncConfig(directory, replica))));
    for (const { client } of replicas) expect(await valuesOf(client, "replicas/")).toEqual(written);
    expect((await recordIn(`${directory}/bucket`)).generation?.number).toBe(2);
  });

  it("does not fail over from the volume that is not listed", async () => {
    const config = inSyncConfig(await unpack(sample), 3);
    const ending = new AbortController();
    const statuses: string[] = [];
    const starting = start(config, { signal: ending.signal, onStatus: (status) => void statuses.push(status) });
    const outcome = starting.then(
      () => "serves",
      () => "never served",
    );
    try {
      await eventually("the replica waits", () => statuses.some((status) => status.includes("no in-sync replica responds, and those may")));
    } finally {
      ending.abort();
    }
    expect(await outcome).toBe("never served");
  });
});

describe.each(releasesFrom("f2ac547e"))("jobs with keys of %s", (release) => {
  it("keep their states, and continue in the order of each key after a crash", async () => {
    const { sample, holds } = sampleOf("keyed-jobs", release);
    const replica = await start({ dataDir: await unpack(sample), listenClientUrls: ["http://127.0.0.1:0"] });
    expect(await observed(replica, holds.data)).toEqual(holds.data);
    const { client } = replica;
    const bills = new WorkQueue(client, "bills", { onError: () => undefined });
    expect(await bills.counts()).toMatchObject({ waiting: 4, delayed: 1, active: 1, dead: 1 });
    expect(await bills.deadLetters()).toMatchObject([
      { id: "dead", key: "ann", error: "NonRetryableError: no such account", stack: expect.stringContaining("at bill (app.js:7:3)") },
    ]);
    expect(await bills.retry("dead")).toBe(true);

    const started: Record<string, string[]> = {};
    await using _worker = bills.work(
      async ({ key = "", value, attempt }) => {
        started[key] = [...(started[key] ?? []), `${value}, attempt ${attempt}`];
      },
      { concurrency: 4 },
    );
    const untilFinished = async (...ids: string[]): Promise<void> => {
      for (const id of ids) await eventually(`the job ${id} has finished`, async () => (await bills.get(id)) === undefined);
    };
    await untilFinished("dead", "failed", "delayed");
    const others = { ann: ["to dead, attempt 1"], bob: ["to failed, attempt 2"], eve: ["to delayed, attempt 1"] };
    // The crashed worker holds the remaining key until its lease ends.
    expect(started).toEqual(others);
    for (const { id } of holds.data.leases) await client.leases.revoke(id);
    await untilFinished("last");
    expect(started).toEqual({ ...others, "shop/joe doe": ["to running, attempt 2", "to next, attempt 1", "to last, attempt 1"] });
    expect(await bills.cancel("tomorrow")).toBe(true);
    expect(await bills.counts()).toMatchObject({ waiting: 0, delayed: 0, active: 0, dead: 0 });
  });
});

describe.each(releasesFrom("886ff241"))("a paused queue with ordered jobs of %s", (release) => {
  it("stays paused after a crash, and then continues in the order of each key", async () => {
    const { sample, holds } = sampleOf("ordered-jobs", release);
    const replica = await start({ dataDir: await unpack(sample), listenClientUrls: ["http://127.0.0.1:0"] });
    expect(await observed(replica, holds.data)).toEqual(holds.data);
    const { client } = replica;
    const bills = new WorkQueue(client, "bills", { onError: () => undefined });
    expect(await bills.get("dead")).toMatchObject({ state: "dead", key: "ann", metadata: { trace: "dead" } });

    const started: Record<string, string[]> = {};
    await using worker = bills.work(
      async ({ key = "", value, attempt }) => {
        started[key] = [...(started[key] ?? []), `${value}, attempt ${attempt}`];
      },
      { concurrency: 4 },
    );
    await worker.ready;
    expect([await bills.isPaused(), (await bills.get("plain"))?.state, started]).toEqual([true, "waiting", {}]);
    const untilFinished = async (...ids: string[]): Promise<void> => {
      for (const id of ids) await eventually(`the job ${id} has finished`, async () => (await bills.get(id)) === undefined);
    };
    await bills.resume();
    await untilFinished("plain", "after failed", "after postponed");
    const others = {
      "": ["to plain, attempt 1"],
      bob: ["to failed, attempt 2", "after failed, attempt 1"],
      eve: ["to postponed, attempt 1", "after postponed, attempt 1"],
    };
    // The dead job blocks one key, and the crashed worker holds another until its lease ends.
    expect(started).toEqual(others);
    expect(await bills.retry("dead")).toBe(true);
    for (const { id } of holds.data.leases) await client.leases.revoke(id);
    await untilFinished("after dead", "after running");
    expect(started).toEqual({
      ...others,
      ann: ["to dead, attempt 1", "after dead, attempt 1"],
      "shop/joe doe": ["to running, attempt 2", "after running, attempt 1"],
    });
    expect(await bills.counts()).toMatchObject({ waiting: 0, delayed: 0, active: 0, dead: 0 });
  });
});

describe.each(releasesFrom("c3d26bd7"))("an aborted job of %s", (release) => {
  it("does not run again after a crash", async () => {
    const { sample, holds } = sampleOf("aborted-job", release);
    const replica = await start({ dataDir: await unpack(sample), listenClientUrls: ["http://127.0.0.1:0"] });
    expect(await observed(replica, holds.data)).toEqual(holds.data);
    const bills = new WorkQueue(replica.client, "bills", { onError: () => undefined });
    const started: string[] = [];
    await using _worker = bills.work(({ id }) => started.push(id));
    for (const { id } of holds.data.leases) await replica.client.leases.revoke(id);
    await eventually("the job is dead", async () => (await bills.get("stubborn"))?.state === "dead");
    expect(started).toEqual([]);
  });
});

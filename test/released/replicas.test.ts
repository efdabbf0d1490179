/**
 * The data directories of a released `joinCluster` open with the same options, and the
 * application's work continues. The replicas are used only through the public API.
 */
import { once } from "node:events";
import { existsSync, rmSync } from "node:fs";
import { createServer } from "node:net";
import { describe, expect, it, onTestFinished } from "vitest";
import { RateLimiter, type ScheduledRun, schedule, WorkQueue } from "../../src/client/concurrency/index.ts";
import { type EtcdClient, type JoinConfig, type JoinOptions, joinCluster, op, type Replica } from "../../src/index.ts";
import { recordIn } from "../modules/recovery/support.ts";
import { eventually } from "../support/waiting.ts";
import { Members, observed } from "./members.ts";
import type { PackedFiles } from "./packed-files.ts";
import { releasesFrom } from "./releases.ts";
import { BASE_PORT, clockAt, FOUNDERS, failoverConfig, HOURLY, LEFT, LOGINS, replicaConfig } from "./replica-config.ts";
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

/** A closed worker stands in for one that has exited: neither releases its claims. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { openSession, runWhileLeader, type Session } from "../../../src/client/concurrency/index.ts";
import { type EtcdClient, localClient } from "../../../src/client/index.ts";
import { joinCluster, type Replica } from "../../../src/index.ts";
import { eventually } from "../../support/waiting.ts";

type Lock = (session: Session, name: string) => Promise<{ unlock(): Promise<unknown> }>;

const LONG = { ttlSeconds: 600 };
const mutex: Lock = (session, name) => session.mutex(name).lock();
const candidate: Lock = async (session, name) => {
  const leadership = await session.election(name).campaign("value");
  return { unlock: () => leadership.resign() };
};
const read: Lock = (session, name) => session.rwMutex(name).readLock();
const write: Lock = (session, name) => session.rwMutex(name).writeLock();

let dataDir: string;
let host: Replica;
/** Like the client of another machine, it cannot tell whether a worker has exited. */
let remote: EtcdClient;

beforeAll(async () => {
  dataDir = mkdtempSync(join(tmpdir(), "holdfast-abandoned-"));
  host = await joinCluster({ dataDir });
  remote = localClient({ members: [{ name: "host", services: () => host.services }] });
}, 60_000);

afterAll(async () => {
  remote.close();
  await host.close();
  rmSync(dataDir, { recursive: true });
});

function queued(name: string, count: number): Promise<unknown> {
  return eventually(`${name} has ${count} claims`, async () => (await remote.count(`${name}/`, { prefix: true })) === count);
}

/** A worker ends while it holds the lock and `waiter` waits for it. */
async function abandon(
  name: string,
  held: Lock,
  wanted: Lock,
  waiter: EtcdClient,
  identity?: string,
): Promise<{ served: Promise<unknown> }> {
  await using worker = await joinCluster({ dataDir });
  await held(await openSession(worker.client, { ...LONG, identity }), name);
  const served = wanted(await openSession(waiter), name).then((lock) => lock.unlock());
  await queued(name, 2);
  return { served };
}

describe.concurrent("the claim of a worker that has ended", { timeout: 20_000 }, () => {
  it.each([
    ["mutex", mutex, mutex],
    ["candidate", candidate, candidate],
    ["writer", write, write],
    ["reader", read, write],
  ])("is removed by a restarted %s that has another waiter ahead", async (name, own, other) => {
    const { served } = await abandon(name, own, other, remote);
    await own(await openSession(host.client), name);
    await served;
  });

  it("is removed if it has an identity", async () => {
    const { served } = await abandon("named", mutex, mutex, remote, "web-2");
    await mutex(await openSession(host.client, { identity: "web-3" }), "named");
    await served;
  });

  it("is removed by tryLock", async () => {
    const { served } = await abandon("try", mutex, mutex, remote);
    await (await openSession(host.client)).mutex("try").tryLock();
    await served;
  });

  it.each([
    ["early lock", mutex],
    ["early election", candidate],
  ])("is removed by a worker that was already waiting, but not earlier (%s)", async (name, lock) => {
    const worker = await joinCluster({ dataDir });
    await lock(await openSession(worker.client, LONG), name);
    const waiting = lock(await openSession(host.client), name);
    await expect((await openSession(remote)).mutex(name).lock({ timeoutMs: 700 })).rejects.toThrow();
    await queued(name, 2);
    await worker.close();
    await waiting;
  });

  it("stays if another process has adopted its lease and resumed the leadership", async () => {
    const worker = await joinCluster({ dataDir });
    const session = await openSession(worker.client, LONG);
    const { token } = await session.election("resumed").campaign("value");
    await worker.close();
    const resumed = await (await openSession(remote, { lease: session.lease.id })).election("resumed").campaign("value");
    const election = (await openSession(host.client)).election("resumed");
    await expect(election.campaign("other", { timeoutMs: 1200 })).rejects.toMatchObject({ reason: "deadline-exceeded" });
    expect([resumed.token, (await election.leader())?.token]).toEqual([token, token]);
  });

  it("is removed by runWhileLeader with another candidate ahead", async () => {
    const worker = await joinCluster({ dataDir });
    runWhileLeader(worker.client, "lead", () => new Promise(() => undefined), LONG).catch(() => undefined);
    await queued("lead", 1);
    const other = runWhileLeader(remote, "lead", () => "other");
    await queued("lead", 2);
    await worker.close();
    expect(await Promise.all([other, runWhileLeader(host.client, "lead", () => "own")])).toEqual(["other", "own"]);
  });
});

describe("the record of a candidate's process", () => {
  it("leaves the candidate's value as it is, and ends with the candidacy", async () => {
    const client = host.client.namespace("record/");
    const [first, second] = [await openSession(client), await openSession(client)];
    const leadership = await first.election("e").campaign("value");
    await expect(second.election("e").campaign("late", { timeoutMs: 200 })).rejects.toThrow();
    await queued("record/e", 1);
    expect((await client.get(leadership.key))?.value).toBe("value");
    await leadership.resign();
    expect(await client.count("", { prefix: true })).toBe(0);
  });

  it("is left out if the user may write only the election's keys", async () => {
    await using member = await joinCluster({ dataDir: join(dataDir, "roles"), bcryptCost: 4 });
    const { auth } = member.client;
    await auth.addRole("app");
    await auth.grantPermission("app", { type: "READWRITE", key: "e/", prefix: true });
    for (const name of ["root", "app"]) await auth.addUser(name, "pw").then(() => auth.grantRole(name, name));
    await auth.enable();
    await using worker = await joinCluster({ dataDir: join(dataDir, "roles"), credentials: { username: "app", password: "pw" } });
    const { client } = worker;
    const leadership = await (await openSession(client)).election("e").campaign("value");
    const next = (await openSession(client)).election("e").campaign("next");
    expect(await leadership.resign()).toBe(true);
    expect((await next).token).toBeGreaterThan(leadership.token);
  });
});

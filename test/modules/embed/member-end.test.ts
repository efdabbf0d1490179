/** What recipes do when their embedded member, or the process that held a lock, has ended. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, expect, it, onTestFinished } from "vitest";
import { openSession, Queue, runWhileLeader, schedule, WorkQueue } from "../../../src/client/concurrency/index.ts";
import { sharedEmbeddingOf } from "../../../src/embed/handle/embedding.ts";
// Loaded here, so that transforming the server does not count against the first test.
import "../../../src/embed/start-replica.ts";
import { type EtcdServer, joinCluster, startEtcd } from "../../../src/index.ts";
import { eventually } from "../../support/waiting.ts";

const never = (): Promise<never> => new Promise(() => undefined);

function newDirectory(): string {
  const directory = mkdtempSync(join(tmpdir(), "holdfast-member-end-"));
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
  return directory;
}

/** Starts the recipes that wait indefinitely, and records how each of them ends. */
async function startRecipes({ client }: EtcdServer): Promise<{ ends: string[]; close(): Promise<unknown> }> {
  const ends: string[] = [];
  const record = (name: string) => (error: unknown) => void ends.push(`${name}: ${(error as { reason: string }).reason}`);
  new Queue(client, "items").dequeue().catch(record("dequeue"));
  const queue = new WorkQueue(client, "q", { onError: record("worker") });
  const workers = [queue.work(never), schedule(client, "s", "@yearly", never, { onError: record("schedule") })];
  await new Promise<void>((resolve) => {
    const lead = ({ signal }: { signal: AbortSignal }): Promise<unknown> => {
      resolve();
      return new Promise((stop) => signal.addEventListener("abort", stop));
    };
    runWhileLeader(client, "e", lead, { ttlSeconds: 600 }).catch(record("leader"));
  });
  await Promise.all(workers.map(({ ready }) => ready));
  return { ends, close: () => Promise.all(workers.map((worker) => worker.close())) };
}

describe("recipes on an embedded member", { timeout: 60_000 }, () => {
  const all = (reason: string): string[] => ["dequeue", "leader", "schedule", "worker"].map((name) => `${name}: ${reason}`);

  it("stop and report once when the member has failed", async () => {
    const dataDir = newDirectory();
    await using _host = await joinCluster({ dataDir });
    await using member = await joinCluster({ dataDir });
    const { ends, close } = await startRecipes(member);
    rmSync(dataDir, { recursive: true });
    const failure = await member.failed;
    await eventually("all recipes have ended", () => ends.length >= 4);
    await close();
    expect(ends.sort()).toEqual(all("server-failed"));

    const { client } = member;
    await expect(new Queue(client, "items").dequeue()).rejects.toBe(failure);
    await expect(runWhileLeader(client, "e", never)).rejects.toBe(failure);
    await expect(schedule(client, "s", "@yearly", never, { onError: () => undefined }).ready).rejects.toBe(failure);
  });

  it("stop and report once when the member is closed", async () => {
    await using server = await startEtcd({ inMemory: true, listenClientUrls: [], listenPeerUrls: [] });
    await server.ready;
    const { ends, close } = await startRecipes(server);
    await server.close();
    await eventually("all recipes have ended", () => ends.length >= 4);
    await close();
    expect(ends.filter((end) => !end.startsWith("leader")).sort()).toEqual(all("client-closed").filter((end) => !end.startsWith("leader")));
  });
});

describe("the client of joinCluster", { timeout: 60_000 }, () => {
  it("takes over a lock from before a restart, but not from a running worker", async () => {
    const dataDir = newDirectory();
    await using before = await joinCluster({ dataDir });
    await (await openSession(before.client, { ttlSeconds: 600 })).mutex("l").lock();
    await before.close();

    await using host = await joinCluster({ dataDir });
    await using worker = await joinCluster({ dataDir });
    expect(await (await openSession(worker.client)).mutex("l").tryLock()).toBeDefined();
    expect(await (await openSession(host.client)).mutex("l").tryLock()).toBeUndefined();
  });

  it("counts a process as gone only if it can prove that", () => {
    const embedding = sharedEmbeddingOf({ id: "1", failed: never() });
    const [pid, place, scope] = embedding.process.split("@");
    const mayLive = (...parts: unknown[]): boolean => embedding.mayBeAnotherLiveProcess(parts.join("@"));
    const exited = 2 ** 30;
    expect(mayLive(exited, place, "other")).toBe(false);
    expect(mayLive(pid, place, scope)).toBe(false);
    expect(mayLive(process.ppid, place, "other"), "another worker").toBe(true);
    expect(mayLive(pid, place, "other"), "another thread").toBe(true);
    expect(mayLive(exited, `${place}1`, "other"), "another container with this host name").toBe(true);
  });
});

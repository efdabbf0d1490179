/** What lies among the keys of a recipe, or in a view, and is not what one expects. */
import { afterAll, beforeAll, describe, expect, it, vi } from "vitest";
import { leaderOf, observeLeader, openSession, withLock } from "../../../src/client/concurrency/index.ts";
import { json } from "../../../src/client/index.ts";
import { startTestCluster, startTestEtcd, useTestEtcd } from "../../../src/testing/index.ts";
import { eventually } from "../../support/waiting.ts";
import { failureOf } from "./support.ts";

const etcd = useTestEtcd({ before: beforeAll, after: afterAll });

describe("foreign keys under a lock's prefix", () => {
  it("block neither locks nor elections, and are reported once", async () => {
    const warnings = vi.spyOn(process, "emitWarning").mockImplementation(() => undefined);
    const { client } = etcd();
    await using session = await openSession(client, { ttlSeconds: 30 });
    // More of them than are looked at in one go, a few with the lease of somebody else, and one
    // whose name could be a lease.
    for (let i = 0; i < 30; i++) await client.put(`jobs/item-${i}`, "x");
    const { id } = await client.leases.grant({ ttlSeconds: 30 });
    await client.put("jobs/beef", "x");
    await client.put("jobs/registered", "x", { lease: id });
    const held = await session.mutex("jobs").lock({ timeoutMs: 10_000 });
    expect(await withLock(client, "other", () => 7)).toBe(7);
    await using second = await openSession(client, { ttlSeconds: 30 });
    expect(await second.mutex("jobs").tryLock()).toBeUndefined();
    expect((await failureOf(second.mutex("jobs").lock({ timeoutMs: 50 }))).reason).toBe("deadline-exceeded");
    await held.unlock();
    // The attempt before is still being taken back.
    await (await second.mutex("jobs").lock({ timeoutMs: 10_000 })).unlock();

    expect(await leaderOf(client, "jobs")).toBeUndefined();
    const leadership = await session.election("jobs").campaign("me", { timeoutMs: 10_000 });
    expect(await leaderOf(client, "jobs")).toMatchObject({ value: "me", token: leadership.token });
    for await (const { value } of observeLeader(client, "jobs")) {
      expect(value).toBe("me");
      break;
    }
    await leadership.resign();
    const texts = warnings.mock.calls.map(([text]) => String(text));
    warnings.mockRestore();
    expect(texts.filter((text) => text.includes('"jobs/'))).toHaveLength(2); // One a session.
    await client.leases.revoke(id);
  });
});

describe("a view", () => {
  it("keeps the last value that it could read, names the key, and continues", async () => {
    const { client } = etcd();
    const typed = client.withValues(json<{ n: number }>());
    await client.put("settings/a", '{"n":1}');
    await client.put("settings/bad-from-the-start", "{");
    const told: string[] = [];
    await using view = typed.view("settings/", { onUndecodable: (error) => told.push(error.message) });
    await view.ready;
    expect(view.list().map(({ key, value }) => [key, value.n])).toEqual([["settings/a", 1]]);
    await client.put("settings/a", "not json");
    const { revision } = await client.put("settings/b", '{"n":2}');
    await view.atLeast(revision);
    expect([view.get("settings/a")?.value.n, view.get("settings/b")?.value.n, view.open]).toEqual([1, 2, true]);
    expect(told).toEqual([expect.stringContaining('"settings/bad-from-the-start"'), expect.stringContaining('"settings/a"')]);
    // Revisions without an event are confirmed by counting keys, the unreadable ones, too.
    await view.atLeast((await client.put("elsewhere", "x")).revision, { timeoutMs: 10_000 });
    await client.put("settings/a", '{"n":3}');
    await view.atLeast((await client.delete("settings/bad-from-the-start")).revision);
    expect(view.get("settings/a")?.value.n).toBe(3);
    await view.atLeast((await client.put("elsewhere", "y")).revision, { timeoutMs: 10_000 });
  });
});

describe("closing and aborting", () => {
  it("end watch loops, and the errors of aborted calls are recognizable by name", async () => {
    const own = await startTestEtcd({ listen: true });
    const { client } = own;
    const loop = (async () => {
      for await (const _ of client.watch("a"));
      return "over";
    })();
    const controller = new AbortController();
    const watch = client.watch("a", { signal: controller.signal });
    const aborted = failureOf(watch.next());
    controller.abort();
    expect(await aborted).toMatchObject({ name: "AbortError", reason: "canceled", cause: controller.signal.reason });
    expect(await failureOf(client.get("a", { signal: AbortSignal.abort() }))).toMatchObject({ name: "AbortError", reason: "canceled" });
    client.close();
    expect(await loop).toBe("over");
    await own.close();
  });

  it("take at most the lease's TTL without a quorum, and keep the callback's result or error", async () => {
    const cluster = await startTestCluster();
    const { client } = cluster;
    const session = await openSession(client, { ttlSeconds: 2 });
    const outcomes: unknown[] = [];
    const alone = async <T>(outcome: () => T): Promise<T> => {
      for (const name of cluster.names.slice(1)) await cluster.kill(name);
      return outcome();
    };
    const broken = (): never => {
      throw new Error("the program's own");
    };
    outcomes.push(await withLock(client, "l", () => alone(() => "result"), { ttlSeconds: 2 }));
    for (const name of cluster.names.slice(1)) await cluster.start(name);
    outcomes.push(await withLock(client, "l", () => alone(broken), { ttlSeconds: 2 }).catch((error: Error) => error.message));
    expect(outcomes).toEqual(["result", "the program's own"]);
    await session.end();
    await eventually("the lease is over", () => session.lost.aborted);
    await cluster.close();
  });
});

import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { stm, type Transaction } from "../../../src/client/concurrency/index.ts";
import { op } from "../../../src/client/index.ts";
import { startTestCluster, useTestEtcd } from "../../../src/testing/index.ts";
import { eventually } from "../../support/waiting.ts";
import { failureOf, faultyClient } from "./support.ts";

const etcd = useTestEtcd({ before: beforeAll, after: afterAll });

describe("a write during the commit", () => {
  it.each<[string, (tx: Transaction) => void]>([
    ["put", (tx) => tx.put("late", "")],
    ["delete", (tx) => tx.delete("late")],
    ["do", (tx) => tx.do(op.delete("late"))],
  ])("throws from %s", async (_, write) => {
    let transaction: Transaction;
    let late: Promise<unknown> | undefined;
    const loseAnswer = (): boolean => {
      late = (async () => write(transaction))().catch((error) => error);
      return false;
    };
    await using client = faultyClient(etcd(), { loseAnswer });
    await stm(client, (tx) => {
      transaction = tx;
      tx.put("order", "");
    });
    expect(await late).toMatchObject({ reason: "invalid-use", message: expect.stringContaining("await") });
  });
});

describe("keepLease", () => {
  it("keeps the stored key's lease", async () => {
    const { client } = etcd();
    await client.put("session", "new", { ttlSeconds: 60 });
    const lease = (await client.get("session"))?.lease;
    await stm(client, (tx) => tx.put("session", "verified", { keepLease: true }));
    expect(await client.get("session")).toMatchObject({ value: "verified", lease });
  });

  it("keeps the TTL of the transaction's own write", async () => {
    await stm(etcd().client, (tx) => {
      tx.put("own", "1", { ttlSeconds: 60 });
      tx.put("own", "2", { keepLease: true });
      tx.put("own", "3", { keepLease: true });
    });
    expect(await etcd().client.get("own")).toMatchObject({ value: "3", lease: expect.toSatisfy((lease) => lease !== 0n) });
  });

  it("rejects a key that is missing, or that the transaction has deleted", async () => {
    const { client } = etcd();
    await client.put("deleted", "");
    for (const key of ["missing", "deleted"]) {
      const writing = stm(client, (tx) => {
        tx.delete("deleted");
        tx.put(key, "", { keepLease: true });
      });
      expect((await failureOf(writing)).reason).toBe("key-not-found");
    }
  });
});

describe("retries", { timeout: 30_000 }, () => {
  it("all end without a quorum", async () => {
    await using cluster = await startTestCluster();
    const leader = await cluster.leader();
    const others = cluster.names.filter((name) => name !== leader);
    const client = cluster.newClient(leader);
    let [runs, ended] = [0, 0];
    const sell = async (tx: Transaction): Promise<void> => {
      const sold = Number((await tx.get("sold")) ?? 0);
      if (++runs === 202) cluster.partition([leader], others);
      tx.put("sold", String(sold + 1));
    };
    for (let i = 0; i < 200; i++) void Promise.allSettled([stm(client, sell)]).then(() => ended++);
    await eventually("the retries have begun", () => runs >= 202);
    for (let i = 0; i < 18; i++) await cluster.advance(5000);
    expect(ended).toBe(200);
  });

  it("run concurrently if they only read the same key", async () => {
    const { client } = etcd();
    let [reads, retries] = [0, 0];
    const changed = eventually("all have read", () => reads >= 100).then(() => client.put("config", ""));
    const calls = Array.from({ length: 100 }, (_, index) =>
      stm(client, async (tx) => {
        const isRetry = (await tx.get("config")) !== undefined;
        tx.put(`result/${index}`, "");
        reads += 1;
        if (!isRetry) return void (await changed);
        retries += 1;
        await eventually("all retries run", () => retries === 100);
      }),
    );
    expect((await Promise.all(calls)).map(({ attempts }) => attempts)).toEqual(Array(100).fill(2));
  });

  it("run one at a time if they write into a range that they read", async () => {
    const add = (index: number) => stm(etcd().client, async (tx) => tx.put(`team/${index}`, `${(await tx.range("team/")).length}`));
    const results = await Promise.all(Array.from({ length: 20 }, (_, index) => add(index)));
    expect(results.reduce((sum, { attempts }) => sum + attempts, 0)).toBeLessThan(60);
  });

  it("follow the compaction of the transaction's revision, but not the function's own error", async () => {
    const { client } = etcd();
    const compact = async (): Promise<unknown> => client.compact((await client.put("filler", "")).revision);
    let runs = 0;
    const overtaken = await stm(client, async (tx) => {
      await tx.get("a");
      if (++runs === 1) await compact();
      await tx.get("b");
    });
    expect(overtaken.attempts).toBe(2);
    const own = stm(client, (tx) => tx.get("a").then(() => client.get("a", { revision: 1 })), { attemptsMax: 3 });
    expect((await failureOf(own)).reason).toBe("compacted");
  });
});

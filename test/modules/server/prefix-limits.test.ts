/** Limits of prefixes, on real members. */
import { describe, expect, it, onTestFinished, vi } from "vitest";
import * as api from "../../../src/api/index.ts";
import { Queue, WorkQueue } from "../../../src/client/concurrency/index.ts";
import { grpc } from "../../../src/client/grpc/index.ts";
import { compare, createClient, type EtcdClient, mayHaveHappened, op } from "../../../src/client/index.ts";
import { LIMITS_FOLDER, type PrefixLimit } from "../../../src/layouts/prefix-limit.ts";
import { startTestEtcd } from "../../../src/testing/index.ts";
import { DEFAULT_TIMEOUTS, startCluster } from "../../support/cluster.ts";
import { eventually } from "../../support/waiting.ts";

const KB = "x".repeat(1000);
const setLimit = (client: EtcdClient, prefix: string, limit: PrefixLimit): Promise<unknown> =>
  client.put(LIMITS_FOLDER + prefix, JSON.stringify(limit));
const outcomeOf = (call: Promise<unknown>): Promise<string> =>
  call.then(
    () => "ok",
    ({ reason }) => reason,
  );

async function started(): Promise<{ client: EtcdClient; endpoints: readonly string[] }> {
  const etcd = await startTestEtcd({ listen: true });
  onTestFinished(() => etcd.close());
  return etcd;
}

/** Returns the number of accepted writes, and the error of the next. */
async function untilRejected(write: (n: number) => Promise<unknown>): Promise<[number, Error]> {
  for (let n = 0; n < 5000; n += 1) {
    const error = await write(n).then(
      () => undefined,
      (thrown: Error) => thrown,
    );
    if (error !== undefined) return [n, error];
  }
  throw new Error("no write was rejected");
}

describe("a limited prefix", { timeout: 60_000 }, () => {
  it.each([
    ["HTTP", undefined],
    ["gRPC", grpc()],
  ])("rejects a write over %s, and nothing else changes", async (_, transport) => {
    await using client = createClient({ endpoints: (await started()).endpoints, transport });
    await setLimit(client, "a/", { bytes: 10_000 });
    const [accepted, error] = await untilRejected((n) => client.put(`a/${n}`, KB));
    const message = 'holdfast: the prefix "a/" has reached its limit of 10000 bytes; delete keys and compact, or raise the limit';
    expect([accepted, error, mayHaveHappened(error)]).toMatchObject([9, { reason: "prefix-limit", grpcCode: 9, message }, false]);
    expect(await outcomeOf(client.txn().do(op.put("b", ""), op.put("a/new", KB)).commit())).toBe("prefix-limit");
    expect([await client.get("b"), await client.maintenance.alarms(), await outcomeOf(client.put("a0", KB))]).toEqual([
      undefined,
      [],
      "ok",
    ]);
    expect(await outcomeOf(client.put(`${LIMITS_FOLDER}a/`, '{"byte":1}'))).toBe("invalid-limit");
    await client.delete(`${LIMITS_FOLDER}a/`, { prefix: false });
    expect(await outcomeOf(client.put("a/new", KB))).toBe("ok");
  });

  it("counts concurrent writes, also under nested limits", async () => {
    const { client } = await started();
    await setLimit(client, "a/", { keys: 30 });
    await setLimit(client, "a/b/", { keys: 10 });
    const create = async (prefix: string): Promise<number> =>
      (await Promise.all(Array.from({ length: 100 }, (_, n) => outcomeOf(client.put(prefix + n, ""))))).filter((one) => one === "ok")
        .length;
    expect([await create("a/b/"), await create("a/"), await create("a/b/")]).toEqual([10, 20, 10]);
  });

  it("rejects a transaction if any of its branches would grow the prefix", async () => {
    const { client } = await started();
    await setLimit(client, "a/", { keys: 1 });
    const create = client.txn().if(compare.absent("a/k")).do(op.put("a/k", ""));
    expect([(await create.commit()).succeeded, (await create.commit()).succeeded]).toEqual([true, false]);
    const never = op.txn({ if: [compare.absent("a/k")], do: [op.put("a/other", "")] });
    const calls = [client.txn().if(compare.absent("a/k")).do(op.put("a/other", "")).commit(), client.txn().else(never).commit()];
    expect(await Promise.all(calls.map(outcomeOf))).toEqual(["prefix-limit", "prefix-limit"]);
  });

  it("counts the deletion of a range", async () => {
    const { client } = await started();
    for (const key of ["a/old/1", "a/old/2"]) await client.put(key, KB);
    await setLimit(client, "a/", { keys: 2, bytes: 2200 });
    expect(
      await outcomeOf(
        client
          .txn()
          .do(op.delete("a/old/", { prefix: true }), op.put("a/new", KB))
          .commit(),
      ),
    ).toBe("ok");
  });

  it("stops a loop that rewrites one key, until a compaction", async () => {
    const { client } = await started();
    await setLimit(client, "", { bytes: 21_000 });
    const rewrite = () => untilRejected(() => client.put("blob", KB));
    const [accepted, { message }] = await rewrite();
    expect([accepted, message]).toEqual([19 + 3, expect.stringContaining("because of its history; writes resume after a compaction")]);
    // Kubernetes compacts at an old revision, which must also allow new updates.
    await client.compact(2);
    expect((await rewrite())[0]).toBe(3);
    const { revision } = await client.put("compact_rev_key", "1");
    await setLimit(client, "", { bytes: 21_001 });
    await client.compact(revision);
    expect((await rewrite())[0]).toBe(18 + 3);
  });

  it("can be emptied, even far beyond its limit", async () => {
    const { client } = await started();
    const queue = new Queue(client, "a/queue");
    for (let n = 0; n < 50; n += 1) await client.put(`a/${n}`, KB);
    await queue.enqueue("item");
    await setLimit(client, "a/", { bytes: 1000, keys: 1 });
    expect(await outcomeOf(client.put("a/0", KB + KB))).toBe("prefix-limit");
    for (let n = 0; n < 50; n += 1) {
      for (const mark of ["deleted", "finalized"]) await client.put(`a/${n}`, KB + mark);
      await client
        .txn()
        .do(op.delete(`a/${n}`), op.put(`a/moved-${n}`, KB))
        .commit();
      await client.delete(`a/moved-${n}`);
    }
    expect([(await queue.dequeue()).value, await client.count("a/", { prefix: true })]).toEqual(["item", 0]);
  });

  it("stops a loop that deletes as much as it puts, at one ceiling for all members, also after a restart", async () => {
    await using cluster = await startCluster(["a", "b"], DEFAULT_TIMEOUTS);
    const [{ client }, other] = [cluster.member("a"), cluster.member("b")];
    const value = KB.repeat(100);
    await setLimit(client, "a/", { bytes: 200_000 });
    const [accepted] = await untilRejected((n) =>
      client
        .txn()
        .do(op.delete(`a/${n - 1}`), op.put(`a/${n}`, value))
        .commit(),
    );
    expect(accepted).toBe(20);
    await other.client.revision();
    const next = (through: EtcdClient) => outcomeOf(through.txn().do(op.delete("a/19"), op.put("a/20", value)).commit());
    expect(await next(other.client)).toBe("prefix-limit");
    await cluster.stop("b");
    const restarted = await cluster.start("b");
    await restarted.ready;
    expect(await next(restarted.client)).toBe("prefix-limit");
  });

  it.each<[PrefixLimit]>([[{ bytes: 50_000 }], [{ keys: 100 }]])("rejects new jobs at %j, and runs those that it has", async (limit) => {
    const { client } = await started();
    await setLimit(client, "tenant/", limit);
    const queue = new WorkQueue(client.namespace("tenant/"), "mails", { backoffMs: 1, onError: () => undefined });
    const [accepted, error] = await untilRejected((n) => queue.add("x", n % 3 === 0 ? {} : { key: `k${n % 5}`, ordered: n % 3 === 1 }));
    expect([accepted > 10, error]).toMatchObject([true, { reason: "prefix-limit" }]);
    let finished = 0;
    await using _worker = queue.work(({ attempt }) => {
      if (attempt === 1) throw new Error("once");
      finished += 1;
    });
    await eventually("all jobs have run", () => finished === accepted);
  });

  it("is changed only by an administrator, and reveals nothing to other users", async () => {
    const { client, endpoints } = await started();
    const grants = { root: "", all: "", tenant: "a/mine/" };
    for (const [name, key] of Object.entries(grants)) {
      await client.auth.addUser(name, "password");
      await client.auth.addRole(name);
      await client.auth.grantPermission(name, { type: "READWRITE", key, prefix: true });
      await client.auth.grantRole(name, name);
    }
    for (const key of ["a/mine/1", "a/secret/1"]) await client.put(key, "v");
    await client.auth.enable();
    const [root, all, tenant] = Object.keys(grants).map((username) => {
      const one = createClient({ endpoints, credentials: { username, password: "password" } });
      onTestFinished(() => one.close());
      return one;
    }) as [EtcdClient, EtcdClient, EtcdClient];
    expect(await outcomeOf(all.delete("holdfast/", { prefix: true }))).toBe("ok");
    await setLimit(root, "a/", { keys: 2 });
    const nested = op.txn({ do: [op.delete(`${LIMITS_FOLDER}a/`, { prefix: false })] });
    const guess = tenant
      .txn()
      .if(compare.value("a/secret/1", "=", "v"))
      .do(op.put("a/mine/2", ""));
    const calls = [
      setLimit(all, "a/", { keys: 9 }),
      all.delete("", { prefix: true }),
      all.txn().do(nested).commit(),
      guess.commit(),
      tenant.put("a/2", ""),
    ];
    expect(await Promise.all(calls.map(outcomeOf))).toEqual(calls.map(() => "permission-denied"));
    expect(await outcomeOf(tenant.put("a/mine/2", ""))).toBe("prefix-limit");

    const post = async (path: string, body: object, authorization = ""): Promise<Record<string, string>> =>
      (
        await fetch(`${endpoints[0]}/v3/${path}`, { method: "POST", body: JSON.stringify(body), headers: { authorization } })
      ).json() as never;
    const { token } = await post("auth/authenticate", { name: "tenant", password: "password" });
    const seen = await post("holdfast/usage", {}, token);
    expect(seen).toMatchObject({
      partial: true,
      total: { keys: "1" },
      folders: [{ key: btoa("a/mine/") }],
      keys: [{ key: btoa("a/mine/1") }],
    });
    expect(seen.limits).toBeUndefined();
    expect((await post("holdfast/usage", { prefix: btoa("a/secret/") }, token)).message).toContain("permission denied");
  });
});

it("proposes cleanup that shares a key together", async () => {
  await using cluster = await startCluster(["a", "b"], DEFAULT_TIMEOUTS);
  const leader = await cluster.leader();
  const { client } = leader;
  await setLimit(client, "a/", { keys: 11 });
  await Promise.all(Array.from({ length: 11 }, (_, n) => client.put(`a/${n}`, "")));
  // Without a quorum nothing commits, so a transaction that waits for another is not proposed.
  await cluster.stop(cluster.names.find((name) => name !== leader.name) as string);
  for (let n = 0; n < 10; n += 1)
    void outcomeOf(
      client
        .txn()
        .do(op.delete(`a/${n}`), op.put(`a/done/${n}`, ""), op.put("a/10", ""))
        .commit(),
    );
  await eventually("ten pending proposals", async () => /^etcd_server_proposals_pending 10$/m.test(await leader.metrics.text()));
});

it("reads only the limit that has changed", async () => {
  await using etcd = await startTestEtcd();
  const { client, server } = etcd;
  await Promise.all(Array.from({ length: 100 }, (_, n) => setLimit(client, `a/${n}/`, { keys: 1 })));
  const listed = await server.services.diagnostics.usage(api.UsageRequest.create({ limitsOnly: true }), {});
  expect([listed.limits.length, listed.total?.keys]).toEqual([100, 0]);
  const reads = vi.spyOn(server.server.store.reads, "range");
  await setLimit(client, "a/", { keys: 1 });
  expect([await outcomeOf(client.put("a/1/k", "")), await outcomeOf(client.put("a/2/k", ""))]).toEqual(["ok", "prefix-limit"]);
  // Its three keys, before and after the ceiling is stored.
  expect(reads.mock.settledResults.map(({ value }) => value.kvs.length)).toEqual([1, 0, 0, 1, 1, 0]);
  await client.maintenance.removeLimit("a/");
  expect([await outcomeOf(client.put("a/2/k", "")), await outcomeOf(client.put("a/2/l", ""))]).toEqual(["ok", "prefix-limit"]);
});

it("counts a key once that many clients create concurrently", async () => {
  await using cluster = await startCluster(["a", "b"], DEFAULT_TIMEOUTS);
  const { client } = await cluster.leader();
  await setLimit(client, "a/", { keys: 3 });
  await client.put("a/other", "");
  const create = () => outcomeOf(client.txn().if(compare.absent("a/lock")).do(op.put("a/lock", "")).commit());
  expect(new Set(await Promise.all(Array.from({ length: 30 }, create)))).toEqual(new Set(["ok"]));
}, 60_000);

it("accepts more concurrent updates than the ceiling has keys", async () => {
  const { client } = await started();
  await setLimit(client, "a/", { keys: 1 });
  await client.put("a/k", "");
  expect(new Set(await Promise.all(Array.from({ length: 1100 }, () => outcomeOf(client.put("a/k", "")))))).toEqual(new Set(["ok"]));
});

it("delays no write outside the limits while it reads many of them", async () => {
  await using etcd = await startTestEtcd({ config: { maxTxnOps: 300 } });
  const { client, server } = etcd;
  const { reads } = server.server.store;
  const [range, isRead] = [reads.range.bind(reads), Promise.withResolvers<void>()];
  const spy = vi.spyOn(reads, "range").mockImplementationOnce((...given) => isRead.promise.then(() => range(...given)));
  const setting = client
    .txn()
    .do(...Array.from({ length: 300 }, (_, n) => op.put(`${LIMITS_FOLDER}a/${n}/`, '{"bytes":1}')))
    .commit();
  await eventually("the member reads the first limit", () => spy.mock.calls.length > 0);
  const limited = outcomeOf(client.put("a/299/k", ""));
  const unlimited = await outcomeOf(client.put("a/300/k", ""));
  isRead.resolve();
  await setting;
  expect([unlimited, await limited]).toEqual(["ok", "prefix-limit"]);
}, 60_000);

/** A mistake in the options of a call is an error, and nothing is sent. */
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { Counter, openSession, stm, withLock } from "../../../src/client/concurrency/index.ts";
import { compare, createClient, type EtcdClient, op } from "../../../src/client/index.ts";
import { useTestEtcd } from "../../../src/testing/index.ts";

const etcd = useTestEtcd({ before: beforeAll, after: afterAll });
const invalidUse = (message: string): object => ({ reason: "invalid-use", message: expect.stringContaining(message) });
const ONE_LEASE = "pass only one of ttlSeconds, lease and keepLease";

describe("invalid options", () => {
  it.each<[string, (client: EtcdClient) => Promise<unknown>]>([
    ["put has no option ttl; did you mean ttlSeconds?", (client) => client.put("k", "", { ttl: 5 } as object)],
    ["the options of put must be an object, not a number", (client) => client.put("k", "", 60 as never)],
    [ONE_LEASE, (client) => client.put("k", "", { ttlSeconds: 5, lease: 1n })],
    [ONE_LEASE, (client) => client.put("k", "", { ttlSeconds: 5, keepLease: true })],
    [ONE_LEASE, (client) => client.put("k", "", { lease: 1n, keepLease: true })],
    [ONE_LEASE, (client) => client.touch("k", { ttlSeconds: 5, lease: 1n })],
    ['retry must be one of "safe", "always", "never", not true', (client) => client.put("k", "", { retry: true as never })],
    ["get has no option prefix; valid options are revision, ", (client) => client.get("k", { prefix: true } as object)],
    ['timeoutMs must be a number of milliseconds, not "5s"', (client) => client.get("k", { timeoutMs: "5s" as never })],
    ['prefix must be true or false, not "false"', (client) => client.delete("k", { prefix: "false" as never })],
    ['"descending", not "desc"', (client) => client.range("k", { sort: { by: "key", order: "desc" as never } })],
    ["did you mean pageSize?", (client) => client.pages("k", { prefix: true, pagesize: 1 } as object).next()],
    ["history has no option limit", (client) => client.history("k", { limit: 1 } as object)],
    ["deleted has no option limit", (client) => client.deleted("k", { limit: 1 } as object)],
    ["grant has no option ttl", (client) => client.leases.grant({ ttl: 5 } as never)],
    ["Status has no option timeout; did you mean timeoutMs?", (client) => client.maintenance.status({ timeout: 5 } as object)],
    ['"READWRITE", not "write"', (client) => client.auth.grantPermission("r", { key: "k", type: "write" as never })],
    ["withLock has no option ttl", (client) => withLock(client, "lock", () => undefined, { ttl: 5 } as object)],
    ["pass only one of lease and ttlSeconds", (client) => openSession(client, { lease: 1n, ttlSeconds: 5 })],
    ["isolation must be one of", (client) => stm(client, (tx) => tx.put("k", ""), { isolation: "snapshot" as never })],
    ["has no option ttl", (client) => stm(client, (tx) => tx.put("k", "", { ttl: 5 } as object))],
    ["tx.get has no option revision", (client) => stm(client, (tx) => tx.get("k", { revision: 1 } as never))],
    ['only the key "users/"', (client) => client.auth.grantPermission("r", { key: "users/", type: "READ" })],
    ["add has no option timeout", (client) => new Counter(client, "n").add(1, { timeout: 5 } as object)],
  ])("reject the promise: %s", async (message, call) => {
    const { client } = etcd();
    const before = [await client.revision(), await client.leases.list()];
    await expect(call(client)).rejects.toMatchObject(invalidUse(message));
    expect([await client.revision(), await client.leases.list()]).toEqual(before);
  });

  it.each<[string, (client: EtcdClient) => unknown]>([
    ["watch has no option revision; did you mean fromRevision?", (client) => client.watch("k", { revision: 1 } as object)],
    ['only must be one of "puts", "deletes", not "put"', (client) => client.watch("k", { only: "put" as never })],
    ['must be one of "=", "!=", ">", "<", not "=="', () => compare.value("k", "==" as never, "")],
    ["compare has no option Prefix; did you mean prefix?", () => compare.absent("k", { Prefix: true } as object)],
    ["op.delete has no option prevKv; did you mean previous?", () => op.delete("k", { prevKv: true } as object)],
    ["op.txn has no option then; did you mean do?", () => op.txn(JSON.parse('{ "then": [] }'))],
    [ONE_LEASE, () => op.put("k", "", { ttlSeconds: 5, keepLease: true })],
  ])("throw where there is no promise: %s", (message, call) => {
    expect(() => call(etcd().client)).toThrow(expect.objectContaining(invalidUse(message)));
  });

  it("leave a lock held and a session open", async () => {
    await using session = await openSession(etcd().client);
    const lock = await session.mutex("m").lock();
    const options = { timeout: 5 } as object;
    await expect(lock.unlock(options)).rejects.toMatchObject(invalidUse("timeoutMs"));
    await expect(session.close(options)).rejects.toMatchObject(invalidUse("timeoutMs"));
    expect(await lock.release()).toBe(true);
  });

  it("are harmless if their value is undefined", async () => {
    const { client } = etcd();
    await client.put("set", "1", { ttl: undefined, lease: undefined, keepLease: false, ttlSeconds: 60 } as object);
    expect((await client.get("set", { retry: undefined }))?.value).toBe("1");
    createClient({ endpoints: ["http://127.0.0.1:1"], ...{ hosts: undefined } }).close();
  });
});

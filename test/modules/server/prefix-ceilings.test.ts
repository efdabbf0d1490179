/** The ceilings of limits, and separate limits, on real members. */
import { describe, expect, it, onTestFinished } from "vitest";
import { createClient, type EtcdClient, op, type Usage } from "../../../src/client/index.ts";
import { CEILINGS_FOLDER, LIMIT_KEYS, LIMITS_FOLDER, SEPARATE_FOLDER } from "../../../src/layouts/prefix-limit.ts";
import { startTestEtcd, type TestEtcd } from "../../../src/testing/index.ts";
import { DEFAULT_TIMEOUTS, startCluster } from "../../support/cluster.ts";

const MIB = 2 ** 20;
const VALUE = "x".repeat(100_000);
const outcomeOf = (call: Promise<unknown>): Promise<string> =>
  call.then(
    () => "ok",
    ({ reason }) => reason,
  );

async function started(): Promise<TestEtcd> {
  const etcd = await startTestEtcd({ onDisk: true, listen: true });
  onTestFinished(() => etcd.close());
  return etcd;
}

async function limitOf(client: EtcdClient, prefix: string): Promise<Usage | undefined> {
  // A write waits until the member has measured the prefix.
  await outcomeOf(client.put(`${prefix}probe`, "").then(() => client.delete(`${prefix}probe`)));
  return (await client.maintenance.usage(prefix)).limits.find(({ key }) => key === prefix);
}

const ceilingOf = async (client: EtcdClient): Promise<number | undefined> => (await limitOf(client, "a/"))?.ceiling?.bytes;

/** Returns the number of accepted puts. */
async function rewrite(client: EtcdClient, keys: number): Promise<number> {
  let accepted = 0;
  for (let n = 0; n < keys; n += 1) if ((await outcomeOf(client.put(`a/${n}`, VALUE))) === "ok") accepted += 1;
  return accepted;
}

async function compact(client: EtcdClient): Promise<void> {
  await client.compact((await client.put("other", "")).revision, { physical: true });
}

describe("the ceiling", { timeout: 60_000 }, () => {
  it("stops a runaway at the same size under stricter limits", async () => {
    const { client } = await started();
    let moves = 0;
    const movesUnder = async (bytes: number): Promise<number> => {
      await client.put(`${LIMITS_FOLDER}a/`, JSON.stringify({ bytes }));
      const move = () => client.txn().do(op.delete(`a/${moves - 1}`), op.put(`a/${moves}`, VALUE));
      while (moves < 200 && (await outcomeOf(move().commit())) === "ok") moves += 1;
      return moves;
    };
    expect([await movesUnder(400_000), await movesUnder(200_000), await movesUnder(50_000)]).toEqual([30, 30, 30]);
  });

  it("of a limit below the usage allows one rewrite between compactions, also after a restart", async () => {
    const etcd = await started();
    await rewrite(etcd.client, 50);
    await etcd.client.maintenance.setLimit("a/", { bytes: 100_000 });
    const ceiling = await ceilingOf(etcd.client);
    // The constant part of the ceiling holds ten more.
    expect([await rewrite(etcd.client, 50), await rewrite(etcd.client, 50)]).toEqual([50, 10]);
    await expect(etcd.client.put("a/49", VALUE)).rejects.toThrow("writes resume after a compaction");
    await compact(etcd.client);
    await etcd.restart();
    expect([await ceilingOf(etcd.client), await rewrite(etcd.client, 50), await rewrite(etcd.client, 50)]).toEqual([ceiling, 50, 10]);
  });

  it("keeps space for cleanup beside a runaway that enlarges its keys a little after each compaction", async () => {
    const { client } = await started();
    const sizes = Array.from({ length: 20 }, () => VALUE.length);
    await rewrite(client, sizes.length);
    await client.maintenance.setLimit("a/", { bytes: 1_000_000 });
    for (let round = 0; round < 40; round += 1) {
      for (const [n, size] of sizes.entries())
        if ((await outcomeOf(client.put(`a/${n}`, "x".repeat(1.08 * size)))) === "ok") sizes[n] = Math.floor(1.08 * size);
      await compact(client);
    }
    expect(await outcomeOf(client.put("a/0", "x".repeat((sizes[0] as number) + 100)))).toBe("ok");
  });

  it("ignores the history, so that cleanup resumes after a compaction", async () => {
    const { client } = await started();
    for (let n = 0; n < 30; n += 1) await rewrite(client, 1);
    await client.maintenance.setLimit("a/", { bytes: 200_000 });
    expect([await ceilingOf(client), await rewrite(client, 1)]).toEqual([1_000_000 + MIB, 0]);
    await compact(client);
    expect(await rewrite(client, 1)).toBe(1);
  });

  it("does not follow the size while the limit stays, is stricter or is looser, but after its removal", async () => {
    const { client } = await started();
    const under = (bytes: number): Promise<number | undefined> =>
      client.maintenance.setLimit("a/", { bytes }).then(() => ceilingOf(client));
    await rewrite(client, 10);
    const first = (await under(1000)) as number;
    expect(Math.round((first - MIB) / 1e5)).toBe(20);
    await client.delete("a/", { prefix: true });
    expect([await under(1000), await under(2000), await under(1_000_000)]).toEqual([first, first, 5_000_000 + MIB]);
    await rewrite(client, 9);
    await client.put(`${CEILINGS_FOLDER}a/`, JSON.stringify({ limit: { bytes: 1_000_000 }, ceiling: { bytes: 1_500_000 } }));
    expect(await under(500_000)).toBe(1_500_000);
    await client.put(`${CEILINGS_FOLDER}a/`, JSON.stringify({ limit: { bytes: 500_000 }, ceiling: { bytes: 1 } }));
    expect(await under(500_000)).toBeGreaterThan(500_000);
    // As 0.10.0 removes a limit.
    await client.delete(`${LIMITS_FOLDER}a/`);
    expect(await under(1_000_000)).toBe(5_000_000 + MIB);
    await client.maintenance.removeLimit("a/");
    expect(await client.count(LIMIT_KEYS, { prefix: true })).toBe(0);
  });

  it("is the same on a member that has missed the limit and the deletions after it", async () => {
    await using cluster = await startCluster(["a", "b", "c"], DEFAULT_TIMEOUTS);
    const { client, name } = await cluster.leader();
    const other = cluster.names.find((one) => one !== name) as string;
    await cluster.stop(other);
    await rewrite(client, 10);
    await client.maintenance.setLimit("a/", { bytes: 1000, keys: 2 });
    await client.delete("a/", { prefix: true });
    await compact(client);
    const restarted = await cluster.start(other);
    await restarted.ready;
    const [own, others] = [await limitOf(client, "a/"), await limitOf(restarted.client, "a/")];
    expect([own?.ceiling?.keys, others?.ceiling]).toEqual([2 * 10 + 1000, own?.ceiling]);
  });
});

describe("a separate limit", { timeout: 60_000 }, () => {
  it("keeps its keys writable in a full prefix, and does not fill that", async () => {
    const etcd = await started();
    await etcd.client.put("a/leases/old", VALUE);
    await etcd.client.maintenance.setLimit("a/", { bytes: 250_000, keys: 3 });
    await etcd.client.maintenance.setLimit("a/leases/", { bytes: 1_050_000, separate: true });
    expect(await rewrite(etcd.client, 3)).toBe(2);
    await etcd.restart();
    const { client } = etcd;
    const renewals: string[] = [];
    for (let n = 0; n < 10; n += 1) renewals.push(await outcomeOf(client.put(`a/leases/${n}`, VALUE)));
    expect(renewals).toEqual([...Array.from({ length: 9 }, () => "ok"), "prefix-limit"]);
    expect([await limitOf(client, "a/"), await limitOf(client, "a/leases/")]).toMatchObject([
      { keys: 2 },
      { keys: 10, limit: { separate: true } },
    ]);
  });

  it.each<[string, (client: EtcdClient) => Promise<unknown>]>([
    ["replaced", (client) => client.maintenance.setLimit("a/b/", { keys: 9 })],
    ["removed", (client) => client.maintenance.removeLimit("a/b/")],
  ])("counts toward the outer one again once it is %s", async (_, change) => {
    const { client } = await started();
    await client.maintenance.setLimit("a/", { bytes: 150_000 });
    await client.maintenance.setLimit("a/b/", { keys: 9, separate: true });
    await client.put("a/b/1", VALUE);
    await change(client);
    expect([await rewrite(client, 1), (await limitOf(client, "a/"))?.keys]).toEqual([0, 1]);
  });
});

it("lets only root write a ceiling, or mark a limit as separate", async () => {
  const { client, endpoints } = await started();
  for (const name of ["root", "all"]) {
    await client.auth.addUser(name, "password");
    await client.auth.addRole(name);
    await client.auth.grantPermission(name, { type: "READWRITE", key: "", prefix: true });
    await client.auth.grantRole(name, name);
  }
  await client.auth.enable();
  await using root = createClient({ endpoints, credentials: { username: "root", password: "password" } });
  await using all = createClient({ endpoints, credentials: { username: "all", password: "password" } });
  await root.maintenance.setLimit("a/", { keys: 1 });
  const calls = [all.put(`${CEILINGS_FOLDER}a/`, ""), all.delete(`${CEILINGS_FOLDER}a/`), all.put(`${SEPARATE_FOLDER}a/`, "")];
  expect(await Promise.all(calls.map(outcomeOf))).toEqual(calls.map(() => "permission-denied"));
  expect((await all.get(`${CEILINGS_FOLDER}a/`))?.value).toBe('{"limit":{"keys":1},"ceiling":{"keys":1005}}');
}, 60_000);

it("does not blame a history that is a hundredth of the prefix", async () => {
  const { client } = await started();
  await client.maintenance.setLimit("a/", { bytes: 1_008_000 });
  await rewrite(client, 9);
  for (let n = 0; n < 11; n += 1) await client.put("a/small", "x".repeat(1000));
  await expect(client.put("a/new", VALUE)).rejects.toThrow("delete keys and compact, or raise the limit");
});

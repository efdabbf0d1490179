/** The space quota, the memory limit and compaction under pressure, on real files. */

import { randomBytes } from "node:crypto";
import { mkdtempSync, readdirSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from "vitest";
import * as api from "../../../src/api/index.ts";
import { type LogFields, type Logger, silentLogger } from "../../../src/base/logger.ts";
import { SystemMemoryGauge } from "../../../src/base/system/memory-gauge.ts";
import { op } from "../../../src/client/index.ts";
import type { EtcdConfig } from "../../../src/config/config.ts";
import { type EtcdServer, startEtcd } from "../../../src/embed/start-etcd.ts";
import { startCluster } from "../../support/cluster.ts";
import { eventually } from "../../support/waiting.ts";

const MIB = 1024 ** 2;
const VALUE = "x".repeat(20_000);
const RETENTIONS = new Map<EtcdConfig, string>([
  [{ autoCompactionRetention: "24h" }, "24h0m0s"],
  [{ autoCompactionMode: "revision", autoCompactionRetention: 5000 }, "5000 revisions"],
  [{ autoCompactionRetention: "0" }, "all history"],
]);

let root: string;
let warnings: string[];
beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), "holdfast-space-"));
  warnings = [];
});
afterEach(() => rmSync(root, { recursive: true, force: true }));

async function start(config: EtcdConfig): Promise<EtcdServer> {
  const server = await startEtcd(
    { dataDir: root, listenClientUrls: [], listenPeerUrls: [], quotaBackendBytes: MIB, unsafeNoFsync: true, ...config },
    { onWarning: (code, text) => warnings.push(`${code}: ${text}`) },
  );
  onTestFinished(() => server.close());
  await server.ready;
  return server;
}

/** Returns the error that ends it. */
async function fill(server: EtcdServer, keyOf: (i: number) => string): Promise<unknown> {
  for (let i = 0; i < 1000; i++) {
    const error = await server.client.put(keyOf(i), VALUE).then(
      () => undefined,
      (thrown: unknown) => thrown,
    );
    if (error !== undefined) return error;
  }
  throw new Error("the quota was never reached");
}

const hasAlarm = (server: EtcdServer): boolean => server.server.state.alarms.any;

function setAlarm(server: EtcdServer, action: api.AlarmAction, memberId = server.server.memberId): Promise<unknown> {
  return server.services.maintenance.alarm(api.AlarmRequest.create({ action, memberId, alarm: api.AlarmType.NOSPACE }), {});
}

function storeBytes(): number {
  const directory = join(root, "member/snap/db");
  return readdirSync(directory, { recursive: true })
    .map((name) => statSync(join(directory, String(name)), { throwIfNoEntry: false })?.size ?? 0)
    .reduce((sum, bytes) => sum + bytes, 0);
}

describe("without autopilot", () => {
  test("a member warns once, rejects writes with advice, and recovers without a defragmentation", async () => {
    const server = await start({});
    const advice = { reason: "no-space", message: expect.stringMatching(/^etcdserver: mvcc: database space exceeded\. .*alarm disarm/) };
    expect(await fill(server, () => "key")).toMatchObject(advice);
    await expect(server.client.txn().do(op.put("key", VALUE)).commit()).rejects.toMatchObject(advice);
    expect(warnings).toEqual([expect.stringMatching(/^HOLDFAST_QUOTA: The store uses 8\d % .*autopilot: true/)]);
    expect(await server.metrics.text()).toMatch(/^holdfast_quota_used_ratio 0\.9/m);
    expect(server.server.pressure.quota.level).toBe("high");
    await eventually("the alarm", () => hasAlarm(server));
    expect(server.server.store.compactRevision).toBe(-1);

    // The write waits for the rows to be removed.
    await Promise.all([server.client.compact(server.server.store.revision), setAlarm(server, api.AlarmAction.DEACTIVATE)]);
    await server.client.put("key", VALUE);
    await server.close();
    const again = await start({});
    await again.client.put("key", VALUE);
    expect(hasAlarm(again)).toBe(false);
    const { dbSize } = await again.services.maintenance.status(api.StatusRequest.create(), {});
    expect(dbSize).toBeLessThan(MIB / 8);
  });

  test.each([
    ["all", 1],
    ["two in five", 0.4],
  ])("disk space returns when %s keys are rewritten and compacted", async (_, share) => {
    const { client, server } = await start({ quotaBackendBytes: 64 * MIB });
    const write = (i: number): Promise<unknown> => client.put(`key/${i}`, randomBytes(50_000));
    for (let i = 0; i < 200; i++) await write(i);
    for (let i = 0; i < 200; i++) if (i % 5 < share * 5) await write(i);
    await client.compact(server.store.revision, { physical: true });
    await eventually(
      () => storeBytes() < (4 / 3) * server.state.sizeInUse,
      () => `${storeBytes()} bytes on disk for ${server.state.sizeInUse}`,
    );
  });
});

test("a learner that is short of memory raises the alarm only once it is promoted", async () => {
  const cluster = await startCluster(["a"], { inMemory: true });
  onTestFinished(() => cluster.close());
  const leader = cluster.member("a");
  const read = vi.spyOn(SystemMemoryGauge.prototype, "read");
  onTestFinished(() => read.mockRestore());
  expect(leader.server.pressure.memory?.level).toBe("ok");
  const [leaderGauge] = read.mock.contexts;
  read.mockImplementation(function (this: SystemMemoryGauge) {
    return { kind: "process", usedBytes: this === leaderGauge ? 0 : 2, limitBytes: 1, collections: 0 };
  });
  await leader.services.cluster.memberAdd(api.MemberAddRequest.create({ peerUrls: ["http://b.test:2380"], isLearner: true }), {});
  const learner = await cluster.start("b", {
    initialCluster: "a=http://a.test:2380,b=http://b.test:2380",
    initialClusterState: "existing",
  });
  await learner.ready;
  await eventually(() => learner.server.pressure.memory?.level === "full");
  for (let i = 0; i < 20; i++) await leader.client.put("key", "v");
  expect(hasAlarm(leader)).toBe(false);
  await eventually(() => leader.services.cluster.memberPromote(api.MemberPromoteRequest.create({ id: learner.server.memberId }), {}));
  await eventually(() => hasAlarm(leader));
});

describe("with autopilot", () => {
  test("concurrent writers on all members write many times the quota, and recent history stays", async () => {
    const cluster = await startCluster(["a", "b", "c"], { quotaBackendBytes: MIB, autopilot: true, inMemory: true, electionTimeout: 2000 });
    onTestFinished(() => cluster.close());
    const members = [...cluster.members.values()];
    await Promise.all(
      Array.from({ length: 18 }, async (_, writer) => {
        for (let i = 0; i < 15; i++) await (members[writer % 3] as EtcdServer).client.put(`key/${writer}`, VALUE);
      }),
    );
    const texts = await Promise.all(members.map((member) => member.metrics.text()));
    expect(texts.join("")).toContain('holdfast_autopilot_actions_total{action="compact"}');
    expect(texts.join("")).not.toContain('alarm_type="NOSPACE"');
    for (const { server } of members) expect(server.store.compactRevision).toBeLessThan(18 * 15);
  });

  test("a sequential writer keeps over half of the quota as history, without a warning", async () => {
    const { client, server } = await start({ autopilot: true, quotaBackendBytes: 4 * MIB });
    for (let i = 0; i < 300; i++) {
      await client.put("key", VALUE);
      if (i > 120) expect(server.state.sizeInUse).toBeGreaterThan(0.55 * 4 * MIB);
    }
    expect(warnings).toEqual([]);
  });

  test("live data raises the alarm, which clears itself when keys are deleted", async () => {
    const server = await start({ autopilot: true });
    expect(await fill(server, (i) => `key/${i}`)).toMatchObject({ reason: "no-space" });
    await eventually("the alarm", () => hasAlarm(server));
    for (let i = 0; i < 20; i++) await server.client.delete(`key/${i}`);
    await eventually("no alarm", () => !hasAlarm(server));
    await server.client.put("key", VALUE);
  });

  test("a restart with autopilot ends an alarm", async () => {
    const before = await start({});
    await fill(before, () => "key");
    await eventually("the alarm", () => hasAlarm(before));
    await before.close();
    const server = await start({ autopilot: true });
    await eventually("no alarm", () => !hasAlarm(server));
    await server.client.put("key", VALUE);
  });

  test("the minimum history is kept even if writes are rejected", async () => {
    const server = await start({ autopilot: true, autopilotMinHistory: "1h" });
    expect(await fill(server, () => "key")).toMatchObject({ reason: "no-space" });
    expect(server.server.store.compactRevision).toBe(-1);
  });

  test("an alarm that a client activated stays, and that of a removed member is cleared", async () => {
    const cluster = await startCluster(["a"], { autopilot: true, inMemory: true });
    onTestFinished(() => cluster.close());
    const server = cluster.member("a");
    const add = api.MemberAddRequest.create({ peerUrls: ["http://other.test:2380"], isLearner: true });
    const id = (await server.services.cluster.memberAdd(add, {})).member?.id as bigint;
    await setAlarm(server, api.AlarmAction.ACTIVATE);
    await setAlarm(server, api.AlarmAction.ACTIVATE, id as typeof server.server.memberId);
    await server.services.cluster.memberRemove(api.MemberRemoveRequest.create({ id }), {});
    const alarmed = (): bigint[] => server.server.state.alarms.list().map(({ memberId }) => memberId);
    await eventually(() => !alarmed().includes(id));
    expect(alarmed()).toEqual([server.server.memberId]);
  });
});

describe("a long history of few keys, far below the quota", { timeout: 120_000 }, () => {
  /** Returns after `rounds` thousand changes, or once history is compacted. */
  async function rewritten(config: EtcdConfig, rounds: number): Promise<EtcdServer> {
    const member = await start({ autopilot: true, quotaBackendBytes: 0, maxTxnOps: 1000, ...config });
    const puts = Array.from({ length: 1000 }, (_, i) => op.put(`${i}`, ""));
    for (let round = 0; round < rounds && member.server.store.compactRevision < 0; round++) {
      await member.client
        .txn()
        .do(...puts)
        .commit();
      await member.server.state.writer.flushed();
    }
    return member;
  }

  test("is halved by an embedded member without a retention", async () => {
    const { server } = await rewritten({}, 260);
    expect(server.store.revision).toBeGreaterThan(200);
    await eventually("history is compacted", () => server.store.compactRevision > 0);
    // The member measures its history while the writes continue.
    expect(server.store.compactRevision).toBeLessThan(0.6 * server.store.revision);
    expect(warnings).toEqual([]);
  });

  test.each([...RETENTIONS.keys()])("is kept with %j", async (config) => {
    const { client } = await rewritten(config, 260);
    expect(await client.count("", { prefix: true, revision: 2 })).toBe(1000);
  });
});

describe("a compaction under pressure", () => {
  /** Returns the log. */
  async function compacted(config: EtcdConfig): Promise<string> {
    const lines: string[] = [];
    const log = (level: string) => (fields: LogFields, message: string) => lines.push(`${level}: ${message}: ${fields.summary}`);
    const logger: Logger = { ...silentLogger, info: log("info"), warn: log("warn"), child: () => logger };
    const { client, server } = await start({ autopilot: true, logger, ...config });
    for (let i = 0; i < 100; i++) await client.put("key", VALUE);
    expect(server.store.compactRevision).toBeGreaterThan(0);
    return lines.join("\n");
  }

  test.each([...RETENTIONS])("reports that it cuts into %j", async (config, kept) => {
    const log = await compacted(config);
    expect(log).toMatch(new RegExp(`info: autopilot action: .*although the retention keeps ${kept}`));
    expect(log).toContain("warn: autopilot compacted history within the retention");
    expect(warnings).toEqual([expect.stringMatching(new RegExp(`^HOLDFAST_RETENTION: .*${kept}.* of its quota.*autopilotMinHistory`))]);
  });

  test.each<EtcdConfig>([{}, { autoCompactionMode: "revision", autoCompactionRetention: 2 }])("does not warn with %j", async (config) => {
    expect(await compacted(config)).not.toContain("retention");
    expect(warnings).toEqual([]);
  });
});

/** What a member does when it finds damage while it runs. */
import { existsSync, readFileSync, renameSync, statSync } from "node:fs";
import { join } from "node:path";
import { setImmediate } from "node:timers/promises";
import { describe, expect, onTestFinished, test } from "vitest";
import * as api from "../../../src/api/index.ts";
import type { Clock } from "../../../src/base/clock.ts";
import type { Disk, DiskFile } from "../../../src/base/disk.ts";
import type { EtcdError } from "../../../src/base/errors.ts";
import { systemClock } from "../../../src/base/system/clock.ts";
import { systemDisk } from "../../../src/base/system/disk.ts";
import type { EtcdConfig } from "../../../src/config/config.ts";
import { RowCorruptError } from "../../../src/mvcc/index.ts";
import { BackendCorruptError, BackendReadError } from "../../../src/storage/backend/index.ts";
import { overwrite } from "../../chaos/sweep/files/damage-file.ts";
import { get, put, startCluster, type TestCluster } from "../../support/cluster.ts";
import { eventually } from "../../support/waiting.ts";

const DAMAGE = new RowCorruptError({ main: 2, sub: 0, problem: "is missing" });

const system = systemClock();
/** Shortens the pause before a restart and the one between two passes of the scrub. */
const hurried: Clock = { ...system, timer: (ms, fn) => system.timer(ms === 1000 || ms === 600_000 ? 100 : ms, fn) };

async function filled(names: readonly string[], config: EtcdConfig = {}): Promise<TestCluster> {
  const cluster = await startCluster(names, { clock: hurried, ...config });
  onTestFinished(() => cluster.close());
  const leader = await cluster.leader();
  for (let i = 0; i < 30; i++) await put(leader, `key/${i}`, `value ${i}`);
  return cluster;
}

test("the scrub finds silent damage, and a single member rebuilds its store without leaving the process", async () => {
  const cluster = await filled(["a"]);
  const member = cluster.member("a");
  await member.services.maintenance.defragment(api.DefragmentRequest.create(), {});
  const { metrics } = member;
  // The first pass may end before the store has a sealed segment.
  await eventually("a pass of the scrub reads it", () => metrics.scrubPasses.value > 0 && metrics.scrubBytes.value > 0);
  const before = member.server;
  const store = join(cluster.directory("a"), "member/snap/db");
  const segment = join(store, "format-2/00000003.seg");
  // In the row table, which only the scrub and a start read.
  const at = statSync(segment).size - 1;
  overwrite(segment, at, Uint8Array.of((readFileSync(segment)[at] as number) ^ 1), `${store}.link`);
  expect((await before.failed).message).toMatch(/the segment 00000003\.seg has a damaged row table/);
  await expect(before.services.kv.range(api.RangeRequest.create({ key: Uint8Array.of(1) }), {})).rejects.toMatchObject({
    reason: "restarting",
  });
  await eventually("it serves again", () => member.server !== before && member.status === "ready");
  expect(await get(member, "key/29")).toBe("value 29");
  expect(metrics.damageFound.value).toBe(1);
});

test.for([
  ["a failed read", new BackendReadError(Object.assign(new Error("EIO"), { code: "EIO", syscall: "read" }))],
  ["release 0.3.0's marker for a failed read", new BackendCorruptError(new Error("the segment 00000001.seg cannot be read (EIO)"))],
] as const)("all members restart with their data after %s", async ([, error]) => {
  const cluster = await filled(["a", "b", "c"], { snapshotCount: 10 });
  const members = [...cluster.members.values()];
  const before = members.map(({ server }) => server);
  for (const server of before) server.fail(error);
  await eventually("all serve again", () => members.every(({ server, status }) => !before.includes(server) && status === "ready"));
  for (const member of members) expect(await get(member, "key/29")).toBe("value 29");
});

describe("a read that keeps failing", () => {
  const FAULT = Object.assign(new Error("EIO"), { code: "EIO", syscall: "read" });

  /** Stops the members twice. The start's search fails `failures` times in each. Returns who was healed. */
  async function healedAfter(names: readonly string[], failures: number): Promise<string[]> {
    const left = new Map<string, number>();
    const real = systemDisk();
    const open: Disk["open"] = async (path, options) => {
      const file = await real.open(path, options);
      const directory = [...left.keys()].find((one) => path.startsWith(`${one}/member/snap/db/`));
      if (directory === undefined || options?.readOnly !== true || !path.includes("MANIFEST")) return file;
      const read: DiskFile["read"] = (position, length) => {
        if (length < 2 ** 20 || (left.get(directory) as number) <= 0) return file.read(position, length);
        left.set(directory, (left.get(directory) as number) - 1);
        return Promise.reject(FAULT);
      };
      return Object.assign(Object.create(null), { read, close: () => file.close(), sizeBytes: () => file.sizeBytes() });
    };
    const cluster = await filled(["a", "b", "c"], { disk: { ...real, open } });
    for (const name of names) left.set(cluster.directory(name), failures);
    const members = names.map((name) => cluster.member(name));
    for (const _ of ["first", "second"]) {
      const before = members.map(({ server }) => server);
      for (const server of before) server.fail(new BackendReadError(FAULT));
      await eventually("they serve again", () => members.every(({ server, status }) => !before.includes(server) && status === "ready"));
    }
    for (const member of members) expect(await get(member, "key/29")).toBe("value 29");
    return names.filter((name) => existsSync(join(cluster.directory(name), "member/damaged-1")));
  }

  test("is healed by the other members", async () => {
    expect(await healedAfter(["a"], Number.POSITIVE_INFINITY)).toEqual(["a"]);
  });

  test("changes nothing if the disk recovers", async () => {
    expect(await healedAfter(["a"], 5)).toEqual([]);
  });

  test("makes no majority set its data aside", async () => {
    expect((await healedAfter(["a", "b", "c"], Number.POSITIVE_INFINITY)).length).toBeLessThanOrEqual(1);
  });
});

test("a member that rebuilds its store does not serve the earlier states that it replays", async () => {
  const cluster = await filled(["a"]);
  const member = cluster.member("a");
  const before = member.server;
  const leaders: string[] = [];
  member.onLeaderChanged((leader) => leaders.push(leader));
  before.fail(DAMAGE);
  const responses = new Set<string | undefined>();
  const deadlineMs = system.monotonicMs() + 30_000;
  // A read in every event-loop iteration, because the replay takes only a few.
  while ((member.server === before || member.status !== "ready") && system.monotonicMs() < deadlineMs) {
    responses.add(await get(member, "key/29", { serializable: true }).catch((error: EtcdError) => error.reason));
    await setImmediate();
  }
  responses.add(await get(member, "key/29", { serializable: true }));
  expect(responses).toEqual(new Set(["restarting", "value 29"]));
  expect(leaders).toEqual([member.id]);
});

test("a single member whose log is cut stops, says what to do, and remembers the damage", async () => {
  const cluster = await filled(["a"], { snapshotCount: 10 });
  const member = cluster.member("a");
  await eventually("a checkpoint", () => member.server.state.writer.checkpointSequence > 0 || put(member, "more", "").then(() => false));
  await put(member, "more", "");
  member.server.fail(DAMAGE);
  const advice = /stored row 2\/0 is missing.*holdfastutl salvage/;
  expect((await member.failed).message).toMatch(advice);
  await cluster.stop("a");
  await expect(cluster.start("a")).rejects.toThrow(advice);
});

test("a member whose data is gone does not found a new cluster", async () => {
  const cluster = await filled(["a"]);
  const member = cluster.member("a");
  renameSync(cluster.directory("a"), cluster.directory("moved"));
  member.server.fail(DAMAGE);
  expect((await member.failed).message).toContain("data was removed while it was running");
  expect(existsSync(join(cluster.directory("a"), "member"))).toBe(false);
});

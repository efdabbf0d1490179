import { expect, test } from "vitest";
import * as api from "../../api/index.ts";
import type { MemberId } from "../../base/ids.ts";
import { VirtualClock } from "../../testing/virtual-clock.ts";
import { DiskWatchdog, type DiskWatchdogOptions } from "./disk-watchdog.ts";

const HEARTBEAT_MS = 100;

type Peer = { applied: number; errors?: string[] } | { etcdMatch: number } | "silent";

/** A leader that has committed entry 100 a heartbeat ago, and entry 110 since. Peer IDs count from 0. */
function leaderOf(peers: readonly Peer[]) {
  const clock = new VirtualClock();
  const ids = peers.map((_, at) => BigInt(at));
  const peerOf = (id: MemberId): Peer => peers[Number(id)] as Peer;
  const etcdMatch = (peer: Peer): number | undefined => (peer !== "silent" && "etcdMatch" in peer ? peer.etcdMatch : undefined);
  const progress = peers.map((peer, at) => ({ id: ids[at], match: etcdMatch(peer) ?? 110 }));
  const driver = { isLeader: true, commit: 0, appendedIndex: 110, durableIndex: 110, status: () => ({ progress }) };
  const request = async (id: MemberId, _kind: string, _body: Uint8Array, { signal }: { signal: AbortSignal }): Promise<Uint8Array> => {
    const peer = peerOf(id);
    if (peer === "silent") return new Promise((_, reject) => signal.addEventListener("abort", () => reject(signal.reason)));
    if ("etcdMatch" in peer) throw new Error("etcd does not serve this request");
    return api.StatusResponse.encode(api.StatusResponse.create({ raftAppliedIndex: peer.applied, errors: peer.errors ?? [] }));
  };
  const watchdog = new DiskWatchdog({
    clock,
    realMs: () => driver.commit * HEARTBEAT_MS,
    driver,
    leadership: { successors: () => [...ids] },
    transport: { request, kindOf: (id: MemberId) => (etcdMatch(peerOf(id)) === undefined ? "holdfast" : "etcd") },
    heartbeatMs: HEARTBEAT_MS,
    electionTicks: 10,
    voterCount: () => peers.length + 1,
    appliedIndex: () => driver.commit,
    appliesLongRequest: () => false,
  } as unknown as DiskWatchdogOptions);
  for (const commit of [100, 110]) {
    driver.commit = commit;
    watchdog.tick();
  }
  return { clock, driver, rank: async (): Promise<number[]> => (await watchdog.rankSuccessors()).map(Number) };
}

test("successors are sorted by their backlog", async () => {
  expect(await leaderOf([{ applied: 20 }, { applied: 99 }, { applied: 100 }]).rank()).toEqual([2, 1, 0]);
});

test("entries that were committed during the last heartbeat interval are no backlog", async () => {
  expect(await leaderOf([{ applied: 100 }, { applied: 110 }]).rank()).toEqual([0, 1]);
});

test("a successor that reports a slow disk comes last", async () => {
  expect(await leaderOf([{ applied: 110, errors: ["slow disk: it lags"] }, { applied: 20 }]).rank()).toEqual([1, 0]);
});

test("a successor that sends no status within two heartbeat intervals comes last", async () => {
  const { clock, rank } = leaderOf(["silent", { applied: 20 }]);
  const ranked = rank();
  await clock.advance(2 * HEARTBEAT_MS);
  expect(await ranked).toEqual([1, 0]);
});

test("an etcd member is ranked by its durable log", async () => {
  expect(await leaderOf([{ etcdMatch: 20 }, { applied: 99 }, { etcdMatch: 100 }]).rank()).toEqual([2, 1, 0]);
});

test("a member that loses leadership while it waits for a status has no successors", async () => {
  const { driver, rank } = leaderOf([{ applied: 110 }, { applied: 110 }]);
  const ranked = rank();
  driver.isLeader = false;
  expect(await ranked).toEqual([]);
});

import { expect, it } from "vitest";
import * as api from "../../api/index.ts";
import type { MemberId } from "../../base/ids.ts";
import { silentLogger } from "../../base/logger.ts";
import { CorruptionChecker, type CorruptionCheckerOptions, type MemberHash } from "./corruption-checker.ts";

const OWN: MemberHash = { hash: 1, compactRevision: 3, hashRevision: 9, revision: 9 };

/** The leader of three. `odd` lists the second peer's responses in order; the last one repeats. */
function stage(...odd: readonly number[]) {
  const alarms: MemberId[] = [];
  const answers = [...odd];
  const requests = { open: 0, openMax: 0 };
  const options: CorruptionCheckerOptions = {
    clock: { monotonicMs: () => 0, wallMs: () => 0, timer: () => ({ cancel: () => undefined }) },
    logger: silentLogger,
    memberId: 1n as MemberId,
    periodicMs: 0,
    compactionsMs: 0,
    requestTimeoutMs: 1000,
    isLeader: () => true,
    peers: () => [2n, 3n] as MemberId[],
    hashAt: () => Promise.resolve(OWN),
    hasKeys: () => true,
    storeBytes: () => 0,
    compactionHashes: () => [OWN],
    caughtUp: () => Promise.resolve(),
    requestHash: async (to) => {
      requests.open += 1;
      requests.openMax = Math.max(requests.openMax, requests.open);
      await new Promise(setImmediate);
      requests.open -= 1;
      const hash = to === 2n ? OWN.hash : ((answers.length > 1 ? answers.shift() : answers[0]) ?? 0);
      const header = { clusterId: 0n, memberId: to, revision: 9, raftTerm: 1 };
      return api.HashKVResponse.encode({ header, hash, compactRevision: 3, hashRevision: 9 });
    },
    raiseAlarm: (member) => alarms.push(member),
  };
  return { checker: new CorruptionChecker(options), alarms, options, requests };
}

it("requests the hash of one peer at a time", async () => {
  const { checker, requests } = stage(OWN.hash);
  await checker.checkBeforeServing();
  expect(requests.openMax).toBe(1);
});

it("a hash mismatch that disappears on the recheck raises no alarm", async () => {
  for (const compare of ["compareAll", "compareCompactions"] as const) {
    const { checker, alarms } = stage(7, OWN.hash);
    for (let round = 0; round < 4; round += 1) await checker[compare]();
    expect(alarms).toEqual([]);
  }
});

it("a persistent mismatch raises the alarm for the member whose hash differs", async () => {
  for (const compare of ["compareAll", "compareCompactions"] as const) {
    const { checker, alarms } = stage(7);
    for (let round = 0; round < 2; round += 1) await checker[compare]();
    expect(new Set(alarms)).toEqual(new Set([3n]));
  }
});

/** The second peer responds after a minute, unless the deadline is shorter. */
function slowPeer({ clock, requestHash }: CorruptionCheckerOptions, storeBytes: number): Partial<CorruptionCheckerOptions> {
  let passMinute: (() => void) | undefined;
  const timer: typeof clock.timer = (ms, fn) => {
    passMinute = ms < 60_000 ? fn : undefined;
    return clock.timer(ms, fn);
  };
  return {
    clock: { ...clock, timer },
    storeBytes: () => storeBytes,
    requestHash: async (to, body, signal) => {
      if (to === 3n) passMinute?.();
      signal.throwIfAborted();
      return requestHash(to, body, signal);
    },
  };
}

it.each([
  [0, /is incomplete/],
  [8e9, /^finished/],
])("the periodic check of %d bytes with a slow peer logs %s", async (bytes, expected) => {
  const lines: string[] = [];
  const log = (_fields: unknown, message: string): void => void lines.push(message);
  const { options } = stage(OWN.hash);
  await new CorruptionChecker({ ...options, ...slowPeer(options, bytes), logger: { ...silentLogger, info: log, warn: log } }).compareAll();
  expect(lines.at(-1)).toMatch(expected);
});

const PASSED = "initial corruption checking passed; no corruption";
const NOT_COMPARED = expect.stringContaining("compared no hashes");

it.each<[string, (normal: CorruptionCheckerOptions) => Partial<CorruptionCheckerOptions>, unknown[]]>([
  ["all peers agree", () => ({}), []],
  [
    "one peer agrees and one is down",
    ({ requestHash }) => ({ requestHash: (to, ...rest) => (to === 2n ? requestHash(to, ...rest) : Promise.reject(new Error("down"))) }),
    [],
  ],
  [
    "one peer agrees and one needs a minute for a small store",
    (normal) => slowPeer(normal, 0),
    [expect.stringContaining("did not finish")],
  ],
  ["a peer needs a minute for 8 GB", (normal) => slowPeer(normal, 8e9), []],
  ["no peer responds", () => ({ requestHash: () => Promise.reject(new Error("down")) }), [NOT_COMPARED]],
  [
    "all peers have another compact revision",
    () => ({ hashAt: () => Promise.resolve({ ...OWN, hash: 5, compactRevision: 4 }) }),
    [NOT_COMPARED],
  ],
  ["the store has no keys", () => ({ hasKeys: () => false }), []],
])("the initial check logs etcd's line, or warns if it is incomplete: %s", async (_, change, warnings) => {
  const lines: string[] = [];
  const log = (_fields: unknown, message: string): void => void lines.push(message);
  const { options } = stage(OWN.hash);
  await new CorruptionChecker({ ...options, ...change(options), logger: { ...silentLogger, info: log, warn: log } }).checkBeforeServing();
  expect(lines.filter((line) => line.includes("initial corruption check")).slice(1)).toEqual(warnings.length > 0 ? warnings : [PASSED]);
});

import { expect, it } from "vitest";
import * as api from "../../api/index.ts";
import type { MemberId } from "../../base/ids.ts";
import { silentLogger } from "../../base/logger.ts";
import { CorruptionChecker, type MemberHash } from "./corruption-checker.ts";

const OWN: MemberHash = { hash: 1, compactRevision: 3, hashRevision: 9, revision: 9 };

/**
 * The leader of three; what the second peer answers is told call by call, the last one again and
 * again.
 */
function stage(...odd: readonly number[]) {
  const alarms: MemberId[] = [];
  const answers = [...odd];
  const checker = new CorruptionChecker({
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
    compactionHashes: () => [OWN],
    caughtUp: () => Promise.resolve(),
    ask: (to) => {
      const hash = to === 2n ? OWN.hash : ((answers.length > 1 ? answers.shift() : answers[0]) ?? 0);
      const header = { clusterId: 0n, memberId: to, revision: 9, raftTerm: 1 };
      return Promise.resolve(api.HashKVResponse.encode({ header, hash, compactRevision: 3, hashRevision: 9 }));
    },
    raiseAlarm: (member) => alarms.push(member),
  });
  return { checker, alarms };
}

it("a difference that is gone at the second look is none", async () => {
  for (const compare of ["compareAll", "compareCompactions"] as const) {
    const { checker, alarms } = stage(7, OWN.hash);
    for (let round = 0; round < 4; round += 1) await checker[compare]();
    expect(alarms).toEqual([]);
  }
});

it("one that stays raises the alarm for the member that is alone with its hash", async () => {
  for (const compare of ["compareAll", "compareCompactions"] as const) {
    const { checker, alarms } = stage(7);
    for (let round = 0; round < 2; round += 1) await checker[compare]();
    expect(new Set(alarms)).toEqual(new Set([3n]));
  }
});

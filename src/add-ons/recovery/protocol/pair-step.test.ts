import { describe, expect, it } from "vitest";
import type { MemberId } from "../../../base/ids.ts";
import { type LeaderFacts, nextPair, type TakeoverFacts, whyNoTakeover, withClaim, withCompleteVoters } from "./pair-step.ts";
import { type ClusterRecord, parseRecord, recordText } from "./record.ts";

const members = ["a", "b"];
const cluster = "0123abcd-1";
const RECORD: ClusterRecord = {
  ...{ service: undefined, secrets: [], generation: { number: 1, cluster, replaces: [] }, size: 2, peerUrls: [] },
  ...{ term: 5, index: 100, revision: 50, leaseMs: 30_000, failover: true, timeMs: 0 },
  pair: { members, term: 5, index: 100 },
};
const CLAIMED = withClaim(RECORD, "a", 5);
const OUTDATED = "the other replica has continued alone";

const obstacleFor = (self: string, record: ClusterRecord | undefined, term: number, index: number, more?: Partial<TakeoverFacts>) =>
  whyNoTakeover({ record, cluster, self, peer: self === "a" ? "b" : "a", last: { term, index }, ...more });

describe("a takeover", () => {
  it("needs the recorded position, which a longer log of an earlier term lacks", () => {
    expect([obstacleFor("b", RECORD, 5, 100), obstacleFor("b", RECORD, 6, 1)]).toEqual([undefined, undefined]);
    expect([obstacleFor("b", RECORD, 5, 99), obstacleFor("b", RECORD, 4, 900)]).toEqual([OUTDATED, OUTDATED]);
  });

  it("is left to the claimant, until the other has an entry of the claimed term", () => {
    expect(obstacleFor("a", CLAIMED, 5, 100)).toBeUndefined();
    expect(obstacleFor("b", CLAIMED, 5, 900)).toBe(OUTDATED);
    expect(obstacleFor("b", CLAIMED, 6, 101)).toBeUndefined();
  });

  it("needs a record of this cluster and this pair, which no operator has given up", () => {
    expect(obstacleFor("a", undefined, 5, 100)).toMatch("does not name this cluster");
    expect(obstacleFor("a", RECORD, 5, 100, { cluster: "ffffffff-1" })).toMatch("does not name this cluster");
    expect(obstacleFor("a", { ...RECORD, pair: undefined }, 5, 100)).toMatch("does not list this pair");
    expect(obstacleFor("a", RECORD, 5, 100, { peer: "c" })).toMatch("does not list this pair");
    expect(obstacleFor("a", { ...RECORD, offer: "heir" }, 5, 100)).toMatch("an operator");
  });

  it("withdraws a clean stop, on which empty replicas would restore", () => {
    expect(withClaim({ ...RECORD, stop: "saved", isReleased: true }, "a", 5)).toEqual(CLAIMED);
  });
});

describe("a heartbeat", () => {
  it("keeps a claim until its writer has applied the claimed term, even if the pair has ended", () => {
    const [before, after] = [5, 6].map((term) => ({ term, index: 200 })) as [TakeoverFacts["last"], TakeoverFacts["last"]];
    expect(nextPair(CLAIMED.pair, { members, applied: before, isCaughtUp: true })).toBe(CLAIMED.pair);
    expect(nextPair(CLAIMED.pair, { members: undefined, applied: before, isCaughtUp: true })).toBe(CLAIMED.pair);
    expect(nextPair(CLAIMED.pair, { members, applied: after, isCaughtUp: true })).toEqual({ members, ...after });
    expect(nextPair(CLAIMED.pair, { members: undefined, applied: after, isCaughtUp: true })).toBeUndefined();
  });

  it("does not record the position of a writer that lags", () => {
    const lagging = { members, applied: { term: 2, index: 10 }, isCaughtUp: false };
    expect([nextPair(RECORD.pair, lagging), nextPair(undefined, lagging)]).toEqual([RECORD.pair, undefined]);
  });
});

describe("a leader's list", () => {
  const ids = (...values: bigint[]) => values as MemberId[];
  const list = { listed: members, awaited: members, complete: members };
  const change = { listed: ["a"], awaited: members };
  const settled: LeaderFacts = { confState: { voters: ids(11n, 10n), votersOutgoing: [] }, list, hasProposed: true, isTransferring: false };

  it("has both voters with each change, once in each term, and after a promotion", () => {
    expect(withCompleteVoters(undefined, settled)).toBeUndefined();
    expect(withCompleteVoters(change, settled)).toEqual({ ...change, complete: members });
    expect(withCompleteVoters(undefined, { ...settled, hasProposed: false })).toEqual(list);
    expect(withCompleteVoters(undefined, { ...settled, list: { ...list, complete: ["a"] } })).toEqual(list);
  });

  it("waits for the end of a leadership transfer", () => {
    expect(withCompleteVoters(change, { ...settled, isTransferring: true })).toBeUndefined();
  });

  it.each([
    { voters: ids(10n), votersOutgoing: [] },
    { voters: ids(10n, 11n, 12n), votersOutgoing: [] },
    { voters: ids(10n, 11n), votersOutgoing: ids(10n) },
  ])("names no complete voters unless the cluster has exactly two: %#", (confState) => {
    expect(withCompleteVoters(change, { ...settled, confState, isTransferring: true })).toBe(change);
  });
});

it("reads a record with a malformed pair as damaged", () => {
  expect(parseRecord(recordText(CLAIMED, "1")).record?.pair).toEqual({ members, claimant: "a", term: 6, index: 0 });
  for (const pair of [null, "ab", { members }, { members: [1], term: 1, index: 1 }])
    expect(parseRecord(JSON.stringify({ ...RECORD, pair })).record).toBeUndefined();
});

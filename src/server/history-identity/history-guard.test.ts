/** The guard over a real raft core, in the states that whole clusters reach only by rare timing. */
import { describe, expect, test } from "vitest";
import * as api from "../../api/index.ts";
import { EMPTY_BYTES } from "../../base/bytes/bytes.ts";
import { type MemberId, NO_MEMBER } from "../../base/ids.ts";
import { silentLogger } from "../../base/logger.ts";
import { seededRandom } from "../../base/random.ts";
import { systemClock } from "../../base/system/clock.ts";
import { EMPTY_CONF, type Entry, MemoryStorage, type Message, RawNode } from "../../raft/index.ts";
import type { BackendBatch } from "../../storage/backend/index.ts";
import { encodeRaftRequest, raftRequest } from "../consensus/raft-request.ts";
import { Membership } from "../state/membership.ts";
import { HistoryGuard } from "./history-guard.ts";
import { EMPTY_ORIGIN, type Fingerprint, type HistoryIdentity, parseStamp, type Stamp } from "./history-identity.ts";
import { FOUNDED_EMPTY } from "./new-identity.ts";

const [SELF, PEER] = [1n as MemberId, 2n as MemberId];
const HEAD = { from: PEER, to: SELF } as const;
const LIMIT = 1 << 20;
const NO_BATCH = { put: () => undefined, delete: () => undefined } as unknown as BackendBatch;

/** With `id` 0 it is a leader's empty entry. */
function entry(index: number, term: number, id = 0, leaderTerm = 0): Entry {
  const request = { ...raftRequest("put", api.PutRequest.create(), { leaderTerm }), id: BigInt(id) };
  return { index, term, type: "normal", data: id === 0 ? EMPTY_BYTES : encodeRaftRequest(request) };
}

const mark = (index: number, term: number, id: number): Fingerprint => ({ index, term, nonce: id.toString(16) });
const history = (first: Fingerprint, settled: boolean): HistoryIdentity => ({ origin: EMPTY_ORIGIN, first, settled });
const heartbeat = (term: number, commit: number): Message => ({ type: "heartbeat", ...HEAD, term, commit, round: 1 });

function append(term: number, prevIndex: number, prevTerm: number, entries: readonly Entry[] = []): Message {
  return { type: "append-request", ...HEAD, term, prevIndex, prevTerm, commit: 0, entries };
}

interface Options {
  readonly commit: number;
  readonly term: number;
  readonly compacted?: number;
  readonly own?: HistoryIdentity;
  /** What the applied state has as the peer's role. */
  readonly peer?: "voter" | "learner" | "demoted" | "removed" | "unknown" | "alone";
  readonly isLeader?: boolean;
  readonly isLeaving?: boolean;
}

function membershipWith(peer: Options["peer"]): Membership {
  const membership = new Membership({ learnersMax: 1 });
  for (const id of peer === "unknown" ? [SELF] : peer === "alone" ? [PEER] : [SELF, PEER]) {
    const member = { id, name: "", peerUrls: [], clientUrls: [], isLearner: id === PEER && peer === "learner" };
    membership.apply({ action: "add", member, requestId: 0n }, NO_BATCH);
    if (id === PEER && peer === "removed") membership.apply({ action: "remove", member, requestId: 0n }, NO_BATCH);
  }
  membership.follow({ ...EMPTY_CONF, learners: peer === "demoted" || peer === "learner" ? [PEER] : [] });
  return membership;
}

/** A follower whose log has one founding entry, then `entries`. */
function follower(entries: readonly Entry[], options: Options) {
  const { commit, term, compacted, own = FOUNDED_EMPTY, peer = "voter", isLeader = false, isLeaving = false } = options;
  const storage = new MemoryStorage();
  storage.append([entry(1, 1), ...entries]);
  storage.setHardState({ term, vote: NO_MEMBER, commit });
  storage.setConfState({ ...EMPTY_CONF, voters: [SELF, PEER] });
  if (compacted !== undefined) storage.compact(compacted);
  const random = seededRandom(1);
  const raft = new RawNode(
    {
      ...{ id: SELF, electionTimeoutTicks: 10, heartbeatTicks: 1, preVote: true, checkQuorum: true, applied: commit },
      ...{ appendBytesMax: LIMIT, inflightMessagesMax: 8, inflightBytesMax: LIMIT, uncommittedBytesMax: LIMIT, committedBytesMax: LIMIT },
    },
    storage,
    random,
  );
  const state = { membership: membershipWith(peer), appliedIndex: commit, appliedTerm: storage.term(commit) ?? 0 };
  const events: string[] = [];
  const time = { nowMs: 0 };
  const clock = { ...systemClock(), monotonicMs: () => time.nowMs };
  const guard = new HistoryGuard({
    ...{ clock, electionMs: 1000, logger: silentLogger, random, memberId: SELF, raft, historyIdentity: own },
    save: () => undefined,
    saveFork: () => undefined,
    isLeader: () => isLeader,
    isLeaving: () => isLeaving,
    state: () => state,
    onStateLost: () => events.push("heals"),
    onFatal: ({ failure }) => events.push(failure),
    onError: (error) => events.push(String(error)),
  });
  const admit = (message: Message, stamp?: Stamp): Message | undefined => guard.admit(message, stamp && JSON.stringify(stamp));
  return { guard, admit, events, storage, raft, state, time };
}

describe("a report that this member was removed", () => {
  const first = mark(2, 2, 7);
  const founded = history(first, true);
  const restored = { ...founded, origin: "digest" };
  const random = (nonce: string): HistoryIdentity => ({ origin: "ab", first: { index: 0, term: 0, nonce }, settled: true });

  test.each<[string, HistoryIdentity, HistoryIdentity | undefined, withLeader: boolean, without: boolean]>([
    ["the same history", restored, restored, true, true],
    ["the history before a restore", restored, founded, false, false],
    ["a made-up history before a restore", restored, random("ab"), false, false],
    ["a history that was forced from this one", restored, random("7"), true, true],
    ["a history that was forced from another", restored, random("8"), false, false],
    ["a history that may have been forced from this one", founded, random("ab"), false, true],
    ["an unknown history", restored, undefined, false, true],
  ])("from %s", (_, own, theirs, withLeader, without) => {
    const { guard, admit, time } = follower([entry(2, 2, 7)], { commit: 2, term: 2, own });
    const isBelieved = (): boolean => guard.admitsRemoval(3n as MemberId, theirs && JSON.stringify({ history: theirs }));
    time.nowMs = 10_000;
    admit(heartbeat(2, 2), { history: own });
    time.nowMs += 2999;
    expect(isBelieved()).toBe(withLeader);
    time.nowMs += 1;
    expect(isBelieved()).toBe(without);
  });
});

describe("before the first request is committed", () => {
  const undecided = () => follower([entry(2, 2), entry(3, 2, 7)], { commit: 1, term: 2 });

  test("a later leader may overwrite it", () => {
    const { admit, events } = undecided();
    const message = append(3, 2, 2, [entry(3, 3), entry(4, 3, 8)]);
    expect(admit(message, { history: history(mark(4, 3, 8), true) })).toBe(message);
    expect(events).toEqual([]);
  });

  test("another first request of the same term is another history", () => {
    expect(undecided().admit(heartbeat(2, 0), { history: history(mark(3, 2, 8), false) })).toBeUndefined();
  });

  test.each([append(4, 3, 2), append(4, 2, 2, [entry(3, 2)]), heartbeat(2, 3)])(
    "a $type that assumes a shared first request is rejected",
    (message) => {
      const { admit, events } = undecided();
      expect(admit(message, { history: history(mark(5, 4, 8), true) })).toBeUndefined();
      expect(events).toEqual(["other-history"]);
    },
  );
});

describe("after the first request is committed", () => {
  const FIRST = history(mark(3, 2, 7), true);
  const ENTRIES = [entry(2, 2), entry(3, 2, 7), entry(4, 3), entry(5, 3, 9)];

  test("a member without it may follow, but not lead", () => {
    const { guard, admit } = follower(ENTRIES, { commit: 5, term: 3 });
    expect(guard.historyIdentity).toEqual(FIRST);
    const stamp = { history: history(mark(3, 4, 8), false) };
    expect(admit({ type: "heartbeat-response", ...HEAD, term: 4, round: 0 }, stamp)).toBeDefined();
    expect(admit(heartbeat(4, 0), stamp)).toBeUndefined();
  });

  test("a term that was used twice is noticed by its requests, also without a stamp", () => {
    const { admit, events } = follower(ENTRIES, { commit: 5, term: 3 });
    expect(admit(heartbeat(3, 0), { history: FIRST, recent: mark(5, 3, 9) })).toBeDefined();
    expect(admit(heartbeat(3, 0), { history: FIRST, recent: mark(5, 3, 10) })).toBeUndefined();
    expect(admit(append(3, 4, 3, [entry(5, 3, 10)]))).toBeUndefined();
    expect(events).toEqual(["other-history"]);
  });

  test("a fork is noticed by the order of terms where the entries are compacted or missing", () => {
    const { admit, events } = follower(ENTRIES, { commit: 5, term: 3, compacted: 5 });
    expect(admit(append(4, 2, 2, [entry(3, 2, 7)]))).toBeDefined();
    expect(admit(heartbeat(4, 0), { recent: mark(4, 4, 10) })).toBeUndefined();
    expect(admit(heartbeat(4, 0), { recent: mark(9, 2, 10) })).toBeUndefined();
    expect(admit(append(4, 3, 2, [entry(4, 4)]))).toBeUndefined();
    expect(events).toEqual(["other-history"]);
  });

  test("a void request equals the empty entry that etcd gets in its place", () => {
    const { guard, admit } = follower([...ENTRIES.slice(0, 3), entry(5, 3, 9, 2), entry(6, 3, 10)], { commit: 6, term: 3 });
    expect(parseStamp(guard.stampFor(PEER))?.recent).toEqual(mark(6, 3, 10));
    expect(admit(append(3, 4, 3, [entry(5, 3)]))).toBeDefined();
  });
});

describe("a rolled-back log with entries of a former leader at its end", () => {
  const ENTRIES = [entry(2, 2), entry(3, 2, 7), entry(4, 2, 8)];

  test("is noticed by a term that the member does not remember", () => {
    const { admit, events } = follower(ENTRIES, { commit: 3, term: 2 });
    expect(admit(heartbeat(3, 4))).toBeUndefined();
    expect(events).toEqual(["heals"]);
  });

  test("is not committed by a heartbeat, and is noticed by the next append", () => {
    const { admit, events } = follower(ENTRIES, { commit: 3, term: 3 });
    expect(admit(heartbeat(3, 4))).toMatchObject({ commit: 3 });
    expect(admit(append(3, 4, 3))).toBeUndefined();
    expect(events).toEqual(["heals"]);
  });

  test("is distinguished from entries that the leader has too", () => {
    const { admit, events } = follower(ENTRIES, { commit: 3, term: 3 });
    admit(append(3, 4, 2));
    expect(admit(heartbeat(3, 4))).toMatchObject({ commit: 4 });
    expect(events).toEqual([]);
  });
});

describe("the only voter", () => {
  const ENTRIES = [entry(2, 2), entry(3, 2, 7)];
  const SNAPSHOT: Message = { type: "snapshot", ...HEAD, term: 3, snapshot: { metadata: { index: 9, term: 3, confState: EMPTY_CONF } } };
  const CONF_CHANGE: Entry = { ...entry(4, 2), type: "conf-change" };

  describe.each(["unknown", "learner", "demoted"] as const)("whose peer is %s", (peer) => {
    test.each([heartbeat(3, 0), append(3, 3, 2, [entry(4, 3)]), SNAPSHOT])("stops at its $type, as a leader or not", (message) => {
      for (const isLeader of [false, true]) {
        const { admit, events } = follower([...ENTRIES, entry(4, 2, 8)], { commit: 3, term: 2, peer, isLeader });
        expect(admit(message)).toBeUndefined();
        expect(events).toEqual(["other-history"]);
      }
    });
  });

  test("stops at a heartbeat of its own term", () => {
    const { admit, events } = follower(ENTRIES, { commit: 3, term: 3, peer: "learner" });
    admit(heartbeat(3, 0));
    expect(events).toEqual(["other-history"]);
  });

  test.each<[string, Entry[], Options]>([
    ["of an earlier term", ENTRIES, { commit: 3, term: 4, peer: "unknown" }],
    ["while it has a configuration change to apply", [...ENTRIES, CONF_CHANGE], { commit: 3, term: 2, peer: "learner" }],
    ["from a leader that has yet to apply its own demotion", ENTRIES, { commit: 3, term: 3, peer: "demoted" }],
    ["from a leader that has removed itself", ENTRIES, { commit: 3, term: 3, peer: "removed" }],
    ["while it receives the founding entries", [], { commit: 1, term: 1, peer: "unknown" }],
  ])("admits a heartbeat %s", (_, entries, options) => {
    const { admit, events } = follower(entries, options);
    expect(admit(heartbeat(3, 0))).toBeDefined();
    expect(events).toEqual([]);
  });

  test("does not stop while it heals", () => {
    const { admit, events, raft } = follower(ENTRIES, { commit: 3, term: 2, peer: "unknown" });
    raft.enterQuarantine();
    admit(heartbeat(3, 0));
    expect(events).toEqual([]);
  });
});

describe("a majority of another history", () => {
  const OWN = history(mark(3, 2, 7), true);
  const OTHER = history(mark(3, 2, 8), true);
  const FROM_LEADER = { ...heartbeat(2, 0), from: 3n as MemberId };

  function outnumbered(isLeaving = false) {
    const member = follower([entry(2, 2), entry(3, 2, 7)], { commit: 3, term: 2, own: OWN, peer: "alone", isLeaving });
    member.admit(heartbeat(2, 0), { history: OTHER });
    const isStoppedAt = (nowMs: number): boolean => {
      member.time.nowMs = nowMs;
      member.guard.tick();
      return member.events.includes("other-history");
    };
    return { ...member, isStoppedAt };
  }

  test("stops a member three election timeouts after its start", () => {
    expect([2999, 3000].map(outnumbered().isStoppedAt)).toEqual([false, true]);
  });

  test.each([
    { isLeaving: true, isInLog: true, isStopped: false },
    { isLeaving: true, isInLog: false, isStopped: true },
    { isLeaving: false, isInLog: true, isStopped: true },
  ])("stops a removed member: $isStopped (grace period: $isLeaving, removal in its log: $isInLog)", ({ isLeaving, isInLog, isStopped }) => {
    const { state, isStoppedAt } = outnumbered(isLeaving);
    const member = { id: SELF, name: "", peerUrls: [], clientUrls: [], isLearner: false };
    if (isInLog) for (const action of ["add", "remove"] as const) state.membership.apply({ action, member, requestId: 0n }, NO_BATCH);
    expect(isStoppedAt(10_000)).toBe(isStopped);
  });

  const MADE_UP: HistoryIdentity = { origin: "ab", first: { index: 0, term: 0, nonce: "ab" }, settled: true };

  test.each([
    { theirs: "made up", history: MADE_UP, reportsRemoval: true, isStopped: false },
    { theirs: "made up", history: MADE_UP, reportsRemoval: false, isStopped: true },
    { theirs: "founded again", history: OTHER, reportsRemoval: true, isStopped: true },
  ])("is a mismatch: $isStopped ($theirs, reports the removal: $reportsRemoval)", ({ history, reportsRemoval, isStopped }) => {
    const { guard, admit, isStoppedAt } = outnumbered();
    admit(heartbeat(2, 0), { history });
    if (reportsRemoval) guard.admitsRemoval(PEER, JSON.stringify({ history }));
    expect(isStoppedAt(3000)).toBe(isStopped);
  });

  test("stops a member only after it has applied the committed entries", () => {
    const { state, isStoppedAt } = outnumbered();
    state.appliedIndex = 1;
    expect(isStoppedAt(10_000)).toBe(false);
    state.appliedIndex = 3;
    expect([12_999, 13_000].map(isStoppedAt)).toEqual([false, true]);
  });

  test("stops a member only after it has lost the leader of its own history, and no other has come", () => {
    const { admit, raft, isStoppedAt } = outnumbered();
    raft.step(admit(FROM_LEADER, { history: OWN }) as Message);
    expect(isStoppedAt(10_000)).toBe(false);
    while (raft.leader !== NO_MEMBER) raft.tick();
    expect([12_999, 13_000].map(isStoppedAt)).toEqual([false, true]);
  });

  test.each<[string, Stamp | undefined]>([
    ["states no history", undefined],
    ["has returned with another history", { history: OTHER }],
  ])("stops a member whose leader %s", (_, stamp) => {
    const { admit, raft, isStoppedAt } = outnumbered();
    raft.step(admit(FROM_LEADER, { history: OWN }) as Message);
    admit(FROM_LEADER, stamp);
    expect(isStoppedAt(3000)).toBe(true);
  });
});

test("a second leader of a term neither stops a member nor makes it heal, but the first one does", () => {
  const { admit, events, raft } = follower([entry(2, 2), entry(3, 2, 7)], { commit: 3, term: 3 });
  raft.step(heartbeat(3, 0));
  const claims = [append(3, 2, 2, [entry(3, 3)]), heartbeat(3, 9)];
  for (const claim of claims) admit({ ...claim, from: 3n as MemberId });
  expect(events).toEqual([]);
  for (const claim of claims) admit(claim);
  expect(events).toEqual(["other-history", "heals"]);
});

test("a log that cannot be read stops the member and admits nothing", () => {
  const { guard, admit, events, storage } = follower([entry(2, 2, 7)], { commit: 2, term: 2 });
  storage.entries = () => {
    throw new Error("EIO");
  };
  const stamp = { recent: mark(2, 2, 7) };
  expect(admit(heartbeat(2, 0), stamp)).toBeUndefined();
  expect(guard.admitsPeer(PEER, JSON.stringify(stamp))).toBe(false);
  expect(events).toEqual(["Error: EIO", "Error: EIO"]);
});

test("a restored member ignores a cluster that has no identity, and follows one restored from the same backup", () => {
  const own: HistoryIdentity = { origin: "backup", settled: false };
  const { admit } = follower([], { commit: 1, term: 1, own });
  const message = append(5, 1, 1, [entry(2, 2)]);
  expect(admit(message, {})).toBeUndefined();
  expect(admit(message, { history: own })).toBe(message);
});

test.each(["", "null", '{"history":{"origin":"empty","settled":true}}', '{"recent":{"index":"1"}}', '{"published":1}'])(
  "%j is no stamp",
  (text) => {
    expect(parseStamp(text)).toBeUndefined();
  },
);

import { expect, it } from "vitest";
import { EMPTY_BYTES } from "../../base/bytes/bytes.ts";
import type { MemberId } from "../../base/ids.ts";
import { seededRandom } from "../../base/random.ts";
import { type ConfChangeKind, EMPTY_CONF, type Entry, encodeConfChange, MemoryStorage, RawNode } from "../../raft/index.ts";
import { forceDemotion, isInEveryQuorum, type Voter } from "./forced-demotion.ts";

const [SELF, OTHER, THIRD] = [1n, 2n, 3n] as [MemberId, MemberId, MemberId];
const OTHER_RECORD = { id: OTHER, name: "other", peerUrls: [], clientUrls: [], isLearner: false };
const WRITE = { type: "normal", data: EMPTY_BYTES } as const;

function change(kind: ConfChangeKind, memberId: MemberId): Pick<Entry, "type" | "data"> {
  return { type: "conf-change", data: encodeConfChange({ steps: [{ kind, memberId }], context: EMPTY_BYTES }) };
}

/** A follower in term 3, which has applied entry 1 and does not know that the tail is committed. */
function followerWith(tail: readonly Pick<Entry, "type" | "data">[], voters = [SELF, OTHER]): Voter & { readonly raft: RawNode } {
  const confState = { ...EMPTY_CONF, voters };
  const storage = new MemoryStorage();
  storage.applySnapshot({ index: 1, term: 2, confState });
  storage.append(tail.map((entry, at) => ({ ...entry, term: 2, index: at + 2 })));
  storage.setHardState({ term: 3, vote: OTHER, commit: 1 });
  const limits = { appendBytesMax: 1e6, inflightMessagesMax: 9, inflightBytesMax: 1e6, uncommittedBytesMax: 1e6, committedBytesMax: 1e6 };
  const config = { id: SELF, electionTimeoutTicks: 10, heartbeatTicks: 1, preVote: true, checkQuorum: true, applied: 1, ...limits };
  const raft = new RawNode(config, storage, seededRandom(1));
  const driver = { proposalTerm: raft.term, step: raft.step.bind(raft), reportEnded: raft.reportEnded.bind(raft) };
  return {
    raft,
    memberId: SELF,
    state: { appliedIndex: 1, confState, inSync: { complete: ["1", "2"] }, membership: { get: () => OTHER_RECORD } },
    consensus: { log: raft.log, driver },
  };
}

it("commits the whole log and the demotion in a new term, without a leader", () => {
  const voter = followerWith([WRITE, WRITE]);
  expect(forceDemotion(voter, OTHER)).toBe(4);
  expect(voter.raft.status()).toMatchObject({ term: 4, commit: 4, leader: 0n });
  expect([2, 3, 4].map((index) => voter.raft.log.term(index))).toEqual([2, 2, 4]);
});

it.each([
  ["add-learner", OTHER],
  ["remove", OTHER],
  ["add-learner", THIRD],
  ["update", SELF],
] as const)("is in every quorum after an unapplied %s of member %s", (kind, id) => {
  expect(isInEveryQuorum(followerWith([WRITE, change(kind, id)]))).toBe(true);
});

it.each([
  ["add-learner", SELF],
  ["remove", SELF],
  ["add-voter", THIRD],
] as const)("does not take over after an unapplied %s of member %s", (kind, id) => {
  const voter = followerWith([WRITE, change(kind, id)]);
  expect(isInEveryQuorum(voter)).toBe(false);
  expect(() => forceDemotion(voter, OTHER)).toThrow("a quorum may have committed without it");
});

it("needs to be one of exactly two voters", () => {
  for (const voters of [[OTHER], [OTHER, THIRD], [SELF, OTHER, THIRD]]) expect(isInEveryQuorum(followerWith([], voters))).toBe(false);
});

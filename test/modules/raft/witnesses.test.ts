import { expect, test } from "vitest";
import type { Message } from "../../../src/raft/index.ts";
import { verifying } from "../../support/verifying.ts";
import { type Hand, id, makeHand, only } from "./probes.ts";

verifying();

/** Member 1 of three, whose log ends with entry 2 of term 1. */
const started = (voters = 3): Hand =>
  makeHand({ voters, terms: [1, 1], commit: 2, config: { preVote: true, checkQuorum: true, surveysAtStart: true } });

function report(from: number, commit: number): Message {
  return { type: "vote-response", from: id(from), to: id(1), term: 1, pre: true, granted: false, commit, commitTerm: 1 };
}

function request(from: number, lastIndex: number, pre = false): Message {
  return {
    type: "vote-request",
    from: id(from),
    to: id(1),
    term: 2,
    pre,
    lastIndex,
    lastTerm: 1,
    commit: 2,
    commitTerm: 1,
    transfer: false,
  };
}

function step(hand: Hand, message: Message): Message[] {
  hand.node.step(message);
  return hand.work();
}

function tick(hand: Hand, ticks: number): Message[] {
  return Array.from({ length: ticks }, () => {
    hand.node.tick();
    return hand.work();
  }).flat();
}

const votes = (messages: readonly Message[]): boolean[] => only(messages, "vote-response").map(({ granted }) => granted);
const addressees = (messages: readonly Message[]): bigint[] => only(messages, "vote-request").map(({ to }) => to);

test("a member surveys the voters that have not reported, with each tick", () => {
  const hand = started();
  expect(hand.work()).toMatchObject([
    { type: "vote-request", pre: true, to: 2n },
    { type: "vote-request", pre: true, to: 3n },
  ]);
  step(hand, report(2, 2));
  expect(addressees(tick(hand, 1))).toEqual([3n]);
  step(hand, report(3, 2));
  expect(tick(hand, 1)).toEqual([]);
});

test.each([
  [2, true],
  [3, false],
])("a vote request waits for the last voter, whose commit %i decides it", (commit, granted) => {
  const hand = started();
  expect(votes(step(hand, request(2, 2, true)))).toEqual([true]);
  expect(votes(step(hand, request(2, 2)))).toEqual([]);
  expect(votes(step(hand, report(3, commit)))).toEqual([granted]);
});

test("a silent voter delays the vote by one election timeout, which no tick advance shortens", () => {
  const hand = started();
  step(hand, request(2, 2));
  hand.node.advanceElectionTimer(8);
  expect(votes(tick(hand, 9))).toEqual([]);
  expect(votes(tick(hand, 1))).toEqual([true]);
});

test("a campaign that is due starts when the survey ends", () => {
  const hand = started();
  hand.node.campaign();
  step(hand, report(2, 2));
  expect(hand.node.status().role).toBe("follower");
  step(hand, report(3, 2));
  expect(hand.node.status().role).toBe("pre-candidate");
});

test("a leader ends the survey, and a single node needs none", () => {
  const hand = started();
  step(hand, { type: "heartbeat", from: id(2), to: id(1), term: 1, commit: 2, round: 1 });
  expect(tick(hand, 1)).toEqual([]);
  const single = started(1);
  single.node.campaign();
  single.work();
  expect(single.node.status().role).toBe("leader");
});

test("a member that lacks a reported commit does not campaign, and votes only for a log that has it", () => {
  const hand = started();
  step(hand, report(3, 5));
  step(hand, report(2, 4));
  expect(addressees(tick(hand, 100))).toEqual([]);
  expect(hand.node.missingCommit).toEqual({ by: 3n, index: 5, term: 1 });
  expect(votes(step(hand, request(2, 4)))).toEqual([false]);
  expect(votes(step(hand, request(3, 5)))).toEqual([true]);
});

test("a candidate gives up when it learns that it lacks a commit", () => {
  const hand = makeHand({ terms: [1, 1], commit: 2 });
  hand.node.campaign();
  hand.work();
  step(hand, { ...report(3, 5), term: 2, pre: false } as Message);
  step(hand, { ...report(2, 2), term: 2, pre: false, granted: true } as Message);
  expect(hand.node.status().role).toBe("follower");
});

test("a member that cannot campaign forgets its silent leader, so that it can vote", () => {
  const hand = started();
  step(hand, { type: "heartbeat", from: id(2), to: id(1), term: 1, commit: 2, round: 1 });
  step(hand, report(3, 5));
  tick(hand, 20);
  expect(votes(step(hand, request(3, 5)))).toEqual([true]);
});

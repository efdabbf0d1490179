import { expect, test } from "vitest";
import type { MemberId } from "../../../src/base/ids.ts";
import type { Message } from "../../../src/raft/index.ts";
import { EMPTY_CONF_STATE } from "../../../src/server/state/state.ts";
import { ForgottenPromises } from "./forgotten-promises.ts";

// Before the rollback the member was in term 5, and its log ended with entry 20 of term 4.
const promises = new ForgottenPromises({
  hardState: { term: 5, vote: 0n as MemberId, commit: 20 },
  snapshot: { index: 20, term: 4, confState: EMPTY_CONF_STATE },
  entries: [],
});
const LAGGING = { term: 6, state: { appliedIndex: 10, appliedTerm: 4 } };
const CAUGHT_UP = { term: 6, state: { appliedIndex: 20, appliedTerm: 4 } };
const SUPERSEDED = { term: 6, state: { appliedIndex: 15, appliedTerm: 5 } };

test.each([
  ["a vote without the acknowledged entries", { type: "vote-response", granted: true, term: 6 }, LAGGING, true],
  ["a campaign without them", { type: "vote-request", term: 6 }, LAGGING, true],
  ["a second vote in the former term", { type: "vote-response", granted: true, term: 5 }, CAUGHT_UP, true],
  ["an acknowledgement to a deposed leader", { type: "append-response", term: 4 }, LAGGING, true],
  ["a pre-vote", { type: "vote-response", granted: true, pre: true, term: 6 }, LAGGING, false],
  ["a rejected vote", { type: "vote-response", granted: false, term: 6 }, LAGGING, false],
  ["an acknowledgement in the former term", { type: "append-response", term: 5 }, LAGGING, false],
  ["a vote after catching up", { type: "vote-response", granted: true, term: 6 }, CAUGHT_UP, false],
  ["a vote after a later term replaced the entries", { type: "vote-response", granted: true, term: 6 }, SUPERSEDED, false],
])("only a broken promise excuses a run: %s", (_name, message, sender, isBreach) => {
  expect(promises.breachIn(message as Message, sender) !== undefined).toBe(isBreach);
});

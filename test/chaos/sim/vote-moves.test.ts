import { expect, it } from "vitest";
import type { Entry } from "../../../src/raft/index.ts";
import type { Machine } from "./machine.ts";
import { VoteMoves } from "./vote-moves.ts";
import type { World } from "./world.ts";

/** The leader, 1, demotes 3 so that 4 can take its vote. Then 2 fails. */
const MOVE = {
  learnersBefore: [4n],
  learnersAfter: [3n, 4n],
  atDemotion: { server: {} } as object,
  failsAfterMs: 350,
  atEnd: { damaged: true, server: undefined } as object,
};

function lossAfter({ learnersBefore, learnersAfter, atDemotion, failsAfterMs, atEnd }: typeof MOVE): string | undefined {
  const voter = { memberId: 2n, name: "m2", ...atDemotion } as Machine;
  const machines = [{ memberId: 1n, server: {} } as Machine, voter];
  const confs = [
    { index: 0, conf: { voters: [1n, 2n, 3n], learners: learnersBefore } },
    { index: 1, conf: { voters: [1n, 2n], learners: learnersAfter } },
  ];
  const world = {
    now: 0,
    plan: { joinFounders: 1, settings: { electionMs: 1000 } },
    machines,
    byMember: new Map(machines.map((one) => [one.memberId, one])),
    oracle: { confs, log: [{ term: 2 }] },
  };
  const moves = new VoteMoves(world as unknown as World);
  moves.sent([{ type: "conf-change", term: 2, index: 1 } as Entry]);
  world.now = failsAfterMs;
  moves.failed(voter);
  Object.assign(voter, atEnd);
  return moves.describeLoss();
}

it("describes the loss of a voter just after a demotion", () => {
  expect(lossAfter(MOVE)).toContain("m2 lost its data");
});

it.each<[string, Partial<typeof MOVE>]>([
  ["the voter was down at the demotion", { atDemotion: {} }],
  ["the voter was healing at the demotion", { atDemotion: { server: {}, isQuarantined: true } }],
  ["the leader had time to promote the spare", { failsAfterMs: 3001 }],
  ["there was no spare", { learnersBefore: [], learnersAfter: [3n] }],
  ["the leader removed the third voter", { learnersAfter: [4n] }],
  ["the voter's data is intact", { atEnd: { server: undefined } }],
  ["the voter runs in spite of its damage", { atEnd: { damaged: true } }],
])("describes no loss if %s", (_, difference) => {
  expect(lossAfter({ ...MOVE, ...difference })).toBeUndefined();
});

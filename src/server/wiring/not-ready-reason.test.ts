import { expect, it } from "vitest";
import { type LogIndex, type MemberId, NO_MEMBER, type Term } from "../../base/ids.ts";
import { notReadyReason } from "./not-ready-reason.ts";

/** Member 1 of three voters and the learner 4 lacks an entry that `reporter` has committed. */
function reasonFor(reporter: bigint, down?: bigint): string {
  const members = [1n, 2n, 3n, 4n].map((id) => ({
    ...{ id: id as MemberId, name: `m${id}`, isLearner: id === 4n },
    ...{ peerUrls: [`http://m${id}:2380`], clientUrls: [] },
  }));
  return notReadyReason({
    ...{ memberId: 1n as MemberId, leader: NO_MEMBER, healing: false, isNew: false, members, peers: [], initialCluster: [] },
    transport: { activeSince: (id) => (id === down ? undefined : 0) },
    missingCommit: { by: reporter as MemberId, index: 9 as LogIndex, term: 2 as Term },
  });
}

it("names the reporter of a commit if it cannot win the election, and says what to do", () => {
  expect(reasonFor(2n)).toBe("there is no leader yet");
  expect(reasonFor(2n, 2n)).toMatch(/^member 2 has committed entry 9, .* no connection to m2 .* Start it/);
  expect(reasonFor(4n)).toMatch(/^member 4 has committed entry 9, .* It is no voter/);
});

import { expect, it } from "vitest";
import type { MemberId } from "../../base/ids.ts";
import { afterListChange, afterVoterChange, type InSyncList } from "./in-sync-list.ts";

const ids = (...numbers: number[]): MemberId[] => numbers.map((number) => BigInt(number) as MemberId);
const listWith = (complete: string[] | undefined): InSyncList => ({ listed: [], index: 1, complete });

it.for([
  { complete: undefined, before: [1], after: [1, 2], expected: ["1"] },
  { complete: ["1", "2"], before: [1, 2], after: [2], expected: ["2"] },
  { complete: ["1"], before: [1, 2], after: [2], expected: [] },
  { complete: ["1", "2"], before: [1, 2, 3], after: [1, 2], expected: undefined },
])("only voters of every former quorum stay complete: $before to $after", ({ complete, before, after, expected }) => {
  expect(afterVoterChange(listWith(complete), ids(...before), ids(...after)).complete).toEqual(expected);
});

it("a list makes the voters complete only if they have not changed since its proposal", () => {
  const completeAfter = (proposed: string[] | undefined) => afterListChange(listWith(["1"]), listWith(proposed), ids(2, 1)).complete;
  expect([["1", "2"], ["1", "3"], undefined].map(completeAfter)).toEqual([["1", "2"], ["1"], ["1"]]);
});

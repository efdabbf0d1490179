import { expect, test } from "vitest";
import type { MemberId } from "../../base/ids.ts";
import { chooseSuccessor, type SuccessorReport } from "./successor-choice.ts";

const DUE_INDEX = 100;

interface Voter {
  match: number;
  report: SuccessorReport | undefined | Promise<SuccessorReport | undefined>;
}

const applied = (appliedIndex: number, match = 110): Voter => ({ match, report: { appliedIndex, hasSlowDisk: false } });
const silent = (): Voter => ({ match: 110, report: undefined });
const slow = (): Voter => ({ match: 110, report: { appliedIndex: 110, hasSlowDisk: true } });
const etcd = (match: number): Voter => ({ match, report: { appliedIndex: undefined, hasSlowDisk: false } });

/** Returns the position of the chosen voter. */
async function choose(voters: readonly Voter[], dueIndex: () => number = () => DUE_INDEX): Promise<number | undefined> {
  const chosen = await chooseSuccessor({
    candidates: () => voters.map(({ match }, at) => ({ id: BigInt(at) as MemberId, match })),
    dueIndex,
    reportOf: async (id) => voters[Number(id)]?.report,
  });
  return chosen === undefined ? undefined : Number(chosen);
}

test("the voter with the fewest unapplied entries is chosen", async () => {
  expect(await choose([applied(20), applied(99), applied(50)])).toBe(1);
});

test("entries that are not due yet do not count", async () => {
  expect(await choose([slow(), applied(100, 100), applied(110)])).toBe(1);
});

test("a voter whose log lags is not chosen, although it has applied more", async () => {
  expect(await choose([applied(20), applied(90, 90)])).toBe(0);
  expect(await choose([silent(), applied(90, 90)])).toBe(0);
});

test.each([
  ["is silent", silent],
  ["reports a slow disk", slow],
])("a voter that %s comes after a healthy one, and before one whose store lags", async (_, doubtful) => {
  expect(await choose([doubtful(), applied(110)])).toBe(1);
  expect(await choose([applied(20), doubtful()])).toBe(1);
});

test("an etcd member is judged by its log", async () => {
  expect(await choose([etcd(110), applied(110)])).toBe(0);
  expect(await choose([applied(99), etcd(20)])).toBe(0);
});

test("the choice does not wait for later voters once one keeps up", async () => {
  expect(await choose([applied(20), applied(110), { match: 110, report: new Promise(() => undefined) }])).toBe(1);
});

test("a silent voter whose log falls behind during the wait is not chosen", async () => {
  const busy = applied(99);
  let dueIndex = DUE_INDEX;
  const chosen = choose([silent(), busy], () => dueIndex);
  [dueIndex, busy.match] = [200, 200];
  expect(await chosen).toBe(1);
});

test("a voter that catches up during the wait for a silent one is chosen", async () => {
  const busy = applied(99);
  const chosen = choose([silent(), busy]);
  busy.report = applied(110).report;
  expect(await chosen).toBe(1);
});

test("no voter is chosen if none is left after the wait", async () => {
  const voters = [applied(110), applied(110)];
  const chosen = choose(voters);
  voters.length = 0;
  expect(await chosen).toBeUndefined();
});

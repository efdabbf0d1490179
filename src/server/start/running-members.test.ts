import { expect, test } from "vitest";
import { ManualClock } from "../../../test/support/manual-clock.ts";
import type { ClusterId, MemberId } from "../../base/ids.ts";
import { type FetchMembers, newestMembers, type RemoteMembers } from "./running-members.ts";

const listAt = (appliedIndex: number, ...ids: number[]): RemoteMembers => ({
  clusterId: 1n as ClusterId,
  appliedIndex,
  members: ids.map((id) => ({ id: BigInt(id) as MemberId, name: "", peerUrls: [], clientUrls: [], isLearner: false })),
});

/**
 * Each URL answers what stands there; those that have nothing never answer, until they are told to
 * stop.
 */
function asking(answers: Record<string, RemoteMembers | undefined>): { fetchFrom: FetchMembers; given: string[]; stopped: string[] } {
  const given: string[] = [];
  const stopped: string[] = [];
  const fetchFrom: FetchMembers = (url, { signal }) => {
    given.push(url);
    if (url in answers) return Promise.resolve(answers[url]);
    return new Promise(() => signal.addEventListener("abort", () => stopped.push(url)));
  };
  return { fetchFrom, given, stopped };
}

const knowsFour = ({ members }: RemoteMembers): boolean => members.some(({ id }) => id === 4n);

test("the newest member list wins, even if only an older one contains this member", async () => {
  const clock = new ManualClock();
  const { fetchFrom } = asking({ old: listAt(5, 1, 2, 4), newest: listAt(9, 1, 2, 3), nobody: undefined, older: listAt(4, 4) });
  const response = await newestMembers(["old", "newest", "nobody", "older"], { clock, timeoutMs: 1, fetchFrom, isEnough: knowsFour });
  expect(response?.appliedIndex).toBe(9);
  expect(clock.pending).toBe(0);
});

test("waits for slow peers while the newest list lacks this member, and briefly afterwards", async () => {
  const clock = new ManualClock();
  let tell: (response: RemoteMembers) => void = () => undefined;
  const late = new Promise<RemoteMembers>((resolve) => {
    tell = resolve;
  });
  const { fetchFrom: others, stopped } = asking({ old: listAt(5, 1, 2) });
  const fetchFrom: FetchMembers = (url, options) => (url === "late" ? late : others(url, options));
  const response = newestMembers(["old", "silent", "late"], { clock, timeoutMs: 1, fetchFrom, isEnough: knowsFour });
  await new Promise((resolve) => setImmediate(resolve));
  expect(clock.pending).toBe(0);
  tell(listAt(6, 1, 2, 4));
  await new Promise((resolve) => setImmediate(resolve));
  expect(clock.pending).toBe(1);
  await clock.fire();
  expect((await response)?.appliedIndex).toBe(6);
  expect(stopped).toEqual(["silent"]);
});

test("returns no member list if there are no peers or none responds", async () => {
  const clock = new ManualClock();
  const { fetchFrom, given } = asking({ a: undefined, b: undefined });
  expect(await newestMembers([], { clock, timeoutMs: 1, fetchFrom })).toBeUndefined();
  expect(await newestMembers(["a", "b"], { clock, timeoutMs: 1, fetchFrom })).toBeUndefined();
  expect(given).toEqual(["a", "b"]);
});

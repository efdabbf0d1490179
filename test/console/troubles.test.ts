/** What the Cluster page finds wrong. */
import { expect, test } from "vitest";
import { findProblems } from "../../src/console/cluster/problems.ts";
import type { AboutAnswer } from "../../src/console/contract.ts";

const DAY_MS = 24 * 3600_000;
const NOW = 1000 * DAY_MS;
const ABOUT = { member: { name: "n1" }, leader: { name: "n1" }, alarms: [], openToPages: false, now: NOW } as unknown as AboutAnswer;

test.each([
  [-330, 35, []],
  [-340, 25, ["The certificate of n1 (--cert-file) expires in 25 d."]],
  // Made for a day, and not yet due for renewal.
  [-0.7, 0.3, []],
  [-0.875, 0.125, ["The certificate of n1 (--cert-file) expires in 3 h."]],
  [-365, -1, ["The certificate of n1 (--cert-file) has expired."]],
])("a certificate from day %d to day %d", (from, until, told) => {
  const certificates = [{ flag: "--cert-file", from: NOW + from * DAY_MS, until: NOW + until * DAY_MS }];
  expect(findProblems({ members: [], certificates }, ABOUT).map(({ what }) => what)).toEqual(told);
});

test("a disk is slow when it has been so again and again in the last minute", () => {
  const told = (...seconds: (number | null)[]): string[] =>
    findProblems({ members: [], certificates: [] }, ABOUT, { "fsync-p99-seconds": seconds }).map(({ what }) => what);
  const slow = [0.128, 0.002, 0.256, null, 1.024, 0.128];
  expect(told(...slow)).toEqual(["High fsync latency on n1."]);
  expect(told(...slow.slice(1))).toEqual([]);
  expect(told(...slow, ...new Array(7).fill(0.064))).toEqual([]);
});

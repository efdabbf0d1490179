import { expect, test } from "vitest";
import type { KeyString } from "../base/bytes/bytes.ts";
import { Approvals } from "./approvals.ts";

const below = (end: string) => ({ mayWriteKey: (key: KeyString) => key < end });

test("an approval holds until a key comes that it does not cover", () => {
  const approvals = new Approvals();
  const guard = below("m");
  approvals.begin(guard).isOver = true;
  approvals.added("a" as KeyString);
  expect([approvals.has(guard), approvals.has(below("m"))]).toEqual([true, false]);
  approvals.added("x" as KeyString);
  expect(approvals.has(guard)).toBe(false);
});

test("what comes during a look counts, whoever else looks", () => {
  const approvals = new Approvals();
  const guard = below("m");
  const first = approvals.begin(guard);
  approvals.added("x" as KeyString);
  const second = approvals.begin(guard);
  first.isOver = true;
  expect(approvals.has(guard)).toBe(false);
  second.isOver = true;
  expect(approvals.has(guard)).toBe(true);
});

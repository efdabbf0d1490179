import { expect, test } from "vitest";
import type { KeyString } from "../base/bytes/bytes.ts";
import { Approvals } from "./approvals.ts";

const below = (end: string) => ({ mayWriteKey: (key: KeyString) => key < end });

test("a cached permission check stays valid until a key outside the permission is attached", () => {
  const approvals = new Approvals();
  const guard = below("m");
  approvals.begin(guard).isOver = true;
  approvals.added("a" as KeyString);
  expect([approvals.has(guard), approvals.has(below("m"))]).toEqual([true, false]);
  approvals.added("x" as KeyString);
  expect(approvals.has(guard)).toBe(false);
});

test("a key attached during a permission check invalidates that check, but not a later one", () => {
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

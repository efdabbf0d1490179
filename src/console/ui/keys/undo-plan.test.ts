import { expect, it } from "vitest";
import type { DeletedKey } from "../contract.ts";
import { planUndo, targetOf } from "./undo-plan.ts";

const QUEUE = "app/holdfast/queues/mails/";

it("restores data and the jobs of a deleted queue, but no lock and no finished job", () => {
  const deleted = (revision: number, key: string, lease?: string): DeletedKey =>
    ({ revision: String(revision), last: { key: btoa(key), lease } }) as DeletedKey;
  const all = [
    ...["ready/1/done", "ready/1/running"].map((key) => deleted(5, QUEUE + key)),
    ...["active/ff/done", "jobs/done"].map((key) => deleted(6, QUEUE + key)),
    ...["active/ff/running", "jobs/running"].map((key) => deleted(7, QUEUE + key)),
    ...[`${QUEUE}workers/ff`, "lock/ff", "session"].map((key) => deleted(7, key, "255")),
  ];
  expect(planUndo(all, all).map(({ last }) => targetOf(last.key, last.modRevision))).toEqual([
    `${QUEUE}jobs/running`,
    `${QUEUE}ready/000000000000000-0000/running`,
    "session",
  ]);
});

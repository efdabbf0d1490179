/** The counter must contain each acknowledged add once, and each uncertain add at most once. */
import assert from "node:assert/strict";
import { counterOf } from "../data.ts";
import { withOutcome } from "../journal.ts";
import type { Service } from "../service.ts";

export async function checkCounter({ client, participants }: Service): Promise<string> {
  const adds = participants.flatMap(({ journal }) => journal.calls("add"));
  const sums = withOutcome(adds, "acknowledged").map(({ result }) => result);
  const uncertain = withOutcome(adds, "uncertain").length;
  const value = await counterOf(client).value();
  assert(
    sums.length <= value && value <= sums.length + uncertain,
    `the counter is ${value} after ${sums.length} acknowledged and ${uncertain} uncertain adds`,
  );
  assert(new Set(sums).size === sums.length, "two adds have returned the same sum");
  return `${value} adds`;
}

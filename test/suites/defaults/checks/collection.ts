/** The records must follow from the calls, and the indexes from the records. */
import assert from "node:assert/strict";
import { type User, usersOf } from "../data.ts";
import { type Call, withOutcome } from "../journal.ts";
import type { Service } from "../service.ts";

export async function checkCollection({ client, participants }: Service): Promise<string> {
  const users = usersOf(client);
  const calls = participants.flatMap(({ journal }) => journal.calls("user"));
  const { records } = await users.page();
  checkRecords(records, calls);
  assert(new Set(records.map(({ email }) => email)).size === records.length, "two records have the same key in a unique index");
  for (const user of records) assert.deepEqual(await users.getBy("email", user.email), user, `getBy does not find ${user.id}`);
  for (const index of ["email", "team"] as const) {
    // The records are in the order of their IDs, which also decides ties in an index.
    const expected = records.toSorted((a, b) => Number(a[index] > b[index]) - Number(a[index] < b[index]));
    assert.deepEqual((await users.page({ index })).records, expected, `the index ${index} differs from the records`);
  }
  // A page skips an entry whose record is gone.
  const entries = (await client.keys("users/index/", { prefix: true })).keys.filter(({ key }) => !key.endsWith("/definition")).length;
  assert(entries === 2 * records.length, `two indexes have ${entries} keys for ${records.length} records`);
  const duplicates = withOutcome(calls, "duplicate").length;
  return `${withOutcome(calls, "acknowledged").length} record writes and ${duplicates} duplicates`;
}

/** One process writes each record, one call at a time, so its last acknowledged call decides. */
function checkRecords(records: readonly User[], calls: readonly Call[]): void {
  const versionOf = (call: Call | undefined): string => (call?.user?.isDeleted === false ? call.id : "nothing");
  for (const id of new Set([...records.map((user) => user.id), ...calls.map(({ user }) => user?.id)])) {
    const own = calls.filter(({ user }) => user?.id === id);
    const possible = [withOutcome(own, "acknowledged").at(-1), ...withOutcome(own, "uncertain")].map(versionOf);
    const stored = records.find((user) => user.id === id)?.call ?? "nothing";
    assert(possible.includes(stored), `the record ${id} contains ${stored} instead of ${possible.join(" or ")}`);
  }
}

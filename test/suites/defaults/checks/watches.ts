/** Each watch must deliver exactly the stored writes since its start, in the order of revisions. */
import assert from "node:assert/strict";
import { WATCHED } from "../data.ts";
import { withOutcome } from "../journal.ts";
import type { Participant } from "../participant.ts";
import type { Service } from "../service.ts";
import { until } from "../until.ts";
import { checkStoredOnce } from "./stored-once.ts";

interface Write {
  readonly key: string;
  readonly revision: number;
}

export async function checkWatches({ client, participants }: Service): Promise<string> {
  const puts = participants.flatMap(({ journal }) => journal.calls("put"));
  const revisions = await checkStoredOnce(client, "busy/", puts);
  for (const { id, result } of withOutcome(puts, "acknowledged"))
    assert.equal(revisions.get(id), result, `the put ${id} is not stored at its acknowledged revision`);
  for (const prefix of WATCHED) {
    const { kvs, revision } = await client.range(prefix, { prefix: true });
    const writes = kvs.map(({ key, modRevision }) => ({ key, revision: modRevision })).sort((a, b) => a.revision - b.revision);
    for (const participant of participants) await checkWatch(participant, prefix, writes, revision);
  }
  return `${revisions.size} puts`;
}

/** `writes` are all writes to the prefix up to `upTo`. An uncertain put may still follow. */
async function checkWatch({ journal, isRunning }: Participant, prefix: string, writes: readonly Write[], upTo: number): Promise<void> {
  const watch = `${journal.name}'s watch of ${prefix}`;
  const start = journal.entries("watching").find((entry) => entry.prefix === prefix) ?? assert.fail(`${watch} has not started`);
  const expected = writes.filter(({ revision }) => revision > start.revision);
  const delivered = (): Write[] => journal.entries("event").filter((event) => event.prefix === prefix && event.revision <= upTo);
  const last = expected.at(-1);
  if (isRunning && last !== undefined) await until(`${watch} delivers ${last.key}`, () => delivered().some(({ key }) => key === last.key));
  const describe = (write: Write | undefined): string => (write === undefined ? "nothing" : `${write.key} at ${write.revision}`);
  // The watch of a process that has ended may lack the last writes, but no others.
  for (const [at, event] of delivered().entries())
    assert(describe(event) === describe(expected[at]), `${watch} delivered ${describe(event)} instead of ${describe(expected[at])}`);
}

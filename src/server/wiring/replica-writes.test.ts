import { expect, it } from "vitest";
import { importFaulty } from "../../../test/support/faulty-code.ts";
import type { RaftRequest } from "../consensus/raft-request.ts";
import type { Writes } from "../services/writes.ts";
import type { Member } from "./member.ts";
import * as sound from "./replica-writes.ts";

/** The replica exceeds its loss bound while the write commits, and stays so until the deadline. */
function outcomeOf({ replicaWrites }: typeof sound): Promise<unknown> {
  let isCommitted = false;
  const manager = { untilWritable: () => (isCommitted ? Promise.resolve(false) : undefined) };
  const member = { whyFenced: () => undefined, manager } as unknown as Member;
  const propose = async (): Promise<string> => {
    isCommitted = true;
    return "acknowledged";
  };
  const write = replicaWrites(() => member, { propose } as unknown as Writes);
  return write({ kind: "put" } as RaftRequest, {}).catch((error: { reason: string }) => error.reason);
}

it("does not acknowledge a write that has committed while the loss bound was exceeded", async () => {
  const faulty = await importFaulty<typeof sound>(["write-acknowledged-past-loss-bound"], "src/server/wiring/replica-writes.ts");
  expect([await outcomeOf(sound), await outcomeOf(faulty)]).toEqual(["timeout", "acknowledged"]);
});

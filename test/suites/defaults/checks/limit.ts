/** The limited prefix must be full, and hold only the writes that its limit has accepted. */
import assert from "node:assert/strict";
import { LIMITED } from "../data.ts";
import { withOutcome } from "../journal.ts";
import type { Service } from "../service.ts";
import { checkStoredOnce } from "./stored-once.ts";

export async function checkLimit({ client, participants }: Service, keysMax: number): Promise<string> {
  const calls = participants.flatMap(({ journal }) => journal.calls("runaway"));
  const { size } = await checkStoredOnce(client, LIMITED, calls);
  // Each member checks the writes that it receives, so those in flight can pass the limit together.
  const inFlightMax = participants.length + withOutcome(calls, "uncertain").length;
  assert(keysMax <= size && size <= keysMax + inFlightMax, `${LIMITED} has ${size} keys under a limit of ${keysMax}`);
  return `${size} keys under a limit of ${keysMax}`;
}

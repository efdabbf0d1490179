import { expect, it } from "vitest";
import { ManualClock } from "../../../test/support/manual-clock.ts";
import type { MemberId } from "../../base/ids.ts";
import { silentLogger } from "../../base/logger.ts";
import { encodeAdmission, Healer, type HealerOptions } from "./healer.ts";

it("ignores a second admission that arrives after the first one has healed the member", async () => {
  const clock = new ManualClock();
  const calls: string[] = [];
  const requests: ((response: Uint8Array) => void)[] = [];
  const driver = {
    healed: false,
    requireServing: () => calls.push("requireServing") > 0,
    endQuarantine: () => void calls.push("end"),
    // Without a known leader, the healer requests another admission.
    status: () => ({}) as ReturnType<HealerOptions["driver"]["status"]>,
  };
  new Healer({
    ...{ clock, driver, logger: silentLogger, reason: "damage", electionMs: 1000 },
    peers: () => [1n as MemberId],
    requestReset: () => new Promise((resolve) => requests.push(resolve)),
    finish: async () => undefined,
    onHealed: () => calls.push("healed"),
    onFatal: () => calls.push("fatal"),
  }).start();
  requests[0]?.(encodeAdmission({ term: 2, fence: 10 }));
  await clock.advanceAsync(100);
  expect(requests).toHaveLength(2);
  driver.healed = true;
  await clock.advanceAsync(100);
  requests[1]?.(encodeAdmission({ term: 2, fence: 11 }));
  await clock.advanceAsync(100);
  expect(calls).toEqual(["requireServing", "end", "healed"]);
});

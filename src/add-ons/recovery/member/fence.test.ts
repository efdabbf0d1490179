import { expect, test } from "vitest";
import { importFaulty } from "../../../../test/support/faulty-code.ts";
import { ManualClock } from "../../../../test/support/manual-clock.ts";
import * as fence from "./fence.ts";

type Parts = ConstructorParameters<typeof fence.Fence>;

/** The member has no failover and no leader, and its lease has ended. */
async function whyClosedAfter(pauseMs: number, { Fence }: typeof fence = fence): Promise<string | undefined> {
  const clock = new ManualClock();
  const member = new Fence(...([{ local: {} }, { deps: { clock } }, { hasLeader: false }] as unknown as Parts));
  Object.assign(member, { heartbeat: { lease: { isValid: false }, enforces: false } });
  await clock.advanceAsync(pauseMs);
  return member.whyClosed;
}

test("after a long pause, a member checks for a successor before it serves", async () => {
  expect([await whyClosedAfter(1000), await whyClosedAfter(10_000)]).toEqual([undefined, fence.CHECKING]);
});

test("the pause detects fence-serves-unchecked", async () => {
  const faulty = await importFaulty<typeof fence>(["fence-serves-unchecked"], "src/add-ons/recovery/member/fence.ts");
  expect(await whyClosedAfter(10_000, faulty)).toBeUndefined();
});

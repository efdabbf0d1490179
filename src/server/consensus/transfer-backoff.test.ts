import { expect, test } from "vitest";
import { TransferBackoff } from "./transfer-backoff.ts";

function ticksUntilAllowed(backoff: TransferBackoff, disk: "healthy" | "slow" | "hung", predecessorLags = true): number {
  backoff.onTakeover({ predecessorLags });
  let ticks = 0;
  for (; !backoff.allows(disk === "hung" ? ticks : 0); ticks++) backoff.tick({ lagging: disk !== "healthy" });
  return ticks;
}

test.each([
  ["slow", [120, 240, 480, 960, 960]],
  ["hung", [3, 9, 27, 81, 81]],
] as const)("a %s leader waits longer after each takeover from a lagging one, until it keeps up", (disk, waits) => {
  const backoff = new TransferBackoff(1);
  expect(waits.map(() => ticksUntilAllowed(backoff, disk))).toEqual(waits);
  expect(ticksUntilAllowed(backoff, disk, false)).toBe(0);
  expect(ticksUntilAllowed(backoff, "healthy")).toBe(30);
  expect(ticksUntilAllowed(backoff, disk)).toBe(waits[0]);
});

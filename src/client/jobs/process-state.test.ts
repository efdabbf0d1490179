import { expect, it } from "vitest";
import type { Clock } from "../../base/clock.ts";
import { systemClock } from "../../base/system/clock.ts";
import type { Lease } from "../leases/lease.ts";
import { processStateOf } from "./process-state.ts";

it("clients with separate system clocks share the state of their process", () => {
  expect(processStateOf(systemClock())).toBe(processStateOf(systemClock()));
});

it("renews the leases between handlers that compute as soon as they start", async () => {
  let nowMs = 0;
  const clock: Clock = { ...systemClock(), isSystem: false, monotonicMs: () => nowMs };
  const { starts } = processStateOf(clock);
  const log: string[] = [];
  starts.leases.add({ safeForMs: 0, ttlSeconds: 10, renew: async () => log.push("renew") } as unknown as Lease);
  const handler = async (): Promise<void> => {
    await starts.wait();
    log.push("compute");
    nowMs += 1000;
  };
  await Promise.all([handler(), handler(), handler()]);
  expect(log.join(" ")).toBe("compute renew compute renew compute");
});

import { expect, it } from "vitest";
import type { ServerDependencies } from "../../../server/config/config.ts";
import { Lease, Stopwatch } from "./lease.ts";

function machine() {
  const time = { monotonic: 0, wall: 0 };
  const deps = { clock: { monotonicMs: () => time.monotonic, wallMs: () => time.wall } } as ServerDependencies;
  return { time, stopwatch: () => new Stopwatch({ deps }) };
}

it.each(["monotonic", "wall"] as const)("ends a lease early by the drift, also if only the %s clock has advanced", (clock) => {
  const [{ time, stopwatch }, lease] = [machine(), new Lease()];
  expect(lease.isValid).toBe(false);
  lease.extend({ ageMs: 0, leaseMs: 1000, failover: true }, stopwatch());
  time[clock] = 949;
  expect(lease.isValid).toBe(true);
  time[clock] = 950;
  expect(lease.isValid).toBe(false);
});

it("counts the delay of a peer's response, and ignores an earlier heartbeat", () => {
  const [{ time, stopwatch }, lease] = [machine(), new Lease()];
  const sinceRequest = stopwatch();
  time.monotonic = 300;
  lease.extend({ ageMs: 100, leaseMs: 1000, failover: true }, sinceRequest);
  lease.extend({ ageMs: 500, leaseMs: 1000, failover: true }, stopwatch());
  expect(lease.ageMs).toBe(400);
});

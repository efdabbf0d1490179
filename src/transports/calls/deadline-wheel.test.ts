import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { ManualClock } from "../../../test/support/manual-clock.ts";
import { DeadlineWheel, type Timed } from "./deadline-wheel.ts";

describe("deadlines", () => {
  const entry = (clock: ManualClock, ms: number, log: [number, number][]): Timed => ({
    deadlineMs: clock.nowMs + ms,
    wheelSlot: -1,
    wheelIndex: -1,
    deadlinePassed() {
      log.push([this.deadlineMs, clock.nowMs]);
    },
  });

  it("fire on time and never early, whichever others are removed", () => {
    const waits = fc.array(fc.record({ ms: fc.integer({ min: 0, max: 60_000 }), removed: fc.boolean() }), { maxLength: 60 });
    fc.assert(
      fc.property(waits, fc.array(fc.integer({ min: 1, max: 20_000 }), { maxLength: 5 }), (list, jumps) => {
        const clock = new ManualClock({ nowMs: 1000 });
        const wheel = new DeadlineWheel(clock);
        const log: [number, number][] = [];
        const entries = list.map(({ ms }) => entry(clock, ms, log));
        for (const one of entries) wheel.add(one);
        for (const [i, { removed }] of list.entries()) if (removed) wheel.remove(entries[i] as Timed);
        for (const jump of jumps) clock.advance(jump);
        clock.advance(70_000);
        expect(log.length).toBe(list.filter(({ removed }) => !removed).length);
        for (const [deadline, at] of log) {
          expect(at).toBeGreaterThanOrEqual(deadline);
          expect(at - deadline).toBeLessThanOrEqual(64);
        }
        expect(wheel.size).toBe(0);
        expect(clock.pending).toBe(0);
      }),
    );
  });

  it("are forgotten when the wheel is closed, and a late removal is no mistake", () => {
    const clock = new ManualClock({ nowMs: 1000 });
    const wheel = new DeadlineWheel(clock);
    const log: [number, number][] = [];
    const one = entry(clock, 100, log);
    wheel.add(one);
    wheel.close();
    wheel.remove(one);
    clock.advance(1000);
    expect(log).toEqual([]);
    expect(clock.pending).toBe(0);
  });
});

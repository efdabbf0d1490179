import { expect, test } from "vitest";
import { ManualClock } from "../../../test/support/manual-clock.ts";
import type { MemberId } from "../../base/ids.ts";
import { SendBackoff } from "./send-backoff.ts";

const MEMBER = 1n as MemberId;
const OTHER = 2n as MemberId;

test("a rejected snapshot is retried immediately, then with a backoff of up to a minute until one arrives", async () => {
  const clock = new ManualClock();
  const pauses = new SendBackoff(clock);
  let reports = 0;
  const report = (): void => {
    reports += 1;
  };
  const waited = [pauses.refused(MEMBER, report)];
  expect(reports).toBe(1);
  for (let i = 2; i <= 10; i++) {
    const told = pauses.refused(MEMBER, report);
    expect(reports).toBe(i - 1);
    waited.push(await clock.fire());
    expect([told, reports]).toEqual([waited.at(-1), i]);
  }
  expect(waited).toEqual([0, 500, 1000, 2000, 4000, 8000, 16_000, 32_000, 60_000, 60_000]);
  expect(pauses.refused(OTHER, report)).toBe(0);
  pauses.arrived(MEMBER);
  expect(pauses.refused(MEMBER, report)).toBe(0);
  expect(clock.pending).toBe(0);
});

test("a new attempt or close cancels the pending backoff timer", () => {
  const clock = new ManualClock();
  const pauses = new SendBackoff(clock);
  const ignore = (): void => undefined;
  pauses.refused(MEMBER, ignore);
  pauses.refused(MEMBER, ignore);
  pauses.refused(OTHER, ignore);
  expect(clock.pending).toBe(1);
  pauses.sending(MEMBER);
  expect(clock.pending).toBe(0);
  pauses.refused(MEMBER, ignore);
  pauses.refused(OTHER, ignore);
  expect(clock.pending).toBe(2);
  pauses.close();
  expect(clock.pending).toBe(0);
});

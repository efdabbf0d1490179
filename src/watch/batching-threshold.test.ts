import { expect, test } from "vitest";
import { ManualClock } from "../../test/support/manual-clock.ts";
import { HubHarness } from "../../test/support/watch-harness.ts";
import { BatchingThreshold } from "./batching-threshold.ts";

/** `responsesFor` applies revisions together, and counts the responses on all streams. */
function setUp(streamCount: number): { clock: ManualClock; responsesFor: (revisions: number) => number } {
  const clock = new ManualClock();
  const harness = new HubHarness({ batching: new BatchingThreshold(clock) });
  const streams = Array.from({ length: streamCount }, () => harness.open());
  for (const stream of streams) {
    stream.create({ key: "k" });
    stream.drain();
  }
  const responsesFor = (revisions: number): number => {
    for (let count = 0; count < revisions; count += 1) harness.put("k");
    const responses = streams.flatMap((stream) => stream.drain());
    expect(harness.check(harness.history.revision)).toEqual([]);
    return responses.length;
  };
  return { clock, responsesFor };
}

test("under a light load, each revision has its own response", () => {
  const { clock, responsesFor } = setUp(3);
  for (let second = 0; second < 5; second += 1) {
    expect(responsesFor(50)).toBe(3 * 50);
    clock.advance(1000);
  }
});

test("all streams together get at most 200 additional responses per second", () => {
  const { clock, responsesFor } = setUp(100);
  expect(responsesFor(10)).toBe(100 + 200);
  expect(responsesFor(10)).toBe(100);
  clock.advance(100);
  expect(responsesFor(10)).toBe(100 + 20);
  clock.advance(3_600_000);
  expect(responsesFor(10)).toBe(100 + 200);
});

test("revisions that are read one at a time use no tokens", () => {
  const { responsesFor } = setUp(10);
  for (let count = 0; count < 30; count += 1) expect(responsesFor(1)).toBe(10);
  expect(responsesFor(10)).toBe(10 * 10);
});

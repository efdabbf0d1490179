import { expect, test } from "vitest";
import { PendingReads } from "./pending-reads.ts";

function begin(reads: PendingReads, isUrgent: boolean): () => Promise<void> {
  let end = (): void => undefined;
  const tracked = reads.track(new Promise<void>((resolve) => (end = resolve)), isUrgent);
  return () => {
    end();
    return tracked;
  };
}

test("a long queue of reads that each take two ticks does not look hung", async () => {
  const reads = new PendingReads();
  const others = Array.from({ length: 10 }, () => begin(reads, false));
  const urgent = Array.from({ length: 10 }, () => begin(reads, true));
  for (const end of [...urgent, ...others]) {
    expect([reads.tick(), reads.tick()]).toEqual([1, 2]);
    await end();
  }
  expect(reads.tick()).toBe(0);
});

test("one read that hangs stays visible while later ones complete", async () => {
  const reads = new PendingReads();
  begin(reads, false);
  for (let round = 1; round <= 10; round += 1) {
    const [endOther, endUrgent] = [begin(reads, false), begin(reads, true)];
    expect(reads.tick()).toBeGreaterThanOrEqual(round - 1);
    await endUrgent();
    expect(reads.tick()).toBe(round);
    await endOther();
  }
});

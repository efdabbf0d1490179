import { expect, test } from "vitest";
import { ReadSlots } from "./read-slots.ts";

test.for([
  { poolSize: undefined, reads: 2 },
  { poolSize: "16", reads: 8 },
  { poolSize: "1", reads: 1 },
  { poolSize: "many", reads: 1 },
])("a pool of size $poolSize runs $reads reads, and the others start in order", async ({ poolSize, reads }) => {
  const slots = new ReadSlots(poolSize);
  for (let n = 0; n < reads; n += 1) expect(slots.take()).toBeUndefined();
  const started: number[] = [];
  const waiting = [0, 1, 2].map((n) => slots.take()?.then(() => started.push(n)));
  slots.release();
  await waiting[0];
  expect(started).toEqual([0]);
  for (let n = 0; n < 3; n += 1) slots.release();
  await Promise.all(waiting);
  expect(started).toEqual([0, 1, 2]);
  expect([slots.take(), slots.take()]).toEqual([undefined, expect.any(Promise)]);
});

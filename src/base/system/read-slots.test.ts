import { execFileSync } from "node:child_process";
import { expect, test } from "vitest";
import { ReadSlots } from "./read-slots.ts";

test.for([
  { poolSize: undefined, reads: 2 },
  { poolSize: "16", reads: 8 },
  { poolSize: "1", reads: 1 },
  { poolSize: "many", reads: 1 },
])("a pool of size $poolSize runs $reads reads, and the others start in order", async ({ poolSize, reads }) => {
  const slots = new ReadSlots(poolSize);
  for (let n = 0; n < reads; n += 1) expect(slots.take(false)).toBeUndefined();
  const started: number[] = [];
  const waiting = [0, 1, 2].map((n) => slots.take(false)?.then(() => started.push(n)));
  slots.release();
  await waiting[0];
  expect(started).toEqual([0]);
  for (let n = 0; n < 3; n += 1) slots.release();
  await Promise.all(waiting);
  expect(started).toEqual([0, 1, 2]);
  expect([slots.take(false), slots.take(false)]).toEqual([undefined, expect.any(Promise)]);
});

test("an urgent read starts before those that have waited longer", async () => {
  const slots = new ReadSlots("1");
  slots.take(false);
  const waiting = [slots.take(false)?.then(() => "other"), slots.take(true)?.then(() => "urgent")];
  slots.release();
  expect(await Promise.race(waiting)).toBe("urgent");
});

test.for([
  { how: "sets the variable itself", script: 'process.env.UV_THREADPOOL_SIZE = "16";', inherited: undefined, reads: 2 },
  { how: "trusts it after a preload", script: 'process.env.UV_THREADPOOL_SIZE = "16"; trustPoolSize();', inherited: undefined, reads: 2 },
  { how: "inherits it", script: "", inherited: "16", reads: process.platform === "linux" ? 8 : 2 },
])("a program that $how runs $reads reads", ({ script, inherited, reads }) => {
  const program = `import { systemReadSlots, trustPoolSize } from ${JSON.stringify(new URL("read-slots.ts", import.meta.url).href)};
    ${script} let free = 0; while (systemReadSlots().take(false) === undefined) free += 1; console.log(String(free));`;
  const env = { ...process.env, UV_THREADPOOL_SIZE: inherited };
  expect(execFileSync(process.execPath, ["--import=node:os", "--input-type=module", "-e", program], { env, encoding: "utf8" })).toBe(
    `${reads}\n`,
  );
});

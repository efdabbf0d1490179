import { expect, test } from "vitest";
import { RunningHandlers } from "./running-handlers.ts";

/** Returns how long `advance` waits for a call that would take `realMs`. */
async function waitedFor(handlers: RunningHandlers, realMs: number, name = ""): Promise<number> {
  let end = (): void => undefined;
  const work = new Promise<void>((resolve) => {
    end = resolve;
  });
  handlers.track(work, name);
  let waitedMs = 0;
  for (; handlers.areAwaited && waitedMs < realMs; waitedMs++) handlers.onWaited(1);
  end();
  await work;
  return waitedMs;
}

const NEVER = Number.POSITIVE_INFINITY;

test("calls that never end cost about four seconds together, also with quick calls between them", async () => {
  const handlers = new RunningHandlers();
  let totalMs = 0;
  for (let call = 0; call < 100; call++) totalMs += (await waitedFor(handlers, NEVER)) + (await waitedFor(handlers, 0));
  expect(totalMs).toBeLessThan(4200);
  expect(await waitedFor(handlers, 1900, "another name")).toBe(1900);
});

test("a call that ends in time, or a long advance, raises the limit again", async () => {
  const handlers = new RunningHandlers();
  const waits = [];
  for (const realMs of [NEVER, 900, NEVER, NEVER]) waits.push(await waitedFor(handlers, realMs));
  handlers.onAdvance(3_600_000);
  expect([...waits, await waitedFor(handlers, NEVER)]).toEqual([2000, 900, 1800, 900, 2000]);
});

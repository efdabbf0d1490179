import { expect, it } from "vitest";
import { ManualClock } from "../../../test/support/manual-clock.ts";
import { LookupQueue } from "./lookup-queue.ts";

it("gives dead names one thread in all, and lets a live name pass them", async () => {
  const clock = new ManualClock();
  const queue = new LookupQueue(clock);
  const log: string[] = [];
  for (const name of ["dead-1", "dead-2", "live"]) {
    const isLive = name === "live";
    const lookUp = (): Promise<string> => {
      log.push(`start ${name}`);
      return new Promise((resolve, reject) => clock.timer(isLive ? 1 : 10_000, () => (isLive ? resolve("found") : reject("failed"))));
    };
    const record = (outcome: string): number => log.push(`${outcome} ${name}`);
    void queue.run(lookUp, async () => isLive).then(record, record);
  }
  await clock.advanceAsync(0);
  await clock.advanceAsync(1000);
  expect(log.splice(0)).toEqual(["start dead-1", "start live", "found live"]);
  await clock.advanceAsync(30_000);
  expect(log).toEqual(["failed dead-1", "start dead-2", "failed dead-2"]);
});

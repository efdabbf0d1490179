/** A caller with many calls delays mainly its own. */
import { expect, test } from "vitest";
import { UsageLedger } from "../../../src/base/scheduler/usage-ledger.ts";
import { gated } from "../../../src/console/server/calls/scheduler.ts";
import { ManualClock } from "../../support/manual-clock.ts";
import { settle } from "../transports/http/support.ts";
import { refusal } from "./support.ts";

test("callers take turns, and calls are rejected when too many wait", async () => {
  const pass = gated({ clock: new ManualClock(), ledger: new UsageLedger(), observer: undefined }, { running: 2, waiting: 4 });
  const running = new Map<string, () => void>();
  const begun: string[] = [];
  const call = (name: string, signal = new AbortController().signal): Promise<void> =>
    pass({ caller: name.charAt(0), signal }, () => {
      begun.push(name);
      return new Promise((resolve) => running.set(name, resolve));
    });
  const finish = async (...names: string[]): Promise<void> => {
    for (const name of names) {
      running.get(name)?.();
      await settle();
    }
  };
  const giveUp = new AbortController();
  const calls = ["a1", "a2", "a3", "a4"].map((name) => call(name));
  const canceled = call("a5", giveUp.signal);
  calls.push(call("b1"), call("c1"));
  await settle();
  // A second caller does not wait for the queue of the first.
  expect(begun).toEqual(["a1", "a2", "b1"]);
  expect(await refusal(call("d1"))).toBe("console-busy");
  giveUp.abort();
  expect(await refusal(canceled)).toBe("canceled");
  await finish("b1", "a1", "a2");
  // `a4` was there first, but `a` has just had its turn.
  expect(begun.slice(3)).toEqual(["a3", "c1"]);
  await finish("a3", "c1", "a4");
  await Promise.all(calls);
  // Failed calls free their slots.
  for (let i = 0; i < 3; i += 1) await expect(pass({ caller: "a" }, () => Promise.reject(new Error("failed")))).rejects.toThrow("failed");
  expect(begun.slice(5)).toEqual(["a4"]);
});

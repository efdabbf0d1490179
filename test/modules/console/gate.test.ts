/** Who asks much waits for himself. */
import { expect, test } from "vitest";
import { ConcurrencyLimiter } from "../../../src/console/server/calls/concurrency-limiter.ts";
import { settle } from "../transports/http/support.ts";
import { refusal } from "./support.ts";

test("calls are queued per caller and overall, and rejected when there are too many", async () => {
  const gate = new ConcurrencyLimiter({ running: 2, perCaller: 1, waiting: 2 });
  const running = new Map<string, () => void>();
  const begun: string[] = [];
  const call = (caller: string, name: string, signal?: AbortSignal): Promise<void> =>
    gate.pass(caller, signal, () => {
      begun.push(name);
      return new Promise((resolve) => running.set(name, resolve));
    });
  const giveUp = new AbortController();
  const a1 = call("a", "a1");
  const a2 = call("a", "a2", giveUp.signal);
  const b1 = call("b", "b1");
  const c1 = call("c", "c1");
  await settle();
  expect(begun).toEqual(["a1", "b1"]);
  expect(await refusal(call("d", "d1"))).toBe("console-busy");
  running.get("b1")?.();
  await b1;
  await settle();
  // The second of `a` was there first, but its caller has one already.
  expect(begun).toEqual(["a1", "b1", "c1"]);
  giveUp.abort();
  expect(await refusal(a2)).toBe("canceled");
  const a3 = call("a", "a3");
  running.get("a1")?.();
  await a1;
  await settle();
  expect(begun).toEqual(["a1", "b1", "c1", "a3"]);
  for (const end of running.values()) end();
  await Promise.all([c1, a3]);
  await expect(gate.pass("a", undefined, () => Promise.reject(new Error("failed")))).rejects.toThrow("failed");
  const last = call("a", "a4");
  await settle();
  running.get("a4")?.();
  await last;
});

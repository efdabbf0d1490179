/** Many people who look at the same thing cost the member one look. */
import { expect, test } from "vitest";
import { ResponseCache } from "../../../src/console/server/calls/response-cache.ts";
import { ManualClock, settle } from "../../support/manual-clock.ts";
import { refusal } from "./support.ts";

const NEVER = new AbortController().signal;

class Asked {
  readonly clock = new ManualClock();
  readonly #shared = new ResponseCache(this.clock);
  readonly signals: AbortSignal[] = [];
  readonly ends: ((answer: object) => void)[] = [];
  revision = 10;

  get(seen: number, signal = NEVER, key = "what"): Promise<object> {
    return this.#shared.get({ key, seen, freshMs: 1000, context: { caller: "", signal } }, this.revision, (context) => {
      this.signals.push(context.signal as AbortSignal);
      return new Promise((resolve) => this.ends.push(resolve));
    });
  }
}

test("a cached response is shared until it expires or a caller has seen a newer revision", async () => {
  const asked = new Asked();
  const first = asked.get(0);
  const second = asked.get(10);
  // The store has moved on before the answer was made.
  const answer = { revision: "12" };
  asked.ends[0]?.(answer);
  expect(await first).toBe(answer);
  expect(await second).toBe(answer);
  asked.revision = 20;
  expect(await asked.get(12)).toBe(answer);
  expect(asked.ends).toHaveLength(1);
  void asked.get(12, NEVER, "something else");
  expect(asked.ends).toHaveLength(2);
  const newer = asked.get(13);
  expect(asked.ends).toHaveLength(3);
  asked.ends[2]?.({ revision: "20" });
  expect(await newer).toEqual({ revision: "20" });
  expect(await asked.get(0)).toEqual({ revision: "20" });
  asked.clock.nowMs += 1000;
  void asked.get(0);
  expect(asked.ends).toHaveLength(4);
});

test("shared work continues if one caller aborts, and stops when all have aborted", async () => {
  const asked = new Asked();
  const leavers = [new AbortController(), new AbortController()];
  const answers = leavers.map(({ signal }) => refusal(asked.get(0, signal)));
  leavers[0]?.abort();
  expect(await answers[0]).toBe("canceled");
  expect(asked.signals[0]?.aborted).toBe(false);
  leavers[1]?.abort();
  expect(await answers[1]).toBe("canceled");
  expect(asked.signals[0]?.aborted).toBe(true);
  void asked.get(0);
  expect(asked.ends).toHaveLength(2);
});

test("a failure is not kept", async () => {
  const shared = new ResponseCache(new ManualClock());
  const question = { key: "what", seen: 0, freshMs: 1000, context: { caller: "" } };
  await expect(shared.get(question, 1, () => Promise.reject(new Error("failed")))).rejects.toThrow("failed");
  await settle();
  expect(await shared.get(question, 1, () => Promise.resolve({ revision: "1" }))).toEqual({ revision: "1" });
});

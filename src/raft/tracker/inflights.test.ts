import { expect, test } from "vitest";
import { amount } from "../../../test/support/amounts.ts";
import { importFaulty } from "../../../test/support/faulty-code.ts";
import { seededRandom } from "../../base/random.ts";
import { Inflights } from "./inflights.ts";

test("counts and bytes agree with a plain list whatever order acknowledgements come in (BR21)", () => {
  const random = seededRandom(2);
  for (let round = 0; round < amount(200); round++) {
    const max = 1 + random.below(20);
    const bytesMax = 1 + random.below(400);
    const inflights = new Inflights(max, bytesMax);
    let list: { index: number; bytes: number }[] = [];
    let index = 0;
    let width = max;
    for (let step = 0; step < 200; step++) {
      const bytesHeld = list.reduce((sum, message) => sum + message.bytes, 0);
      expect(inflights.full()).toBe(list.length >= width || bytesHeld >= bytesMax);
      if (random.chance({ of: 3, outOf: 5 }) && !inflights.full()) {
        index += 1 + random.below(5);
        const bytes = random.below(100);
        inflights.add(index, bytes);
        list.push({ index, bytes });
      } else if (random.chance({ of: 1, outOf: 50 })) {
        inflights.reset();
        list = [];
      } else if (random.chance({ of: 1, outOf: 40 })) {
        inflights.narrow();
        width = 1;
      } else {
        // Anything from a long known index to one in the middle of a message or beyond the last.
        const acked = Math.max(0, index - 10 + random.below(15));
        inflights.freeTo(acked);
        const kept = list.filter((message) => message.index > acked);
        width = Math.min(max, width + list.length - kept.length);
        list = kept;
      }
      inflights.check();
      expect(inflights.count).toBe(list.length);
      expect(inflights.bytes).toBe(list.reduce((sum, message) => sum + message.bytes, 0));
    }
  }
});

test("a narrowed window takes one message, and one more with each that is acknowledged, up to its limit", () => {
  const inflights = new Inflights(4, 1000);
  for (let i = 1; i <= 4; i++) inflights.add(i, 1);
  inflights.narrow();
  inflights.reset();
  const rounds: number[] = [];
  let index = 0;
  for (let round = 0; round < 4; round++) {
    while (!inflights.full()) inflights.add(++index, 1);
    rounds.push(inflights.count);
    inflights.freeTo(index);
  }
  expect(rounds).toEqual([1, 2, 4, 4]);
});

test("a full window takes no more", () => {
  const byCount = new Inflights(1, 100);
  byCount.add(1, 0);
  expect(() => byCount.add(2, 0)).toThrow("full in-flight window");
  const byBytes = new Inflights(10, 100);
  byBytes.add(1, 99);
  byBytes.add(2, 1000);
  expect(byBytes.full()).toBe(true);
});

test("the recomputation finds leaked bytes", async () => {
  const faulty = await importFaulty<typeof import("./inflights.ts")>(["inflight-leak"], "src/raft/tracker/inflights.ts");
  const leaking = new faulty.Inflights(4, 100);
  leaking.add(1, 10);
  leaking.freeTo(1);
  expect(() => leaking.check()).toThrow("recomputed");
});

import { expect, test } from "vitest";
import { WRITERS_MAX, Writers } from "./writers.ts";

test("a member without writes of its own forgets the users of other members", () => {
  const writers = new Writers();
  writers.includeQuiet(0);
  writers.add("quiet", 1);
  for (let n = 0; n < 2 * WRITERS_MAX; n++) writers.add(`user ${n}`, 100);
  expect(writers.includeQuiet(1000)).toBe(false);
});

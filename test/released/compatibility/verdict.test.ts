import { expect, it } from "vitest";
import { judge, type Result, staleExceptions } from "./verdict.ts";

const FAILURES = ["a.test.ts:12", "a.test.ts: known"];

it.each<[string, string[], Result["state"]]>([
  ["a", ["known", "at /test/a.test.ts:12"], "skipped"],
  ["a", ["at /test/a.test.ts:120"], "failed"],
  ["a", ["known", "new"], "failed"],
  ["a", [], "failed"],
  ["b", ["known"], "failed"],
])("a failure in %s with %j counts as %s", (file, errors, verdict) => {
  expect(judge({ name: `test/${file}.test.ts > title`, state: "failed", errors }, FAILURES).state).toBe(verdict);
});

it("an exception that matches nothing fails", () => {
  const results: Result[] = [{ name: "test/a.test.ts > title", state: "failed", errors: ["known"] }];
  expect(staleExceptions(results, FAILURES)).toMatchObject([{ name: 'exception "a.test.ts:12"', state: "failed" }]);
});

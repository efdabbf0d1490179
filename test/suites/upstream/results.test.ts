import { expect, test } from "vitest";
import { type GoEvent, Results } from "./results.ts";

function resultsOf(status: number | null, ...events: GoEvent[]): { counts: number[]; text: string } {
  const lines: string[] = [];
  const results = new Results([{ tests: /^TestUnwritten$/, reason: "it is empty" }], (line) => lines.push(line));
  for (const event of events) results.add(event);
  results.end(status);
  return { counts: [results.passed, results.failed, results.skipped], text: lines.join("\n") };
}

test("counts top-level tests, and prints the output of a failed subtest", () => {
  const { counts, text } = resultsOf(
    1,
    { Action: "pass", Test: "TestPut/one" },
    { Action: "pass", Test: "TestPut" },
    { Action: "output", Test: "TestGet/limit", Output: "got 3 keys\n" },
    { Action: "fail", Test: "TestGet/limit" },
    { Action: "fail", Test: "TestGet" },
    { Action: "fail" },
  );
  expect(counts).toEqual([1, 1, 0]);
  expect(text).toContain("FAIL TestGet/limit (0 s)\ngot 3 keys");
});

test("accepts only a skip whose reason is listed", () => {
  expect(resultsOf(0, { Action: "skip", Test: "TestUnwritten" })).toEqual({ counts: [0, 0, 1], text: "SKIP TestUnwritten: it is empty" });
  expect(resultsOf(0, { Action: "skip", Test: "TestGet/stream" }).counts).toEqual([0, 1, 0]);
});

test("counts a failed build and an unfinished test as failures", () => {
  const build = resultsOf(1, { Action: "build-output", Output: "undefined: RunEtcd\n" });
  expect(build).toEqual({ counts: [0, 1, 0], text: "FAIL go test ended with status 1\nundefined: RunEtcd" });
  const hung = resultsOf(null, { Action: "output", Test: "TestWatch", Output: "=== RUN TestWatch\n" });
  expect(hung.counts).toEqual([0, 1, 0]);
  expect(hung.text).toContain("FAIL TestWatch did not finish");
});

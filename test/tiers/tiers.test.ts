import { spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { ROOT } from "../support/built.ts";
import { batchesOf } from "./run-tier.ts";
import { rotate, selectSteps } from "./selection.ts";
import { countsOf, describeCounts, runCommand } from "./step.ts";
import { BUDGET_MINUTES, STEPS } from "./steps.ts";
import { LEFT_OUT } from "./tiers.ts";

describe("the tiers", () => {
  it("list only test files that exist", () => {
    const below = (folder: string): string[] => readdirSync(join(ROOT, folder), { recursive: true }).map((path) => `${folder}/${path}`);
    const files = ["src", "test"].flatMap(below).filter((path) => path.endsWith(".test.ts"));
    const exists = (pattern: string): boolean => files.some((path) => path === pattern || path.startsWith(pattern.replace(/\*\*$/, "")));
    expect(LEFT_OUT.fast.filter((pattern) => !exists(pattern))).toEqual([]);
  });

  it("have a step for every suite", () => {
    const { stdout } = spawnSync(process.execPath, ["scripts/suite.mjs", "--help"], { cwd: ROOT, encoding: "utf8" });
    const suites = [...stdout.matchAll(/^ {2}(\S+)/gm)].map(([, name]) => name);
    const run = Object.values(STEPS)
      .flatMap((steps) => Object.values(steps))
      .flatMap((step) => /^suite (\S+)/.exec(step.run)?.[1] ?? []);
    expect(new Set(run)).toEqual(new Set(suites));
  });

  it.each(["ci", "full"] as const)("have recorded durations that fit the budget of %s", (tier) => {
    const steps = STEPS[tier];
    let seconds = 0;
    for (const batch of batchesOf(steps, Object.keys(steps))) {
      const ends = batch.reduce<[number, number]>(([a, b], name) => [Math.max(a, b), Math.min(a, b) + (steps[name]?.seconds ?? 0)], [0, 0]);
      seconds += Math.max(...ends);
    }
    expect(seconds / 60).toBeLessThanOrEqual(BUDGET_MINUTES[tier]);
  });
});

describe("the selection of steps", () => {
  it.each([
    ["b", "b"],
    ["a..c", "ab"],
    ["..b", "a"],
    ["b..", "bc"],
    ["x", ""],
    ["x..", ""],
    ["a..x", ""],
    ["a..b..c", ""],
  ])("by %s is %j", (argument, expected) => {
    expect(selectSteps(["a", "b", "c"], argument).join("")).toBe(expected);
  });

  it("by rotation keeps all steps, and eventually begins with each", () => {
    const names = Object.keys(STEPS.extended);
    const orders = Array.from({ length: 3 * names.length }, (_, rotation) => rotate(names, rotation));
    expect(orders[0]).toEqual(names);
    for (const order of orders) expect(order.toSorted()).toEqual(names.toSorted());
    expect(new Set(orders.map(([first]) => first))).toEqual(new Set(names));
  });
});

describe("a step of CI", () => {
  it.each([
    [0, "1 passed, 0 failed\n5 passed, 0 failed, 2 skipped\n", false, "5 passed, 0 failed, 2 skipped"],
    [0, "5 passed, 2 failed\n", false, "5 passed, 2 failed, 0 skipped"],
    [1, "5 passed, 0 failed\n", false, "5 passed, 1 failed, 0 skipped"],
    [null, "5 passed, 0 failed\n", false, "5 passed, 1 failed, 0 skipped"],
    [0, "0 passed, 0 failed\n", false, "0 passed, 1 failed, 0 skipped"],
    [0, "done\n", false, "0 passed, 1 failed, 0 skipped"],
    [0, "4000 passed, 0 failed\n", true, "1 passed, 0 failed, 0 skipped"],
    [0, "4000 passed, 3 failed\n", true, "0 passed, 1 failed, 0 skipped"],
    [0, "0 passed, 0 failed, 4 skipped\n", true, "0 passed, 0 failed, 1 skipped"],
  ])("with status %s and output %j (counted as one: %s) gives %s", (status, output, countsAsOne, counts) => {
    expect(describeCounts(countsOf({ status, output }, { countsAsOne }).counts)).toBe(counts);
  });

  it("keeps its counts if stderr is in the middle of a line", async () => {
    const script = "printf unfinished >&2; sleep 0.2; echo '3 passed, 0 failed'; sleep 0.2; echo >&2";
    expect(countsOf(await runCommand(["sh", "-c", script], 1, process.env)).counts).toEqual({ passed: 3, failed: 0, skipped: 0 });
  });

  it("keeps an unfinished last line if a leftover process holds the pipe open", async () => {
    const { output } = await runCommand(["sh", "-c", "printf unfinished; sleep 7 &"], 1, process.env);
    expect(output).toBe("unfinished\n");
  });

  it("is ended at its time limit", async () => {
    expect(await runCommand(["sleep", "600"], 0.001, process.env)).toEqual({ status: 124, output: "" });
  });
});

describe("npm test", () => {
  it.each([
    ["an unhandled rejection", 'Promise.reject(new Error("lost")); await new Promise((done) => setTimeout(done));', "1 passed, 1 failed"],
    [
      "a test that would pass on a second run",
      'if (!fs.existsSync(mark)) { fs.mkdirSync(mark); throw new Error("once"); }',
      "0 passed, 1 failed",
    ],
  ])("fails after %s", (_, body, counts) => {
    mkdirSync(join(ROOT, ".build"), { recursive: true });
    const root = mkdtempSync(join(ROOT, ".build/runner-"));
    try {
      const start = `import fs from "node:fs"; const mark = ${JSON.stringify(join(root, "mark"))};`;
      writeFileSync(join(root, "one.test.mjs"), `${start} it("runs", async () => { ${body} });`);
      writeFileSync(join(root, "vitest.config.mjs"), "export default { test: { globals: true } };");
      const { status, stdout } = spawnSync(process.execPath, ["scripts/test.mjs", "--root", root], { cwd: ROOT, encoding: "utf8" });
      expect([status, stdout.trimEnd().split("\n").at(-1)]).toEqual([1, `${counts}, 0 skipped`]);
    } finally {
      rmSync(root, { recursive: true });
    }
  });
});

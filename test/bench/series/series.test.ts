import { spawnSync } from "node:child_process";
import { expect, it } from "vitest";
import { ROOT } from "../../support/built.ts";
import { chartOf } from "./chart.ts";
import type { Figure } from "./figures.ts";
import { markdownOf } from "./markdown.ts";

const run = (...values: number[]): Figure[] =>
  values.map((value, at) => ({ table: "Load", row: "puts", column: at % 2 === 0 ? "holdfast" : "etcd", value }));

it("a benchmark's table has every run, including an outlier and a failure", () => {
  expect(markdownOf([run(3000, 1000), run(500, 1000), run(4000), run(8000, 2000)]).split("\n")).toEqual([
    "| Load | holdfast | etcd | Ratio |",
    "| --- | --- | --- | --- |",
    "| puts | 3,500 (3,000; 500; 4,000; 8,000) | 1,000 (1,000; 1,000; failed; 2,000) | 3 (3; 0.5; failed; 4) |",
  ]);
});

it("a series of benchmark runs keeps the figures of a failed run, and fails", () => {
  const benchmark = `const { recordFigure } = await import("./test/bench/series/figures.ts");
    recordFigure({ table: "Load", row: "seconds", column: "holdfast", value: Infinity });
    process.exit(3);`;
  const words = ["test/bench/series/main.ts", "--busy", "--runs", "2", "--input-type=module", "-e", benchmark];
  const { status, stdout } = spawnSync(process.execPath, words, { cwd: ROOT, encoding: "utf8" });
  expect(stdout).toMatch(/Run 2 began .* FAILED \(3\)/);
  expect(stdout).toContain("| seconds | ∞ (∞; ∞) |");
  expect(status).toBe(1);
});

it("the chart has a dot for each run of the first table and for their median, on a logarithmic axis", () => {
  const figures = [1, 10, 1000].map((value) => ({ table: "first", row: "a < b", column: "holdfast", value }));
  const chart = chartOf([...figures, { table: "second", row: "other", column: "holdfast", value: 5 }]);
  expect(Array.from(chart.matchAll(/cx="(\d+)"/g), ([, x]) => Number(x))).toEqual([220, 345, 595, 345]);
  expect(chart).toContain("a &lt; b");
});

/** Prints the figures as Markdown tables. Each cell has the median, and then every value. */
import { median } from "../run/samples.ts";
import { distinct, type Figure } from "./figures.ts";

/** The figures of each run. */
type Runs = readonly (readonly Figure[])[];

export function markdownOf(runs: Runs): string {
  return distinct(runs.flat(), "table")
    .map((title) =>
      tableOf(
        title,
        runs.map((run) => run.filter(({ table }) => table === title)),
      ),
    )
    .join("\n\n");
}

function tableOf(title: string, runs: Runs): string {
  const columns = distinct(runs.flat(), "column").sort((a, b) => Number(b === "holdfast") - Number(a === "holdfast"));
  const hasRatio = columns.includes("holdfast") && columns.includes("etcd");
  const head = [title, ...columns, ...(hasRatio ? ["Ratio"] : [])];
  const rows = distinct(runs.flat(), "row").map((row) => {
    const valuesIn = (column: string): number[][] =>
      runs.map((run) => run.filter((one) => one.row === row && one.column === column).map(({ value }) => value));
    // Within each round, because a shared machine changes its speed between rounds.
    const theirs = valuesIn("etcd");
    const ratios = valuesIn("holdfast").map((ours, run) =>
      (theirs[run] ?? []).slice(0, ours.length).map((value, at) => (ours[at] as number) / value),
    );
    return [
      row,
      ...columns.map((column) => cellOf(valuesIn(column), /ratio/.test(column) ? 2 : 3)),
      ...(hasRatio ? [cellOf(ratios, 2)] : []),
    ];
  });
  return [head, head.map(() => "---"), ...rows].map((cells) => `| ${cells.join(" | ")} |`).join("\n");
}

function cellOf(runs: readonly (readonly number[])[], digits: number): string {
  const show = (value: number): string => (Number.isNaN(value) ? "-" : value.toLocaleString("en-US", { maximumSignificantDigits: digits }));
  const values = runs.flat().filter((value) => !Number.isNaN(value));
  if (values.length === 0) return "-";
  const all = runs.flatMap((run) => (run.length === 0 ? ["failed"] : run.map(show)));
  return all.length === 1 ? show(median(values)) : `${show(median(values))} (${all.join("; ")})`;
}

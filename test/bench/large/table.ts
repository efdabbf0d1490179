/** The figures of the benchmark, their goals, and the table that compares the servers. */
import { Report } from "../run/report.ts";

export interface Goal {
  readonly bound: "at least" | "at most";
  readonly value: number;
  /** The column that `value` is a multiple of. Without it, `value` is in the figure's unit. */
  readonly of?: "etcd" | "baseline";
}

export interface Figure {
  readonly label: string;
  readonly goal?: Goal;
}

export function atLeast(value: number, of?: Goal["of"]): Goal {
  return { bound: "at least", value, ...(of === undefined ? {} : { of }) };
}

export function atMost(value: number, of?: Goal["of"]): Goal {
  return { ...atLeast(value, of), bound: "at most" };
}

export function show(value: number | undefined): string {
  if (value === undefined || Number.isNaN(value)) return "-";
  if (value === Infinity) return "never";
  return Math.abs(value) >= 100 ? Math.round(value).toLocaleString("en-US") : String(Number(value.toPrecision(3)));
}

const LABEL_WIDTH = 60;

export class Table {
  readonly #servers: readonly string[];
  readonly #lines = new Map<string, { figure: Figure; values: Map<string, number> }>();

  constructor(servers: readonly string[]) {
    this.#servers = servers;
  }

  get length(): number {
    return this.#lines.size;
  }

  record(server: string, figure: Figure, value: number): void {
    const line = this.#lines.get(figure.label) ?? { figure, values: new Map<string, number>() };
    line.values.set(server, value);
    this.#lines.set(figure.label, line);
  }

  /** The cells of the lines from `first` on. The ratio is holdfast's to the goal's column. */
  rows(first = 0): string[][] {
    return [...this.#lines.values()].slice(first).map(({ figure: { label, goal }, values }) => {
      const ours = values.get("holdfast") ?? Number.NaN;
      const ratio = ours / (values.get(goal?.of ?? "etcd") ?? Number.NaN);
      const cells = [...this.#servers.map((server) => show(values.get(server))), Number.isFinite(ratio) ? show(ratio) : "-"];
      return [label, ...cells, goal === undefined ? "" : verdict(goal, goal.of === undefined ? ours : ratio)];
    });
  }

  print(title: string, first = 0): void {
    const table = new Report().table(title, ["", ...this.#servers, "ratio", "goal"], LABEL_WIDTH);
    for (const cells of this.rows(first)) table.row(cells);
  }
}

function verdict({ bound, value, of }: Goal, actual: number): string {
  const goal = `${bound} ${value}${of === undefined ? "" : ` x ${of}`}`;
  if (Number.isNaN(actual)) return goal;
  return `${goal}: ${(bound === "at least" ? actual >= value : actual <= value) ? "met" : "MISSED"}`;
}

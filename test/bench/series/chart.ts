/** Draws a benchmark's first table as SVG: one line per row and column, with a dot for every run. */
import { median } from "../run/samples.ts";
import { distinct, type Figure } from "./figures.ts";

const WIDTH = 760;
const PLOT = { left: 220, right: 720, top: 44 };
const LINE_HEIGHT = 14;
const ROW_GAP = 12;
/** They also differ for colorblind readers. */
const COLORS = ["#0072b2", "#d55e00", "#009e73", "#cc79a7"];

const escaped = (text: string): string => text.replaceAll("&", "&amp;").replaceAll("<", "&lt;");

function label(x: number, y: number, text: string, attributes = ""): string {
  return `<text x="${x}" y="${y}" ${attributes}>${escaped(text)}</text>`;
}

/** The axis is logarithmic, so it omits zeros and infinities. */
export function chartOf(all: readonly Figure[]): string {
  const title = all[0]?.table ?? "";
  const figures = all.filter(({ table, value }) => table === title && value > 0 && Number.isFinite(value));
  if (figures.length === 0) throw new Error("the benchmark has recorded no figures for a chart");
  const [rows, columns] = [distinct(figures, "row"), distinct(figures, "column")];
  const powers = figures.map(({ value }) => Math.log10(value));
  const [low, high] = [Math.floor(Math.min(...powers)), Math.floor(Math.max(...powers)) + 1];
  const xOf = (value: number): number => Math.round(PLOT.left + ((PLOT.right - PLOT.left) * (Math.log10(value) - low)) / (high - low));
  const rowHeight = columns.length * LINE_HEIGHT + ROW_GAP;
  const bottom = PLOT.top + rows.length * rowHeight;
  const fill = (column: number): string => `fill="${COLORS[column % COLORS.length]}"`;

  const parts = [label(PLOT.left - 12, 26, title, 'text-anchor="end" font-weight="bold"')];
  for (const [at, column] of columns.entries()) parts.push(label(PLOT.left + 100 * at, 26, `● ${column}`, fill(at)));
  for (let power = low; power <= high; power++) {
    const x = xOf(10 ** power);
    parts.push(`<path d="M${x} ${PLOT.top}V${bottom}" stroke="#ccc"/>`);
    parts.push(label(x, bottom + 18, (10 ** power).toLocaleString("en-US"), 'text-anchor="middle"'));
  }
  for (const [index, row] of rows.entries()) {
    const top = PLOT.top + index * rowHeight;
    parts.push(
      `<path d="M12 ${top}H${PLOT.right}" stroke="#eee"/>`,
      label(PLOT.left - 12, top + rowHeight / 2 + 4, row, 'text-anchor="end"'),
    );
    for (const [at, column] of columns.entries()) {
      const values = figures.filter((one) => one.row === row && one.column === column).map(({ value }) => value);
      const y = top + ROW_GAP / 2 + (at + 0.5) * LINE_HEIGHT;
      for (const value of values) parts.push(`<circle cx="${xOf(value)}" cy="${y}" r="3" opacity=".4" ${fill(at)}/>`);
      if (values.length > 0) parts.push(`<circle cx="${xOf(median(values))}" cy="${y}" r="6" ${fill(at)}/>`);
    }
  }
  parts.push(label(PLOT.left, bottom + 42, "Large dots are medians, and small ones are single runs.", 'fill="#555"'));
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${WIDTH} ${bottom + 56}" width="${WIDTH}" font-family="sans-serif" font-size="13">`,
    `<title>${escaped(title)}</title>`,
    '<rect width="100%" height="100%" fill="#fff"/>',
    ...parts,
    "</svg>\n",
  ].join("\n");
}

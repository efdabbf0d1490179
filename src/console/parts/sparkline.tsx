/** A small time-series chart with its latest value, and a table for screen readers. */
import { moment } from "../bytes/amounts.ts";
import { memberNow } from "../member/about.ts";
import { texts } from "../texts.ts";

const WIDTH = 300;
const HEIGHT = 44;
/** The number of table rows. The table conveys the trend, not every sample. */
const ROWS = 12;

export interface SparklineProps {
  readonly title: string;
  readonly times: readonly number[];
  readonly values: readonly (number | null)[];
  /** Formats a value with its unit. */
  readonly show: (value: number) => string;
  /** The minimum for the top of the scale. */
  readonly atLeast?: number;
}

export function Sparkline({ title, times, values, show, atLeast = 0 }: SparklineProps) {
  const known = values.filter((value) => value !== null);
  const highest = known.reduce((most, value) => Math.max(most, value), 0);
  const scale = Math.max(highest, atLeast) || 1;
  const newest = values.at(-1);
  const [first, last] = [times[0] ?? 0, times.at(-1) ?? 1];
  const points = values.map((value, at) => {
    const x = (((times[at] ?? 0) - first) / Math.max(1, last - first)) * WIDTH;
    return value === null ? undefined : `${x.toFixed(1)} ${(HEIGHT - 2 - (value / scale) * (HEIGHT - 6)).toFixed(1)}`;
  });
  // Unknown values leave a gap in the line.
  const path = points.map((point, at) => (point === undefined ? "" : `${points[at - 1] === undefined ? "M" : "L"}${point}`)).join("");
  const step = Math.max(1, Math.ceil(values.length / ROWS));
  return (
    <figure class="sparkline">
      <figcaption>
        <span class="muted">{title}</span>
        <b class="number">{newest === null || newest === undefined ? "–" : show(newest)}</b>
      </figcaption>
      <svg viewBox={`0 0 ${WIDTH} ${HEIGHT}`} preserveAspectRatio="none" role="img" aria-label={texts.line(title, show(highest))}>
        <path d={path} fill="none" vector-effect="non-scaling-stroke" />
      </svg>
      <details>
        <summary>{texts.highest(show(highest))}</summary>
        <table>
          <tbody>
            {times
              .map((time, at) => ({ time, value: values[at] }))
              .filter((_, at) => (times.length - 1 - at) % step === 0)
              .reverse()
              .map(({ time, value }) => (
                <tr key={time}>
                  <th scope="row">{moment(time, memberNow.value)}</th>
                  <td class="number">{value === null || value === undefined ? "–" : show(value)}</td>
                </tr>
              ))}
          </tbody>
        </table>
      </details>
    </figure>
  );
}

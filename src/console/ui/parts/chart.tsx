/** A small time-series chart with axes, its latest value, and a table for screen readers. */
import { moment } from "../bytes/amounts.ts";
import { memberNow } from "../member/about.ts";
import { texts } from "../texts.ts";

const WIDTH = 300;
const HEIGHT = 60;
/** The number of table rows. The table conveys the trend, not every sample. */
const ROWS = 12;
/** A longer pause between two samples means that the member did not run. */
const GAP_MS = 20_000;

export interface ChartProps {
  readonly title: string;
  readonly times: readonly number[];
  readonly values: readonly (number | null)[];
  /** Formats a value with its unit. */
  readonly show: (value: number) => string;
  /** The minimum for the top of the scale. */
  readonly atLeast?: number;
}

/** Rounds up to a number whose half is round, too. */
function topOfScale(highest: number): number {
  const unit = 10 ** Math.floor(Math.log10(highest));
  return unit * ([1, 2, 4, 6, 8].find((factor) => factor * unit >= highest) ?? 10);
}

export function Chart({ title, times, values, show, atLeast = 1 }: ChartProps) {
  const highest = Math.max(0, ...values.filter((value) => value !== null));
  const top = topOfScale(Math.max(highest, atLeast));
  const text = (value: number | null | undefined): string => (value === null || value === undefined ? "–" : show(value));
  const [first, last] = [times[0] ?? 0, times.at(-1) ?? 1];
  const path = values.map((value, at) => {
    if (value === null) return "";
    const time = times[at] ?? 0;
    const point = `${(((time - first) / Math.max(1, last - first)) * WIDTH).toFixed(1)} ${(HEIGHT * (1 - value / top)).toFixed(1)}`;
    // Unknown values leave a gap. "h0" draws a dot if the next one is unknown, too.
    return typeof values[at - 1] === "number" && time - (times[at - 1] ?? 0) < GAP_MS ? `L${point}` : `M${point}h0`;
  });
  const step = Math.max(1, Math.ceil(values.length / ROWS));
  return (
    <figure class="chart">
      <figcaption>
        <span>{title}</span>
        <b class="number">{text(values.at(-1))}</b>
      </figcaption>
      <div class="y-axis" aria-hidden="true">
        <span>{show(top)}</span>
        <span>{show(top / 2)}</span>
        <span>0</span>
      </div>
      <svg viewBox={`0 0 ${WIDTH} ${HEIGHT}`} preserveAspectRatio="none" role="img" aria-label={texts.line(title, show(highest))}>
        <path class="grid" d={`M0 0H${WIDTH}M0 ${HEIGHT / 2}H${WIDTH}`} />
        <path d={path.join("")} />
      </svg>
      <div class="x-axis" aria-hidden="true">
        <span>{moment(first, last)}</span>
        <span>{moment(last, last)}</span>
      </div>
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
                  <td class="number">{text(value)}</td>
                </tr>
              ))}
          </tbody>
        </table>
      </details>
    </figure>
  );
}

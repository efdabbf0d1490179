/** Charts of this member's last hour. The member collects samples even while no console is open. */
import { count, moment, size } from "../bytes/amounts.ts";
import type { SeriesAnswer, SeriesName } from "../contract.ts";
import { about } from "../member/about.ts";
import { type Fresh, useAnswer } from "../member/polling.ts";
import { ErrorMessage } from "../parts/error-message.tsx";
import { Sparkline } from "../parts/sparkline.tsx";
import { texts } from "../texts.ts";

const EVERY_MS = 5000;

interface Chart {
  readonly name: SeriesName;
  readonly show: (value: number) => string;
  readonly atLeast?: number;
}

const perSecond = (value: number): string => `${value > 0 && value < 10 ? value.toFixed(1) : count(Math.round(value))}/s`;
const span = (seconds: number): string =>
  seconds < 0.9995 ? `${(seconds * 1000).toFixed(seconds < 0.01 ? 1 : 0)} ms` : `${seconds.toFixed(1)} s`;
const whole = (value: number): string => count(Math.round(value));

const CHARTS: readonly Chart[] = [
  { name: "writes-per-second", show: perSecond, atLeast: 10 },
  { name: "reads-per-second", show: perSecond, atLeast: 10 },
  { name: "fsync-p99-seconds", show: span, atLeast: 0.01 },
  { name: "commit-p99-seconds", show: span, atLeast: 0.01 },
  { name: "proposals-pending", show: whole, atLeast: 10 },
  { name: "leader-changes", show: whole, atLeast: 4 },
  { name: "watchers", show: whole, atLeast: 10 },
  { name: "event-loop-busy", show: (value) => `${Math.round(value * 100)} %`, atLeast: 1 },
  { name: "memory-bytes", show: size },
  { name: "store-bytes", show: size },
];

export function useSeries(): Fresh<SeriesAnswer> {
  return useAnswer("series", { names: CHARTS.map(({ name }) => name) }, { every: EVERY_MS });
}

export function Charts({ series }: { readonly series: Fresh<SeriesAnswer> }) {
  const { value } = series;
  const member = about.value?.member.name ?? "";
  // The charts span the available samples, even if the member has run for less than an hour.
  const [first, last] = [value?.times[0], value?.times.at(-1) ?? 0];
  const title = first === undefined ? texts.lastHour(member) : texts.memberSince(member, moment(first, last));
  return (
    <section class="panel padded" aria-label={title}>
      <h2>{title}</h2>
      <ErrorMessage error={series.error} at={series.at} />
      {value !== undefined && value.times.length < 2 && <p class="muted">{texts.firstReadings}</p>}
      {value !== undefined && value.times.length >= 2 && (
        <div class="charts">
          {CHARTS.map(({ name, ...chart }) => {
            const values = value.series[name];
            return values === undefined ? null : (
              <Sparkline key={name} title={texts.series[name]} times={value.times} values={values} {...chart} />
            );
          })}
        </div>
      )}
    </section>
  );
}

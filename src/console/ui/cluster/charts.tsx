/** Charts of this member's last hour. The member collects samples even while no console is open. */
import { count, latency, moment, perSecond, size } from "../bytes/amounts.ts";
import type { SeriesName } from "../contract.ts";
import { about } from "../member/about.ts";
import { useResponse } from "../member/polling.ts";
import { Chart } from "../parts/chart.tsx";
import { ErrorMessage } from "../parts/error-message.tsx";
import { texts } from "./texts.ts";

const EVERY_MS = 5000;

interface Plot {
  readonly name: SeriesName;
  readonly show: (value: number) => string;
  readonly atLeast?: number;
}

const whole = (value: number): string => count(Math.round(value));

const CHARTS: readonly Plot[] = [
  { name: "writes-per-second", show: perSecond, atLeast: 10 },
  { name: "reads-per-second", show: perSecond, atLeast: 10 },
  { name: "fsync-p99-seconds", show: latency, atLeast: 0.01 },
  { name: "commit-p99-seconds", show: latency, atLeast: 0.01 },
  { name: "proposals-pending", show: whole, atLeast: 10 },
  { name: "leader-changes", show: whole, atLeast: 4 },
  { name: "watchers", show: whole, atLeast: 10 },
  { name: "event-loop-busy", show: texts.percent },
  { name: "memory-bytes", show: size, atLeast: 10_000 },
  { name: "store-bytes", show: size, atLeast: 10_000 },
];

export function Charts() {
  const series = useResponse("series", { names: CHARTS.map(({ name }) => name) }, { every: EVERY_MS });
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
              <Chart key={name} title={texts.series[name]} times={value.times} values={values} {...chart} />
            );
          })}
        </div>
      )}
    </section>
  );
}

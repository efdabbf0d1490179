/** Forecasts when the database will reach its quota. */

/** The minimum number of samples for a forecast. */
const READINGS_MIN = 60;
/** Forecasts further out than this are not shown. */
const SECONDS_MAX = 30 * 24 * 3600;

/**
 * Extrapolates with a linear regression. Undefined if the database grows too slowly or not at all.
 */
export function secondsUntilFull(times: readonly number[], bytes: readonly (number | null)[], quota: number): number | undefined {
  const points = times.flatMap((time, at) => (typeof bytes[at] === "number" ? [{ time: time / 1000, bytes: bytes[at] }] : []));
  const last = points.at(-1);
  if (last === undefined || points.length < READINGS_MIN || last.bytes >= quota) return undefined;
  const mean = (of: (point: (typeof points)[0]) => number): number => points.reduce((sum, point) => sum + of(point), 0) / points.length;
  const [time, size] = [mean((point) => point.time), mean((point) => point.bytes)];
  const perSecond = mean((point) => (point.time - time) * (point.bytes - size)) / mean((point) => (point.time - time) ** 2);
  const seconds = (quota - last.bytes) / perSecond;
  return seconds > 0 && seconds <= SECONDS_MAX ? seconds : undefined;
}

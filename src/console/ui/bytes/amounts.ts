/** Formats counts, sizes, durations and times for display. */
import { duration } from "../../../base/text/amounts.ts";

export { count, duration, latency, perSecond, plural, size } from "../../../base/text/amounts.ts";

/** The time of day, preceded by the date unless it is today. */
export function moment(time: number, now: number): string {
  const at = new Date(time);
  const clock = at.toLocaleTimeString("en-GB");
  if (at.toDateString() === new Date(now).toDateString()) return clock;
  return `${at.toLocaleDateString("en-GB", { day: "numeric", month: "short" })} ${clock}`;
}

/** A relative time: "just now", "12 s ago". */
export function ago(time: number, now: number): string {
  const seconds = (now - time) / 1000;
  return seconds < 2 ? "just now" : `${duration(seconds)} ago`;
}

/** Formats an ID in hexadecimal, as etcd's tools do. */
export function hexId(id: string): string {
  return BigInt.asUintN(64, BigInt(id)).toString(16);
}

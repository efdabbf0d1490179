import { moment } from "../bytes/amounts.ts";

const ZONE = new Intl.DateTimeFormat("en-GB", { timeZoneName: "short" });

/** A time with the browser's time zone, which may differ from a schedule's. */
export function zonedMoment(time: number, now: number): string {
  return `${moment(time, now)} ${ZONE.formatToParts(time).find(({ type }) => type === "timeZoneName")?.value}`;
}

/** The times that a cron expression selects in a time zone. */
import { Cron } from "croner";
import { InvalidUseError } from "../errors.ts";

export class Timetable {
  readonly cron: string;
  readonly timeZone: string;
  readonly #parsed: Cron;

  /** @throws InvalidUseError if the expression or the time zone is invalid */
  constructor(cron: string, timeZone: string) {
    this.cron = cron;
    this.timeZone = timeZone;
    if (typeof cron !== "string") throw new InvalidUseError(`a cron expression must be a string such as "0 3 * * *", not ${cron}`);
    const zone = zoneOption(timeZone);
    try {
      // As in Vixie cron, "30 2,14 * * *" also runs once on the days when the clocks change.
      this.#parsed = new Cron(cron, { ...zone, fixedTimeRule: "no-wildcard" });
    } catch (error) {
      throw new InvalidUseError(`the cron expression ${JSON.stringify(cron)} is invalid: ${(error as Error).message}`);
    }
  }

  /** The first time after `ms`, or undefined if there is none. All times are Unix milliseconds. */
  after(ms: number): number | undefined {
    return this.#parsed.nextRun(new Date(ms))?.getTime();
  }

  /** The number of times from `firstMs`, which is one, and before `endMs`, up to `max`. */
  count(firstMs: number, endMs: number, max: number): number {
    let count = 0;
    for (let ms: number | undefined = firstMs; ms !== undefined && ms < endMs && count < max; ms = this.after(ms)) count += 1;
    return count;
  }

  /** The last time up to `nowMs`, given an earlier one. Bisection keeps a long gap cheap. */
  latest(knownMs: number, nowMs: number): number {
    let found = knownMs;
    // No run is due in (limit, nowMs].
    let limit = nowMs;
    for (let next = this.after(found); next !== undefined && next <= limit; next = this.after(found)) {
      const middle = Math.floor((next + limit) / 2);
      const later = this.after(middle);
      if (later !== undefined && later <= limit) found = later;
      else [found, limit] = [next, middle];
    }
    return found;
  }
}

/**
 * Rejects the forms that other schedulers read differently. A stored definition is not checked, so
 * that it keeps running.
 * @throws InvalidUseError
 */
export function rejectAmbiguousCron(cron: string): void {
  const fields = typeof cron === "string" ? cron.trim().split(/\s+/) : [];
  if (fields.length < 6) return;
  const [, , hour, day, month, weekday = ""] = fields;
  const finding = `the cron expression ${JSON.stringify(cron)} is ambiguous`;
  // AWS requires a "?" in one of its two day fields.
  if (fields.length === 6 && (hour === "?" || month === "?")) {
    const remedy = "if it is from AWS, drop the year and write weekdays as names, and otherwise replace ? by *";
    throw new InvalidUseError(`${finding}: six fields begin with the seconds here, but end with the year in AWS; ${remedy}`);
  }
  // Quartz requires the "?", and has no weekday 0.
  if (day === "?" && /(^|[,-])[1-7]/.test(weekday) && !/(^|,)0/.test(weekday))
    throw new InvalidUseError(`${finding}: weekday 1 is Monday here, but Sunday in Quartz; write weekdays as names, such as MON`);
}

/** The greatest value of each field, from the seconds on. */
const FIELD_ENDS = [59, 59, 23, 31, 12, 6, 9999];

/**
 * Rewrites steps such as "0/5", which Quartz and Kubernetes accept, in the standard form. The stored
 * expression has that form, so that both spellings are one definition.
 */
export function standardCron(cron: string): string {
  const fields = typeof cron === "string" ? cron.trim().split(/\s+/) : [];
  const rewritten = fields.map((field, at) => {
    const position = at + (fields.length === 5 ? 1 : 0);
    const whole = position < 3 ? field.replace(/^0\//, "*/") : field;
    return whole.replace(/(^|,)(\d+)\//g, `$1$2-${FIELD_ENDS[position]}/`);
  });
  return rewritten.join() === fields.join() ? cron : rewritten.join(" ");
}

function zoneOption(timeZone: string): { readonly utcOffset: number } | { readonly timezone: string } {
  // A fixed offset needs no time zone data, which is slow to load and to query.
  if (timeZone === "UTC") return { utcOffset: 0 };
  try {
    return { timezone: new Intl.DateTimeFormat("en-US", { timeZone }).resolvedOptions().timeZone };
  } catch {
    throw new InvalidUseError(`the time zone ${JSON.stringify(timeZone)} is unknown; use an IANA name such as "Europe/Berlin"`);
  }
}

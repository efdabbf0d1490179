/**
 * The stored form of a prefix's limit (src/layouts/formats.md). It consists of ordinary keys, so
 * every backup, snapshot and earlier release keeps it.
 */

/**
 * Begins the three folders, in which the limited prefix is a key's name. Only root may write there.
 */
export const LIMIT_KEYS = "holdfast/prefix-";
export const LIMITS_FOLDER = "holdfast/prefix-limits/";
export const CEILINGS_FOLDER = "holdfast/prefix-ceilings/";
/** An empty key marks the limit as separate, until the limit is written again. */
export const SEPARATE_FOLDER = "holdfast/prefix-separate/";

/** Begins the message of a write that a limit has rejected. */
export const LIMIT_REACHED = "holdfast: the prefix ";

export interface PrefixLimit {
  /** The space of the prefix's keys and their history. */
  readonly bytes?: number | undefined;
  /** The number of its keys. */
  readonly keys?: number | undefined;
}

export interface LimitSetting extends PrefixLimit {
  /** The prefix's keys count toward no limit around it. Default false. */
  readonly separate?: boolean | undefined;
}

export const LIMIT_FORM = 'a limit must be JSON with "bytes", "keys" or both, each a positive integer';

/** Undefined unless the text has {@link LIMIT_FORM}. */
export function parseLimit(text: string): PrefixLimit | undefined {
  try {
    const parsed: unknown = JSON.parse(text);
    return isLimit(parsed) ? parsed : undefined;
  } catch {
    return undefined;
  }
}

export function isLimit(given: unknown): given is PrefixLimit {
  const fields = Object.entries(Object(given));
  const isValid = ([name, value]: [string, unknown]): boolean =>
    (name === "bytes" || name === "keys") && Number.isSafeInteger(value) && (value as number) > 0;
  return fields.length > 0 && fields.every(isValid);
}

/**
 * A compaction ends the history of all prefixes, so it is advised only for a tenth of the usage.
 */
export function hasMuchHistory(currentBytes: number, historyBytes: number): boolean {
  return 9 * historyBytes >= currentBytes;
}

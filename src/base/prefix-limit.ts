/**
 * The stored form of a prefix's limit (docs/internals/formats.md). It is an ordinary key, so every
 * backup, snapshot and earlier release keeps it.
 */

/** The key of a limit is this folder, followed by the limited prefix. */
export const LIMITS_FOLDER = "holdfast/prefix-limits/";

/** Begins the message of a write that a limit has rejected. */
export const LIMIT_REACHED = "holdfast: the prefix ";

export interface PrefixLimit {
  /** The space of the prefix's keys and their history. */
  readonly bytes?: number | undefined;
  /** The number of its keys. */
  readonly keys?: number | undefined;
}

export const LIMIT_FORM = 'a limit must be JSON with "bytes", "keys" or both, each a positive integer';

/** Undefined unless the text has {@link LIMIT_FORM}. */
export function parseLimit(text: string): PrefixLimit | undefined {
  let parsed: unknown;
  try {
    parsed = JSON.parse(text);
  } catch {
    return undefined;
  }
  const fields = Object.entries(Object(parsed));
  const isValid = ([name, value]: [string, unknown]): boolean =>
    (name === "bytes" || name === "keys") && Number.isSafeInteger(value) && (value as number) > 0;
  return fields.length > 0 && fields.every(isValid) ? (parsed as PrefixLimit) : undefined;
}

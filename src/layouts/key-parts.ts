/**
 * Encodes the parts of a key, so that keys sort by them. This is a stored format, which
 * src/layouts/formats.md specifies.
 */

/** A slash alone would sort "a-b/x" before "a/x", because "-" is the lower character. */
export const STRING_END = "$";
/** The escape character and all below it, which include the markers. */
const ESCAPED = /[\0-%]/g;
const UNUSUAL = /[\0-%\ud800-\udfff]/;
const DIGITS_MAX = 26;
/** A time without an offset is left out, because it depends on the reader's time zone. */
const ISO_TIME =
  /^(\d{4})-(\d\d)-(\d\d)(?:T([01]\d|2[0-3]):([0-5]\d)(?::([0-5]\d)(?:\.(\d+))?)?(?:Z|([+-])([01]\d|2[0-3]):([0-5]\d))(?:\[[^\]]+\])*)?$/;

/** The value cannot be a part of a key. */
export class KeyPartError extends Error {}

/** Undefined if no part has the value's type. @throws KeyPartError if it is out of range */
export function encodePart(part: unknown): string | undefined {
  if (typeof part === "string") {
    if (!UNUSUAL.test(part)) return part;
    // UTF-8 cannot hold a lone surrogate, so two such strings could share a key.
    if (/\p{Surrogate}/u.test(part)) return undefined;
    return part.replace(ESCAPED, (one) => `%${one.charCodeAt(0).toString(16).padStart(2, "0").toUpperCase()}`);
  }
  if (typeof part === "bigint" || Number.isSafeInteger(part)) {
    const digits = String(part).replace("-", "");
    if (digits.length > DIGITS_MAX) throw new KeyPartError(`an integer in a key can have at most ${DIGITS_MAX} digits`);
    if ((part as number) >= 0) return `#${String.fromCharCode(0x60 + digits.length)}${digits}`;
    return `#${String.fromCharCode(0x5b - digits.length)}${complement(digits)}`;
  }
  if (typeof part === "number" && Number.isFinite(part) && !Number.isInteger(part)) {
    // The fraction above the next lower integer, so that decimals sort among the integers.
    const fraction = fractionOf(Math.abs(part));
    return `${encodePart(Math.floor(part))}_${part > 0 ? fraction : oneMinus(fraction)}`;
  }
  if (typeof part === "boolean") return `#~${part}`;
  if (Object.prototype.toString.call(part) !== "[object Date]") return undefined;
  const year = (part as Date).getUTCFullYear();
  if (year >= 0 && year <= 9999) return `#${(part as Date).toISOString()}`;
  throw new KeyPartError("a date in a key must be valid, and in the years 0 to 9999");
}

/**
 * Encodes a date, an instant, Unix milliseconds or an ISO 8601 text as a date. The digits after the
 * millisecond follow the "Z", where they sort correctly. Undefined for any other value.
 * @throws KeyPartError
 */
export function encodeTime(time: unknown): string | undefined {
  const type = Object.prototype.toString.call(time);
  const date = new Date(0);
  if (type === "[object Date]" || Number.isSafeInteger(time)) {
    date.setTime(Number(time));
    return encodePart(date);
  }
  const match = typeof time === "string" || type.startsWith("[object Temporal.") ? ISO_TIME.exec(String(time)) : null;
  if (match === null) return undefined;
  const field = (at: number): number => Number(match[at] ?? 0);
  const [month, fraction, sign] = [field(2) - 1, match[7] ?? "", match[8] === "-" ? -1 : 1];
  // Engines differ in the invalid texts that `Date` parses, and all writers must agree.
  date.setUTCFullYear(field(1), month, field(3));
  if (date.getUTCMonth() !== month) return undefined;
  date.setUTCHours(field(4) - sign * field(9), field(5) - sign * field(10), field(6), Number(fraction.slice(0, 3).padEnd(3, "0")));
  return encodePart(date) + fraction.slice(3).replace(/(?<!0)0+$/, "");
}

/** Ends an encoded part that another one follows. */
export function closed(encoded: string): string {
  return encoded.startsWith("#") ? `${encoded}/` : `${encoded}${STRING_END}/`;
}

/** The digits after the point, in the shortest text that parses back to the number. */
function fractionOf(positive: number): string {
  const [mantissa = "", exponent] = String(positive).split("e-");
  return exponent === undefined ? (mantissa.split(".")[1] as string) : "0".repeat(Number(exponent) - 1) + mantissa.replace(".", "");
}

export function oneMinus(fraction: string): string {
  return String(10n ** BigInt(fraction.length) - BigInt(fraction)).padStart(fraction.length, "0");
}

export function complement(digits: string): string {
  return digits.replace(/\d/g, (digit) => String(9 - Number(digit)));
}

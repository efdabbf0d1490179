/**
 * Builds keys from parts, so that they sort by those parts. This is a stored format, which
 * docs/internals/formats.md specifies.
 */
import { InvalidUseError } from "./errors.ts";
import { describe } from "./ids.ts";
import { type Instant, instantToDate } from "./instant.ts";

export type KeyPart = string | number | bigint | boolean | Date | Instant;

export interface KeyPath {
  /** Builds a key. Keys sort by their first part, then by their second, and so on. */
  (...parts: readonly KeyPart[]): string;
  /** Builds the prefix of all keys that have these parts and at least one more. */
  prefix(...parts: readonly KeyPart[]): string;
  /**
   * Returns a key's parts. An integer is a bigint only if it is too large for a number, and
   * an instant has become a date.
   * @throws InvalidUseError if `keyPath` cannot have built the key
   */
  parse(key: string): Exclude<KeyPart, Instant>[];
}

type Parsed = Exclude<KeyPart, Instant>;

/** A slash alone would sort "a-b/x" before "a/x", because "-" is the lower character. */
const STRING_END = "$";
/** The escape character and all below it, which include the markers. */
const ESCAPED = /[\0-%]/g;
const DIGITS_MAX = 26;
const PART = /#([^/]*)(?:\/|$)|([^$]*)(?:\$\/|\$?$)/y;
const NUMBER = /^([A-Za-z])(\d+)(?:_(\d+))?$/;
const BOOLEANS: Readonly<Record<string, boolean>> = { "~false": false, "~true": true };

// The annotation lets a bundler leave this module out.
export const keyPath: KeyPath = /* @__PURE__ */ Object.assign(
  (...parts: readonly KeyPart[]): string => {
    if (parts.length === 0) throw new InvalidUseError("a key needs at least one part");
    return prefixOf(parts.slice(0, -1)) + (encode(parts.at(-1)) || STRING_END);
  },
  { prefix: (...parts: readonly KeyPart[]): string => prefixOf(parts), parse },
);

function prefixOf(parts: readonly KeyPart[]): string {
  let prefix = "";
  for (const part of parts) prefix += typeof part === "string" ? `${encode(part)}${STRING_END}/` : `${encode(part)}/`;
  return prefix;
}

function encode(given: unknown): string {
  const part = typeof given === "object" ? instantToDate(given) : given;
  if (typeof part === "string") {
    // UTF-8 cannot hold a lone surrogate, so two such strings could share a key.
    if (!/\p{Surrogate}/u.test(part))
      return part.replace(ESCAPED, (one) => `%${one.charCodeAt(0).toString(16).padStart(2, "0").toUpperCase()}`);
  } else if (typeof part === "bigint" || Number.isSafeInteger(part)) {
    const digits = String(part).replace("-", "");
    if (digits.length > DIGITS_MAX) throw new InvalidUseError(`an integer in a key can have at most ${DIGITS_MAX} digits`);
    if ((part as number) >= 0) return `#${String.fromCharCode(0x60 + digits.length)}${digits}`;
    return `#${String.fromCharCode(0x5b - digits.length)}${complement(digits)}`;
  } else if (typeof part === "number" && Number.isFinite(part) && !Number.isInteger(part)) {
    // The fraction above the next lower integer, so that decimals sort among the integers.
    const fraction = fractionOf(Math.abs(part));
    return `${encode(Math.floor(part))}_${part > 0 ? fraction : oneMinus(fraction)}`;
  } else if (typeof part === "boolean") return `#~${part}`;
  else if (Object.prototype.toString.call(part) === "[object Date]") {
    const year = (part as Date).getUTCFullYear();
    if (year >= 0 && year <= 9999) return `#${(part as Date).toISOString()}`;
    throw new InvalidUseError("a date in a key must be valid, and in the years 0 to 9999");
  }
  throw new InvalidUseError(
    `a key's part must be a well-formed string, a number within the safe integers, a bigint, a boolean or a date, not ${describe(part)}`,
  );
}

/** The digits after the point, in the shortest text that parses back to the number. */
function fractionOf(positive: number): string {
  const [mantissa = "", exponent] = String(positive).split("e-");
  return exponent === undefined ? (mantissa.split(".")[1] as string) : "0".repeat(Number(exponent) - 1) + mantissa.replace(".", "");
}

function oneMinus(fraction: string): string {
  return String(10n ** BigInt(fraction.length) - BigInt(fraction)).padStart(fraction.length, "0");
}

function complement(digits: string): string {
  return digits.replace(/\d/g, (digit) => String(9 - Number(digit)));
}

function parse(key: string): Parsed[] {
  const parts = partsOf(key);
  if (parts === undefined) throw new InvalidUseError(`keyPath did not build the key ${describe(key)}`);
  return parts;
}

function partsOf(key: string): Parsed[] | undefined {
  const parts: Parsed[] = [];
  try {
    for (PART.lastIndex = 0; PART.lastIndex < key.length;) {
      const [, marked, text] = PART.exec(key) as RegExpExecArray;
      parts.push(marked === undefined ? decodeURIComponent(text as string) : parseMarked(marked));
    }
    // Each list of parts has one encoding, so this rejects all that the pattern lets through.
    return keyPath(...parts) === key ? parts : undefined;
  } catch {
    return undefined;
  }
}

function parseMarked(text: string): Parsed {
  const [, length, digits, fraction] = NUMBER.exec(text) ?? [];
  if (length === undefined || digits === undefined) return BOOLEANS[text] ?? new Date(text);
  const integer = length < "a" ? -BigInt(complement(digits)) : BigInt(digits);
  if (fraction !== undefined) return Number(integer < 0n ? `-${-integer - 1n}.${oneMinus(fraction)}` : `${integer}.${fraction}`);
  return Number.isSafeInteger(Number(integer)) ? Number(integer) : integer;
}

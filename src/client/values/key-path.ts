/**
 * Builds keys from parts, so that they sort by those parts. This is a stored format, which
 * src/layouts/formats.md specifies.
 */
import { closed, complement, encodePart, oneMinus, STRING_END } from "../../layouts/key-parts.ts";
import { InvalidUseError } from "../errors.ts";
import { describe } from "../ids.ts";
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
  for (const part of parts) prefix += closed(encode(part));
  return prefix;
}

function encode(part: unknown): string {
  return checkedPart(encodePart, typeof part === "object" ? instantToDate(part) : part);
}

/** @throws InvalidUseError if `encoder` rejects the part */
export function checkedPart(encoder: (part: unknown) => string | undefined, part: unknown): string {
  try {
    const encoded = encoder(part);
    if (encoded !== undefined) return encoded;
  } catch (error) {
    throw new InvalidUseError((error as Error).message);
  }
  throw new InvalidUseError(
    `a key's part must be a well-formed string, a number within the safe integers, a bigint, a boolean or a date, not ${describe(part)}`,
  );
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

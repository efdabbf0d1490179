/**
 * Reads the keys that the client's `keyPath` builds (see src/layouts/formats.md). Unlike its
 * `parse`, this also accepts a folder and a key under a namespace.
 */
import { type ByteText, shown } from "./byte-text.ts";

/** Only these markers distinguish such a key from any other. */
const MARKED = /\$\/|(?:^|\/)#(?:[A-Za-z]\d|\d{4}-|~(?:true|false))/;
const PART = /#([A-Za-z])(\d+)(?:_(\d*[1-9]))?(?:\/|$)|#~?(\d{4}-[\d:.TZ-]+|true|false)(?:\/|$)|(?!$)([^$#]*?)(?:\$\/|\$?$|\/(?=#))/gy;

/** A collection's name and folder precede the parts of an ID. An index entry has another form. */
const COLLECTION = /^.*?\/(?:records\/|owned\/|index\/[^/]+\/entries\/.*)/s;

const complement = (digits: string): string => digits.replace(/\d/g, (digit) => String(9 - Number(digit)));

/** A negative number is stored as the next lower integer, and the fraction above that. */
const oneMinus = (fraction: string): string => complement(fraction.slice(0, -1)) + (10 - Number(fraction.at(-1)));

function numberOf(isNegative: boolean, digits: string, fraction: string | undefined): string {
  if (fraction === undefined) return isNegative ? `-${complement(digits)}` : digits;
  return isNegative ? `-${BigInt(complement(digits)) - 1n}.${oneMinus(fraction)}` : `${digits}.${fraction}`;
}

/** The parts that end after the first `skipped` bytes, for display. Empty for other keys. */
export function partsOf(key: ByteText, skipped = 0): string[] {
  const start = COLLECTION.exec(key)?.[0].length ?? 0;
  const path = key.slice(start);
  const matches = MARKED.test(path) ? [...path.matchAll(PART)] : [];
  if (matches.map(([whole]) => whole).join("") !== path) return [];
  return matches
    .filter((match) => start + match.index + match[0].length > skipped)
    .map(([, length, digits = "", fraction, literal, text = ""]) => {
      if (length !== undefined) return numberOf(length < "a", digits, fraction);
      return literal ?? `"${shown(text.replace(/%([0-2][0-9A-F])/g, (_, code) => String.fromCharCode(Number.parseInt(code, 16))))}"`;
    });
}

/** How `text` appears in a key that has it as a part. Other parts appear unchanged. */
export function asPart(text: ByteText): ByteText {
  const [, sign, integer = "", fraction] = /^(-?)(\d{1,16})\.(\d*[1-9])$/.exec(text) ?? [];
  if (fraction !== undefined) return sign ? `${asPart(`-${BigInt(integer) + 1n}`)}_${oneMinus(fraction)}` : `${integer}_${fraction}`;
  if (/^-\d{1,26}$/.test(text)) return `#${String.fromCharCode(0x5c - text.length)}${complement(text.slice(1))}`;
  return text.replace(/[\0-%]/g, (byte) => `%${byte.charCodeAt(0).toString(16).padStart(2, "0").toUpperCase()}`);
}

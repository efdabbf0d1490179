/**
 * Reads DER (X.690) as strictly as Go does: there is one way to write each value, and every other
 * way is rejected.
 */
import { hexText, latin1Text } from "../../../base/bytes/bytes.ts";

export const Tag = {
  boolean: 0x01,
  integer: 0x02,
  bitString: 0x03,
  octetString: 0x04,
  objectId: 0x06,
  utf8String: 0x0c,
  numericString: 0x12,
  printableString: 0x13,
  t61String: 0x14,
  ia5String: 0x16,
  utcTime: 0x17,
  generalizedTime: 0x18,
  bmpString: 0x1e,
  sequence: 0x30,
  set: 0x31,
} as const;

export class DerError extends Error {
  constructor(message: string) {
    super(message);
    this.name = "DerError";
  }
}

export interface DerValue {
  readonly tag: number;
  readonly content: Uint8Array;
  /** With tag and length. */
  readonly whole: Uint8Array;
}

/** Reads consecutive values and returns views of their bytes. Throws {@link DerError}. */
export class DerReader {
  readonly #bytes: Uint8Array;
  #at = 0;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
  }

  get done(): boolean {
    return this.#at >= this.#bytes.length;
  }

  /** Whether a value with this tag comes next. */
  sees(tag: number): boolean {
    return this.#bytes[this.#at] === tag;
  }

  next(): DerValue {
    const start = this.#at;
    const tag = this.#byte();
    // Numbers of tags that need more than one byte occur nowhere here.
    if ((tag & 0x1f) === 0x1f) throw new DerError("a tag of several bytes");
    const length = this.#length();
    const from = this.#at;
    if (from + length > this.#bytes.length) throw new DerError("it ends too early");
    this.#at = from + length;
    return { tag, content: this.#bytes.subarray(from, this.#at), whole: this.#bytes.subarray(start, this.#at) };
  }

  value(tag: number): DerValue {
    if (!this.sees(tag)) throw new DerError(`tag ${tag} is missing`);
    return this.next();
  }

  /** The content of the value with this tag. */
  content(tag: number): Uint8Array {
    return this.value(tag).content;
  }

  /** Undefined if something else comes next, or nothing. */
  optional(tag: number): Uint8Array | undefined {
    return this.sees(tag) ? this.next().content : undefined;
  }

  /** What a value with this tag consists of. */
  inside(tag: number): DerReader {
    return new DerReader(this.content(tag));
  }

  #byte(): number {
    const byte = this.#bytes[this.#at++];
    if (byte === undefined) throw new DerError("it ends too early");
    return byte;
  }

  #length(): number {
    const first = this.#byte();
    if (first < 0x80) return first;
    const digits = first & 0x7f;
    if (digits === 0 || digits > 4) throw new DerError("invalid length");
    let length = 0;
    for (let i = 0; i < digits; i += 1) length = length * 256 + this.#byte();
    if (length < 0x80 || length < 256 ** (digits - 1)) throw new DerError("a length with zeros in front");
    return length;
  }
}

export function booleanOf(content: Uint8Array): boolean {
  const [value] = content;
  if (content.length !== 1 || (value !== 0 && value !== 0xff)) throw new DerError("invalid boolean");
  return value !== 0;
}

/** The bytes of a whole number, checked; the first bit is its sign. */
export function integerBytes(content: Uint8Array): Uint8Array {
  const [first, second = 0] = content;
  if (first === undefined) throw new DerError("a number without digits");
  if (content.length > 1 && ((first === 0 && second < 0x80) || (first === 0xff && second >= 0x80)))
    throw new DerError("integer is not minimally encoded");
  return content;
}

/**
 * A signed number of at most 64 bits. Large ones lose precision, which no comparison here notices.
 */
export function int64Of(content: Uint8Array): number {
  const bytes = integerBytes(content);
  if (bytes.length > 8) throw new DerError("a number out of range");
  return Number(BigInt.asIntN(8 * bytes.length, BigInt(`0x${hexText(bytes)}`)));
}

/** The same, but not negative. */
export function countOf(content: Uint8Array): number {
  const count = int64Of(content);
  if (count < 0) throw new DerError("a number out of range");
  return count;
}

/** The bytes of a bit string and how many bits of the last one do not belong to it. */
export function bitsOf(content: Uint8Array): { readonly bytes: Uint8Array; readonly unused: number } {
  const [unused] = content;
  const bytes = content.subarray(1);
  const last = bytes.at(-1);
  if (unused === undefined || unused > 7 || (last === undefined ? unused > 0 : (last & ((1 << unused) - 1)) !== 0))
    throw new DerError("invalid bit string");
  return { bytes, unused };
}

/** Whether every arc is complete and has its shortest form. Arcs may have any size. */
export function isObjectId(content: Uint8Array): boolean {
  const endsArc = (byte: number): boolean => byte < 0x80;
  return endsArc(content.at(-1) ?? 0x80) && content.every((byte, i) => byte !== 0x80 || !endsArc(content[i - 1] ?? 0));
}

/** Go's limit everywhere but in policies. */
const ARC_MAX = 2 ** 31 - 1;

/** In dots, such as "2.5.4.3". */
export function objectIdOf(content: Uint8Array): string {
  if (!isObjectId(content)) throw new DerError("malformed object identifier");
  const arcs: number[] = [];
  let arc = 0;
  for (const byte of content) {
    arc = arc * 128 + (byte & 0x7f);
    if (arc > ARC_MAX) throw new DerError("an object identifier out of range");
    if (byte >= 0x80) continue;
    arcs.push(arc);
    arc = 0;
  }
  const [first = 0, ...rest] = arcs;
  const root = Math.min(Math.floor(first / 40), 2);
  return [root, first - root * 40, ...rest].join(".");
}

/** RFC 5280 requires seconds and UTC. Go also accepts offsets, and a UTCTime without seconds. */
const TIME_FORMATS: Readonly<Record<number, RegExp>> = {
  [Tag.utcTime]: /^(\d\d)(\d\d)(\d\d)(\d\d)(\d\d)(\d\d)?(?:Z|([+-])(?!0000)([01]\d|2[0-4])([0-5]\d))$/,
  [Tag.generalizedTime]: /^(\d{4})(\d\d)(\d\d)(\d\d)(\d\d)(\d\d)(?:Z|([+-])(?!0000)([01]\d|2[0-4])([0-5]\d))$/,
};

/** Milliseconds since 1970. Two digits mean the years 1950 to 2049. */
export function timeOf({ tag, content }: DerValue): number {
  const found = TIME_FORMATS[tag]?.exec(latin1Text(content));
  if (found === null || found === undefined) throw new DerError("malformed time");
  const [year = 0, month = 0, day = 0, hour = 0, minute = 0, second = 0] = found.slice(1, 7).map((digits = "0") => Number(digits));
  const [sign, offsetHours = "0", offsetMinutes = "0"] = found.slice(7);
  const offsetMs = (sign === "-" ? -1 : 1) * (Number(offsetHours) * 60 + Number(offsetMinutes)) * 60_000;
  const full = tag === Tag.generalizedTime ? year : year < 50 ? 2000 + year : 1900 + year;
  // The Date constructor would treat years below 100 as 19xx.
  const date = new Date(0);
  date.setUTCFullYear(full, month - 1, day);
  date.setUTCHours(hour, minute, second);
  if (date.getUTCMonth() !== month - 1 || date.getUTCDate() !== day || date.getUTCHours() !== hour || minute > 59 || second > 59)
    throw new DerError("a time that does not exist");
  return date.getTime() - offsetMs;
}

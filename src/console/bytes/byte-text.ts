/**
 * Keys and values in the page are texts with one character for each byte: their order, prefixes and lengths are those of the bytes, and base64 is one call away.
 * What people see and type is another form, in which every byte sequence has its own spelling.
 */
export type ByteText = string;

/** A valid sequence of UTF-8, or one byte that belongs to none. */
const PIECES =
  /[^\x80-\xff]+|[\xc2-\xdf][\x80-\xbf]|\xe0[\xa0-\xbf][\x80-\xbf]|[\xe1-\xec\xee\xef][\x80-\xbf]{2}|\xed[\x80-\x9f][\x80-\xbf]|\xf0[\x90-\xbf][\x80-\xbf]{2}|[\xf1-\xf3][\x80-\xbf]{3}|\xf4[\x80-\x8f][\x80-\xbf]{2}|[\x80-\xff]/g;
/** Not printable, like a space, or changing the direction of writing; a plain space only where it would not be seen. */
const HIDDEN = /\\|[^\S ]|^ | (?= |$)|[\p{C}\p{Zl}\p{Zp}]/gu;
const ESCAPES = /\\(?:x([0-9a-f]{2})|u\{([0-9a-f]{1,6})\}|([\\nrt]))/gi;
const SHORT: Readonly<Record<string, string>> = { "\n": "n", "\r": "r", "\t": "t", "\\": "\\" };
const LONG: Readonly<Record<string, string>> = { n: "\n", r: "\r", t: "\t", "\\": "\\" };

export const fromBase64 = (text: string): ByteText => atob(text);
export const toBase64 = (bytes: ByteText): string => btoa(bytes);

export function toArray(bytes: ByteText): Uint8Array<ArrayBuffer> {
  // A loop: a backup passes here, and `Uint8Array.from` makes a text of each byte.
  const array = new Uint8Array(bytes.length);
  for (let at = 0; at < bytes.length; at++) array[at] = bytes.charCodeAt(at);
  return array;
}

export function fromArray(array: Uint8Array): ByteText {
  let text = "";
  for (let at = 0; at < array.length; at += 8192) text += String.fromCharCode(...array.subarray(at, at + 8192));
  return text;
}

/** As UTF-8. */
export function fromText(text: string): ByteText {
  return fromArray(new TextEncoder().encode(text));
}

/** Undefined if these bytes are no UTF-8. */
export function toText(bytes: ByteText): string | undefined {
  try {
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(toArray(bytes));
  } catch {
    return undefined;
  }
}

/** For people: text, with escapes for whatever is no text or could not be seen. Different bytes look different. */
export function shown(bytes: ByteText): string {
  const text = bytes.replace(PIECES, (piece) => {
    const decoded = toText(piece);
    // Kept apart from what the text itself contains: no valid text has a lone surrogate.
    return decoded ?? `\udc00${piece}`;
  });
  // By characters, not by halves of them: the second half of some is the same.
  return text.replace(/\udc00([\x80-\xff])|([^\udc00]+)/gu, (_, wrong?: string, rest = "") =>
    wrong === undefined ? rest.replace(HIDDEN, escapeOf) : `\\x${hex(wrong.charCodeAt(0))}`,
  );
}

function escapeOf(character: string): string {
  const code = character.codePointAt(0) as number;
  const short = SHORT[character];
  if (short !== undefined) return `\\${short}`;
  return code < 0x80 ? `\\x${hex(code)}` : `\\u{${code.toString(16)}}`;
}

function hex(byte: number): string {
  return byte.toString(16).padStart(2, "0");
}

/** The bytes that somebody typed in the form that `shown` gives; a backslash that begins no escape stands for itself. */
export function typed(text: string): ByteText {
  let bytes = "";
  let from = 0;
  for (const match of text.matchAll(ESCAPES)) {
    const [whole, byte, point, short] = match;
    bytes += fromText(text.slice(from, match.index));
    if (byte !== undefined) bytes += String.fromCharCode(Number.parseInt(byte, 16));
    else if (point !== undefined)
      bytes += Number.parseInt(point, 16) > 0x10ffff ? fromText(whole) : fromText(String.fromCodePoint(Number.parseInt(point, 16)));
    else bytes += LONG[(short as string).toLowerCase()];
    from = match.index + whole.length;
  }
  return bytes + fromText(text.slice(from));
}

/** The end of the range of all keys that begin with `prefix`, as `/v3/` wants it. */
export function rangeEndOf(prefix: ByteText): ByteText {
  const kept = prefix.replace(/\xff+$/, "");
  if (kept === "") return "\0";
  return kept.slice(0, -1) + String.fromCharCode(kept.charCodeAt(kept.length - 1) + 1);
}

/** Whether a range is that of all keys that begin with its first one. */
export function isRangeOfPrefix(from: ByteText, end: ByteText): boolean {
  return from !== "" && end !== "\0" && end === rangeEndOf(from);
}

/** Everything up to and including the last separator before the end. */
export function folderOf(key: ByteText, separator = "/"): ByteText {
  const at = key.lastIndexOf(separator, key.length - 1 - separator.length);
  return at < 0 ? "" : key.slice(0, at + separator.length);
}

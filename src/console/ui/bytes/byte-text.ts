/**
 * A byte string with one character per byte, used for keys and values. Ordering, prefixes and
 * lengths match those of the bytes, and `atob` and `btoa` convert from and to base64.
 *
 * Users see and type an escaped form (`shown`, `typed`), which is unique for each byte sequence.
 */
export type ByteText = string;

/** Matches a valid UTF-8 sequence, or a single invalid byte. */
const PIECES =
  /[^\x80-\xff]+|[\xc2-\xdf][\x80-\xbf]|\xe0[\xa0-\xbf][\x80-\xbf]|[\xe1-\xec\xee\xef][\x80-\xbf]{2}|\xed[\x80-\x9f][\x80-\xbf]|\xf0[\x90-\xbf][\x80-\xbf]{2}|[\xf1-\xf3][\x80-\xbf]{3}|\xf4[\x80-\x8f][\x80-\xbf]{2}|[\x80-\xff]/g;
/**
 * Matches what must be escaped: backslashes, unprintable characters, space lookalikes and bidi
 * controls. A plain space matches only where it would be invisible.
 */
const HIDDEN = /\\|[^\S ]|^ | (?= |$)|[\p{C}\p{Zl}\p{Zp}]/gu;
const ESCAPES = /\\(?:x([0-9a-f]{2})|u\{([0-9a-f]{1,6})\}|([\\nrt]))/gi;
const SHORT: Readonly<Record<string, string>> = { "\n": "n", "\r": "r", "\t": "t", "\\": "\\" };
const LONG: Readonly<Record<string, string>> = { n: "\n", r: "\r", t: "\t", "\\": "\\" };

export const fromBase64 = (text: string): ByteText => atob(text);
export const toBase64 = (bytes: ByteText): string => btoa(bytes);

export function toArray(bytes: ByteText): Uint8Array<ArrayBuffer> {
  // Backups pass through here. A loop avoids the string per byte that `Uint8Array.from` creates.
  const array = new Uint8Array(bytes.length);
  for (let at = 0; at < bytes.length; at++) array[at] = bytes.charCodeAt(at);
  return array;
}

export function fromArray(array: Uint8Array): ByteText {
  let text = "";
  for (let at = 0; at < array.length; at += 8192) text += String.fromCharCode(...array.subarray(at, at + 8192));
  return text;
}

/** Encodes `text` as UTF-8. */
export function fromText(text: string): ByteText {
  return fromArray(new TextEncoder().encode(text));
}

/** Decodes UTF-8. Returns undefined if the bytes are invalid. */
export function toText(bytes: ByteText): string | undefined {
  try {
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(toArray(bytes));
  } catch {
    return undefined;
  }
}

/**
 * Returns text for display, with invalid and invisible characters escaped. Different bytes always
 * give different text.
 */
export function shown(bytes: ByteText): string {
  const text = bytes.replace(PIECES, (piece) => {
    const decoded = toText(piece);
    // Mark the invalid byte with a lone surrogate, which valid text never contains.
    return decoded ?? `\udc00${piece}`;
  });
  // Match code points, not code units: the marker is also the low surrogate of some characters.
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

/** The inverse of `shown`. A backslash that does not start an escape is taken literally. */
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

/** The `range_end` that selects all keys with `prefix`. */
export function rangeEndOf(prefix: ByteText): ByteText {
  const kept = prefix.replace(/\xff+$/, "");
  if (kept === "") return "\0";
  return kept.slice(0, -1) + String.fromCharCode(kept.charCodeAt(kept.length - 1) + 1);
}

/** Whether the range contains exactly the keys that have `from` as a prefix. */
export function isRangeOfPrefix(from: ByteText, end: ByteText): boolean {
  return from !== "" && end !== "\0" && end === rangeEndOf(from);
}

/** The key up to and including its last separator, ignoring a trailing one. */
export function folderOf(key: ByteText, separator = "/"): ByteText {
  const at = key.lastIndexOf(separator, key.length - 1 - separator.length);
  return at < 0 ? "" : key.slice(0, at + separator.length);
}

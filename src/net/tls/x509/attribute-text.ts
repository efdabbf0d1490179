/** The texts that names of certificates consist of. */
import { latin1Text, utf8TextStrict } from "../../../base/bytes/bytes.ts";
import { DerError, type DerValue, Tag } from "./der.ts";

/** What Go lets pass as printable: also `*` and `&`, which are not meant to be. */
const PRINTABLE = /^[A-Za-z0-9'()*+,\-./ :=?&]*$/;
const NUMERIC = /^[0-9 ]*$/;

export function textOf({ tag, content }: DerValue): string {
  const text = tag === Tag.utf8String ? utf8TextStrict(content) : tag === Tag.bmpString ? wideText(content) : latin1Text(content);
  const right =
    text !== undefined &&
    (tag === Tag.utf8String ||
      tag === Tag.bmpString ||
      tag === Tag.t61String ||
      (tag === Tag.printableString && PRINTABLE.test(text)) ||
      (tag === Tag.numericString && NUMERIC.test(text)) ||
      (tag === Tag.ia5String && isAscii(content)));
  if (!right) throw new DerError("string contains invalid characters");
  return text;
}

export function isAscii(bytes: Uint8Array): boolean {
  return bytes.every((byte) => byte < 0x80);
}

/** Two bytes for each character, without pairs; undefined if it is none. */
function wideText(content: Uint8Array): string | undefined {
  if (content.length % 2 !== 0) return undefined;
  const units: number[] = [];
  for (let i = 0; i < content.length; i += 2) units.push(((content[i] as number) << 8) | (content[i + 1] as number));
  if (units.at(-1) === 0) units.pop();
  const isNone = (unit: number): boolean => unit >= 0xfffe || (unit >= 0xfdd0 && unit <= 0xfdef) || (unit >= 0xd800 && unit <= 0xdfff);
  return units.some(isNone) ? undefined : String.fromCharCode(...units);
}

/**
 * Parses PEM as Go does: the BEGIN and END markers are on their own lines, and other text is
 * skipped.
 */
import { base64BytesLenient, latin1Text } from "../../../base/bytes/bytes.ts";

export interface PemBlock {
  /** Such as `CERTIFICATE`. */
  readonly label: string;
  /** It has lines such as `Proc-Type: 4,ENCRYPTED`. */
  readonly hasHeaders: boolean;
  readonly bytes: Uint8Array;
}

const BLOCK = /(?<![^\n])-----BEGIN ([^\n]*?)-----[ \t]*\r?\n((?:(?!-----)[^\n]*\n)*)-----END \1-----[ \t]*\r?(?![^\n])/g;

export function readPem(file: string | Uint8Array): PemBlock[] {
  const text = typeof file === "string" ? file : latin1Text(file);
  return [...text.matchAll(BLOCK)].flatMap(([, label = "", content = ""]) => {
    const lines = content.split("\n");
    const headers = lines.findIndex((line) => !line.includes(":"));
    const base64 = lines
      .slice(headers)
      .join("")
      .replace(/[ \t\r]/g, "");
    if (base64.length % 4 !== 0 || !/^[A-Za-z0-9+/]*={0,2}$/.test(base64)) return [];
    return [{ label, hasHeaders: headers > 0, bytes: base64BytesLenient(base64) }];
  });
}

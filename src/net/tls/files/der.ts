/** Reads the few forms of DER (X.690) that revocation lists are made of. */

export interface DerValue {
  readonly tag: number;
  readonly content: Uint8Array;
}

/** Parses consecutive DER values. Throws an Error for invalid input. */
export function readDer(bytes: Uint8Array): DerValue[] {
  const values: DerValue[] = [];
  let at = 0;
  while (at < bytes.length) {
    const tag = bytes[at++] as number;
    let length = bytes[at++] ?? Number.NaN;
    if (length >= 0x80) {
      const digits = length & 0x7f;
      if (digits === 0 || digits > 4) throw new Error("a length that is none");
      length = 0;
      for (let i = 0; i < digits; i += 1) length = length * 256 + (bytes[at++] ?? Number.NaN);
    }
    if (!(at + length <= bytes.length)) throw new Error("it ends too early");
    values.push({ tag, content: bytes.subarray(at, at + length) });
    at += length;
  }
  return values;
}

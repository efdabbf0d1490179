/**
 * Reads the serial numbers of a revocation list (RFC 5280 section 5). `@peculiar/asn1-x509` takes
 * 16 times as long for 1,000 entries, and rejects a list of 10,000.
 */
import { DerReader, type DerValue, Tag } from "../x509/der.ts";

/**
 * The revoked serial numbers (lower-case hex, whole bytes) from a DER CRL or any number of PEM
 * CRLs. Throws an Error for other input. Signatures and dates are not checked: anyone who can write
 * the file can also remove it, and an outdated list is better than none.
 */
export function revokedSerials(file: Uint8Array): Set<string> {
  const serials = new Set<string>();
  const lists = [
    ...Buffer.from(file)
      .toString("latin1")
      .matchAll(/-----BEGIN X509 CRL-----([^-]*)-----END X509 CRL-----/g),
  ];
  if (lists.length === 0) addSerials(file, serials);
  for (const [, base64 = ""] of lists) addSerials(Buffer.from(base64, "base64"), serials);
  return serials;
}

function addSerials(list: Uint8Array, serials: Set<string>): void {
  const outer = readDer(list);
  const [signed, , signature] = outer[0]?.tag === Tag.sequence && outer.length === 1 ? readDer(outer[0].content) : [];
  if (signed?.tag !== Tag.sequence || signature?.tag !== Tag.bitString) throw new Error("it is no revocation list");
  // version (optional), algorithm, issuer, this update, next update (optional), revoked
  // certificates (optional), extensions (optional)
  const fields = readDer(signed.content);
  const updated = fields.findLastIndex(({ tag }) => tag === Tag.utcTime || tag === Tag.generalizedTime);
  const revoked = fields[updated + 1];
  if (updated < 0) throw new Error("it is no revocation list");
  if (revoked?.tag !== Tag.sequence) return;
  for (const entry of readDer(revoked.content)) {
    const [serial] = readDer(entry.content);
    if (serial?.tag !== Tag.integer) throw new Error("a revoked certificate has no serial number");
    serials.add(
      Buffer.from(serial.content)
        .toString("hex")
        .replace(/^(00)+(?=..)/, ""),
    );
  }
}

function readDer(bytes: Uint8Array): DerValue[] {
  const values: DerValue[] = [];
  for (const reader = new DerReader(bytes); !reader.done;) values.push(reader.next());
  return values;
}

/**
 * Parses certificates (RFC 5280) for {@link findChain}, rejecting what Go's crypto/x509 rejects.
 * Fields that do not affect trust are omitted.
 */
import { hexText, keyStringOf } from "../../../base/bytes/bytes.ts";
import { type KeyKind, publicKeyKindOf, type SignatureKind, signatureKindOf } from "./algorithms.ts";
import { textOf } from "./attribute-text.ts";
import { bitsOf, booleanOf, countOf, DerError, DerReader, integerBytes, objectIdOf, Tag, timeOf } from "./der.ts";
import { type GeneralNames, Kind, readGeneralNames } from "./general-names.ts";
import { type NameConstraints, readNameConstraints } from "./name-constraints.ts";
import { NO_POLICIES, type Policies, readPolicies } from "./policies.ts";

export interface Certificate {
  /** In DER. */
  readonly raw: Uint8Array;
  readonly version: number;
  /** In lower-case hexadecimal with whole bytes, without zeros in front. */
  readonly serial: string;
  /** The encoded names, which are compared byte for byte. */
  readonly issuer: string;
  readonly subject: string;
  /** Of several the last; empty if there is none. */
  readonly commonName: string;
  readonly notBeforeMs: number;
  readonly notAfterMs: number;
  /** Key and algorithm as they are written. */
  readonly publicKey: string;
  /** Undefined: one that nothing can be verified with. */
  readonly keyKind: KeyKind | undefined;
  /** The issuer's signature algorithm; undefined if it is insecure or unknown. */
  readonly signatureKind: SignatureKind | undefined;
  /** Undefined if the extension is absent. */
  readonly basicConstraints: { readonly authority: boolean; readonly pathLength: number | undefined } | undefined;
  /** Undefined if key usage is unrestricted. */
  readonly maySignCertificates: boolean | undefined;
  /** Object identifiers; empty: for anything. */
  readonly extendedKeyUsages: readonly string[];
  readonly names: GeneralNames | undefined;
  /** The names as they are written; undefined if there are none. */
  readonly namesWritten: string | undefined;
  readonly nameConstraints: NameConstraints | undefined;
  readonly subjectKeyId: string;
  readonly authorityKeyId: string;
  readonly policies: Policies;
  /** True if it has an unhandled critical extension. */
  readonly beyondUs: boolean;
}

const Context = { version: 0xa0, issuerId: 0x81, subjectId: 0x82, extensions: 0xa3, keyId: 0x80, pointName: 0xa0, fullName: 0xa0 } as const;

/** @throws DerError for what is no certificate that Go would read */
export function readCertificate(raw: Uint8Array): Certificate {
  const file = new DerReader(raw);
  const outer = file.inside(Tag.sequence);
  if (!file.done) throw new DerError("trailing bytes after the certificate");
  const body = outer.inside(Tag.sequence);
  const algorithm = outer.content(Tag.sequence);
  bitsOf(outer.content(Tag.bitString));

  const version = versionOf(body.optional(Context.version));
  const serial = integerBytes(body.content(Tag.integer));
  if ((serial[0] as number) >= 0x80) throw new DerError("a negative serial number");
  if (keyStringOf(body.content(Tag.sequence)) !== keyStringOf(algorithm)) throw new DerError("two signature algorithms");
  const issuer = body.value(Tag.sequence);
  commonNameIn(issuer.content);
  const validity = body.inside(Tag.sequence);
  const [notBeforeMs, notAfterMs] = [timeOf(validity.next()), timeOf(validity.next())];
  const subject = body.value(Tag.sequence);
  const commonName = commonNameIn(subject.content);
  const key = body.value(Tag.sequence);
  const keyKind = publicKeyKindOf(key.content);
  if (version > 1) {
    body.optional(Context.issuerId);
    body.optional(Context.subjectId);
  }
  const extensions = version === 3 ? body.optional(Context.extensions) : undefined;
  return {
    raw,
    version,
    serial: hexText(serial).replace(/^(00)+(?=..)/, ""),
    issuer: keyStringOf(issuer.whole),
    subject: keyStringOf(subject.whole),
    commonName,
    notBeforeMs,
    notAfterMs,
    publicKey: keyStringOf(key.whole),
    keyKind,
    signatureKind: signatureKindOf(algorithm),
    ...readExtensions(extensions),
  };
}

function versionOf(field: Uint8Array | undefined): number {
  if (field === undefined) return 1;
  const reader = new DerReader(field);
  const version = countOf(reader.content(Tag.integer)) + 1;
  if (version > 3 || !reader.done) throw new DerError("invalid version");
  return version;
}

const COMMON_NAME = "2.5.4.3";

/** Every attribute is read: one that is malformed makes the whole name so. */
function commonNameIn(name: Uint8Array): string {
  let commonName = "";
  const parts = new DerReader(name);
  while (!parts.done) {
    const attributes = parts.inside(Tag.set);
    while (!attributes.done) {
      const attribute = attributes.inside(Tag.sequence);
      const type = objectIdOf(attribute.content(Tag.objectId));
      const text = textOf(attribute.next());
      if (type === COMMON_NAME) commonName = text;
    }
  }
  return commonName;
}

type Extensions = Pick<
  Certificate,
  | "basicConstraints"
  | "maySignCertificates"
  | "extendedKeyUsages"
  | "names"
  | "namesWritten"
  | "nameConstraints"
  | "subjectKeyId"
  | "authorityKeyId"
  | "policies"
  | "beyondUs"
>;

function readExtensions(field: Uint8Array | undefined): Extensions {
  const found: { -readonly [Name in keyof Extensions]: Extensions[Name] } = {
    basicConstraints: undefined,
    maySignCertificates: undefined,
    extendedKeyUsages: [],
    names: undefined,
    namesWritten: undefined,
    nameConstraints: undefined,
    subjectKeyId: "",
    authorityKeyId: "",
    policies: NO_POLICIES,
    beyondUs: false,
  };
  if (field === undefined) return found;
  const seen = new Set<string>();
  const extensions = new DerReader(field).inside(Tag.sequence);
  while (!extensions.done) {
    const extension = extensions.inside(Tag.sequence);
    const id = objectIdOf(extension.content(Tag.objectId));
    if (seen.has(id)) throw new DerError(`extension ${id} twice`);
    seen.add(id);
    const criticalField = extension.optional(Tag.boolean);
    const critical = criticalField !== undefined && booleanOf(criticalField);
    const value = extension.content(Tag.octetString);
    if (!readExtension(found, id, value, critical) && critical) found.beyondUs = true;
  }
  return found;
}

/** False if it was not understood, or not all of it. */
function readExtension(
  found: { -readonly [Name in keyof Extensions]: Extensions[Name] },
  id: string,
  value: Uint8Array,
  critical: boolean,
): boolean {
  const reader = new DerReader(value);
  switch (id) {
    case "2.5.29.14":
      if (critical) throw new DerError("a critical subject key identifier");
      found.subjectKeyId = keyStringOf(reader.content(Tag.octetString));
      return true;
    case "2.5.29.15": {
      const { bytes } = bitsOf(reader.content(Tag.bitString));
      const usages = (bytes[0] ?? 0) | ((bytes[1] ?? 0) & 0x80 ? 0x100 : 0);
      // Without any bit it says as little as if it were not there.
      found.maySignCertificates = usages === 0 ? undefined : (usages & 0x04) !== 0;
      return true;
    }
    case "2.5.29.17":
      found.names = readGeneralNames(value);
      found.namesWritten = keyStringOf(value);
      return Object.values(found.names).some((names) => names.length > 0);
    case "2.5.29.19": {
      const fields = reader.inside(Tag.sequence);
      const authority = fields.optional(Tag.boolean);
      const pathLength = fields.optional(Tag.integer);
      found.basicConstraints = {
        authority: authority !== undefined && booleanOf(authority),
        pathLength: pathLength === undefined ? undefined : countOf(pathLength),
      };
      return true;
    }
    case "2.5.29.30": {
      const { constraints, complete } = readNameConstraints(value);
      found.nameConstraints = constraints;
      return complete;
    }
    case "2.5.29.35":
      if (critical) throw new DerError("a critical authority key identifier");
      found.authorityKeyId = keyStringOf(reader.inside(Tag.sequence).optional(Context.keyId) ?? new Uint8Array(0));
      return true;
    case "2.5.29.37": {
      const usages = reader.inside(Tag.sequence);
      const ids: string[] = [];
      while (!usages.done) ids.push(objectIdOf(usages.content(Tag.objectId)));
      found.extendedKeyUsages = ids;
      return true;
    }
    case "2.5.29.32":
    case "2.5.29.33":
    case "2.5.29.36":
    case "2.5.29.54":
      found.policies = { ...found.policies, ...readPolicies(id, reader) };
      return true;
    case "2.5.29.31":
      checkDistributionPoints(reader.inside(Tag.sequence));
      return true;
    case "1.3.6.1.5.5.7.1.1":
      if (critical) throw new DerError("critical information about the authority");
      checkAccessDescriptions(reader.inside(Tag.sequence));
      return true;
    default:
      return false;
  }
}

/** Locations of revocation lists. They are never fetched, but Go rejects malformed ones. */
function checkDistributionPoints(points: DerReader): void {
  while (!points.done) {
    const name = points.inside(Tag.sequence).optional(Context.pointName);
    if (name === undefined) continue;
    const fullName = new DerReader(name).inside(Context.fullName);
    while (fullName.sees(Kind.uri)) fullName.next();
  }
}

/** The same for the locations of the issuer's certificate and of its OCSP responder. */
function checkAccessDescriptions(descriptions: DerReader): void {
  while (!descriptions.done) {
    const description = descriptions.inside(Tag.sequence);
    objectIdOf(description.content(Tag.objectId));
    description.optional(Kind.uri);
  }
}

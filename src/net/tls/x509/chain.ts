/**
 * Builds a chain from a certificate to a trusted CA, with the rules and order of Go's crypto/x509.
 * Every configured CA is a trust anchor, even an intermediate or the certificate itself. If several
 * CAs share a name, all are tried.
 */
import { keyStringOf } from "../../../base/bytes/bytes.ts";
import { ipBytes } from "../../../base/net/ip-address.ts";
import type { Certificate } from "./certificate.ts";
import { hostsOf, isForHost } from "./hosts.ts";
import { nameProblem } from "./name-constraints.ts";
import { policiesHold } from "./policies.ts";
import { type RefusalCode, VerificationError } from "./verification-error.ts";

/** Certificates, found by their subjects. */
export class CertificatePool {
  readonly #bySubject = new Map<string, Certificate[]>();
  readonly #raw = new Set<string>();

  constructor(certificates: Iterable<Certificate>) {
    for (const certificate of certificates) {
      const raw = keyStringOf(certificate.raw);
      if (this.#raw.has(raw)) continue;
      this.#raw.add(raw);
      const namesakes = this.#bySubject.get(certificate.subject);
      if (namesakes === undefined) this.#bySubject.set(certificate.subject, [certificate]);
      else namesakes.push(certificate);
    }
  }

  get size(): number {
    return this.#raw.size;
  }

  has({ raw }: Certificate): boolean {
    return this.#raw.has(keyStringOf(raw));
  }

  /** Those with the issuer's name, first the ones whose key identifier fits best. */
  issuersOf({ issuer, authorityKeyId }: Certificate): readonly Certificate[] {
    const rank = ({ subjectKeyId }: Certificate): number =>
      subjectKeyId === authorityKeyId ? 0 : subjectKeyId === "" || authorityKeyId === "" ? 1 : 2;
    return [...(this.#bySubject.get(issuer) ?? [])].sort((a, b) => rank(a) - rank(b));
  }
}

export interface ChainRequest {
  readonly certificate: Certificate;
  /** The other presented certificates, in any order. */
  readonly others: CertificatePool;
  readonly authorities: CertificatePool;
  /** For which side of a connection it is shown. */
  readonly usage: "server" | "client";
  /** The host that it must be valid for. */
  readonly host?: string | undefined;
  readonly nowMs: number;
  /** Whether one certificate, in DER, is signed with the key of the other. */
  readonly isSignedBy: (certificate: Uint8Array, issuer: Uint8Array) => boolean;
}

/** Limits signature checks, since a peer could present many certificates with one name. */
const SIGNATURES_MAX = 100;

/** From the certificate to its CA. @throws VerificationError */
export function findChain(request: ChainRequest): readonly Certificate[] {
  const { certificate, authorities, usage, host, nowMs } = request;
  const invalid = validityProblem(certificate, 0, nowMs);
  if (invalid !== undefined) throw invalid;
  if (host !== undefined && !isForHost(certificate, host))
    throw new VerificationError("ERR_TLS_CERT_ALTNAME_INVALID", wrongHost(certificate, host));
  let refusal: VerificationError | undefined;
  const accept = (chain: readonly Certificate[]): boolean => {
    const problem = refusalOf(chain, usage);
    // Prefer name constraint errors, which are the most informative.
    if (problem !== undefined && (refusal === undefined || (refusal.code !== "INVALID_CA" && problem.code === "INVALID_CA")))
      refusal = problem;
    return problem === undefined;
  };
  if (authorities.has(certificate)) {
    if (accept([certificate])) return [certificate];
  } else {
    const chains = new Search(request).chainsFrom([certificate]);
    let next = chains.next();
    for (; next.done !== true; next = chains.next()) if (accept(next.value)) return next.value;
    refusal ??= next.value;
  }
  throw refusal;
}

/** Gives chains one after the other, and at the end why there are no more. */
type Chains = Generator<readonly Certificate[], VerificationError, undefined>;

class Search {
  readonly #request: ChainRequest;
  #signatures = 0;

  constructor(request: ChainRequest) {
    this.#request = request;
  }

  *chainsFrom(chain: readonly Certificate[]): Chains {
    const { authorities, others, nowMs } = this.#request;
    const last = chain.at(-1) as Certificate;
    const candidates = [
      ...authorities.issuersOf(last).map((candidate) => ({ candidate, isAnchor: true })),
      ...others.issuersOf(last).map((candidate) => ({ candidate, isAnchor: false })),
    ];
    /** Why the first candidate issuer was not the signer. */
    let hint: { readonly why: string; readonly candidate: Certificate } | undefined;
    /** Why the last actual signer was invalid. */
    let problem: VerificationError | undefined;
    for (const { candidate, isAnchor } of candidates) {
      this.#signatures += 1;
      if (this.#signatures > SIGNATURES_MAX)
        return unknownAuthority("x509: signature check attempts limit reached while verifying certificate chain");
      if (candidate.keyKind === undefined || isIn(chain, candidate)) continue;
      const why = this.#signatureProblem(last, candidate);
      if (why !== undefined) {
        hint ??= { why, candidate };
        continue;
      }
      problem = validityProblem(candidate, chain.length - 1, nowMs) ?? (isAnchor ? undefined : authorityProblem(candidate));
      if (problem !== undefined) hint ??= { why: problem.why, candidate };
      else if (isAnchor) yield [...chain, candidate];
      else problem = yield* this.chainsFrom([...chain, candidate]);
    }
    return problem ?? nobodyKnown(last, hint);
  }

  #signatureProblem({ raw, signatureKind }: Certificate, issuer: Certificate): string | undefined {
    const { basicConstraints, version, maySignCertificates, keyKind } = issuer;
    if ((basicConstraints === undefined ? version === 3 : !basicConstraints.authority) || maySignCertificates === false)
      return "x509: invalid signature: parent certificate cannot sign this kind of certificate";
    if (signatureKind === undefined) return "x509: cannot verify signature: insecure algorithm";
    const right = keyKind?.family === signatureKind && keyKind.strong && this.#request.isSignedBy(raw, issuer.raw);
    return right ? undefined : `x509: ${signatureKind.toUpperCase()} verification failure`;
  }
}

function nobodyKnown(
  certificate: Certificate,
  hint: { readonly why: string; readonly candidate: Certificate } | undefined,
): VerificationError {
  const text = "x509: certificate signed by unknown authority";
  if (hint === undefined) return unknownAuthority(text, certificate.issuer === certificate.subject);
  const { why, candidate } = hint;
  const name = candidate.commonName === "" ? `serial:${BigInt(`0x${candidate.serial}`)}` : candidate.commonName;
  const details = `possibly because of ${JSON.stringify(why)} while trying to verify candidate authority certificate ${JSON.stringify(name)}`;
  return unknownAuthority(`${text} (${details})`);
}

function unknownAuthority(why: string, selfSigned = false): VerificationError {
  return new VerificationError(selfSigned ? "DEPTH_ZERO_SELF_SIGNED_CERT" : "UNABLE_TO_VERIFY_LEAF_SIGNATURE", why);
}

function authorityProblem({ basicConstraints }: Certificate): VerificationError | undefined {
  if (basicConstraints?.authority === true) return undefined;
  return new VerificationError("INVALID_CA", "x509: certificate is not authorized to sign other certificates");
}

/** Checks one certificate of a chain. `below` is the number of CAs between it and the leaf. */
function validityProblem(certificate: Certificate, below: number, nowMs: number): VerificationError | undefined {
  const { beyondUs, notBeforeMs, notAfterMs, basicConstraints } = certificate;
  if (beyondUs) return new VerificationError("CERT_REJECTED", "x509: unhandled critical extension");
  const expired = (how: string, limitMs: number, code: RefusalCode): VerificationError =>
    new VerificationError(
      code,
      `x509: certificate has expired or is not yet valid: current time ${second(nowMs)} is ${how} ${second(limitMs)}`,
    );
  if (nowMs < notBeforeMs) return expired("before", notBeforeMs, "CERT_NOT_YET_VALID");
  if (nowMs > notAfterMs) return expired("after", notAfterMs, "CERT_HAS_EXPIRED");
  if (below <= (basicConstraints?.pathLength ?? Number.POSITIVE_INFINITY)) return undefined;
  return new VerificationError("CERT_CHAIN_TOO_LONG", "x509: too many intermediates for path length constraint");
}

function second(ms: number): string {
  return new Date(ms).toISOString().replace(/\.\d+Z$/, "Z");
}

/** Detects cycles from cross-signing. Subject, key and alternative names identify a certificate. */
function isIn(chain: readonly Certificate[], candidate: Certificate): boolean {
  const same = chain.filter(({ subject, publicKey }) => subject === candidate.subject && publicKey === candidate.publicKey);
  return same.some(({ namesWritten }) => namesWritten === candidate.namesWritten);
}

const ANY_USAGE = "2.5.29.37.0";
const USAGES = { server: "1.3.6.1.5.5.7.3.1", client: "1.3.6.1.5.5.7.3.2" } as const;

/** What must hold for a chain as a whole. */
function refusalOf(chain: readonly Certificate[], usage: ChainRequest["usage"]): VerificationError | undefined {
  if (!policiesHold(chain))
    return new VerificationError("CERT_REJECTED", "x509: no valid chains built: 1 candidate chains with invalid policies");
  const suits = ({ extendedKeyUsages: usages }: Certificate): boolean =>
    usages.length === 0 || usages.includes(ANY_USAGE) || usages.includes(USAGES[usage]);
  if (!chain.every(suits)) return new VerificationError("INVALID_PURPOSE", "x509: certificate specifies an incompatible key usage");
  for (const [i, { nameConstraints }] of chain.entries()) {
    if (nameConstraints === undefined) continue;
    for (const { names } of chain.slice(0, i)) {
      const why = names === undefined ? undefined : nameProblem(nameConstraints, names);
      if (why !== undefined)
        return new VerificationError(
          "INVALID_CA",
          `x509: a root or intermediate certificate is not authorized to sign for this name: ${why}`,
        );
    }
  }
  return undefined;
}

function wrongHost(certificate: Certificate, host: string): string {
  const hosts = hostsOf(certificate, host);
  const isAddress = ipBytes(host.replace(/^\[|\]$/g, "")) !== undefined;
  if (hosts.length === 0 && isAddress) return `x509: cannot validate certificate for ${host} because it doesn't contain any IP SANs`;
  if (hosts.length === 0) return `x509: certificate is not valid for any names, but wanted to match ${host}`;
  return `x509: certificate is valid for ${hosts.join(", ")}, not ${host}`;
}

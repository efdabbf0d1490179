/**
 * Issues certificates from cluster secrets (docs/internals/adr/0018-cluster-secret.md).
 *
 * Each secret gives one CA for peers and one for clients. An issuer has a random key, which the CA
 * of every listed secret certifies, so two sides trust each other if they share any one secret.
 *
 * Invariant: no CA certifies another CA's key. A secret that was dropped from the list therefore
 * gains nothing from the certificates that were sent while it was listed.
 *
 * Invariant: no CA certifies another CA's key, which would outlast the rotation of a leaked secret.
 */

import type { KeyObject } from "node:crypto";
import { lateBuiltin } from "../../../base/system/builtin.ts";
import { type CertificateName, type CertificateParts, keyIdOf, makeCertificate } from "../files/certificate.ts";

// The client loads this file, and bundlers for edge runtimes must see no Node import in it.
const { createECDH, createPrivateKey, createPublicKey, generateKeyPairSync, hkdfSync } =
  lateBuiltin<typeof import("node:crypto")>("node:crypto");

export type Purpose = "peer" | "client";

/** In PEM. `cert` includes the issuer's certificates. */
export interface Issued {
  readonly ca: string;
  readonly cert: string;
  readonly key: string;
}

/** From 1970 to RFC 5280's "no expiry", so that a wrong clock cannot break a cluster. */
const ALWAYS = { fromMs: 0, toMs: Date.UTC(9999, 11, 31, 23, 59, 59) };
const ORGANIZATION = "holdfast";
const P256_ORDER = 0xffffffff00000000ffffffffffffffffbce6faada7179e84f3b9cac2fc632551n;

interface Authority {
  readonly name: CertificateName;
  readonly key: KeyObject;
}

export class Issuer {
  readonly #own: Authority;
  readonly #ca: string;
  readonly #chain: string;

  constructor(secrets: readonly string[], purpose: Purpose) {
    const roots = secrets.map((secret) => authorityOf(derivedKey(secret, purpose), `${purpose} CA`));
    this.#own = authorityOf(randomKey(), `${purpose} issuer`);
    this.#ca = roots.map((root) => certify(root, root)).join("");
    this.#chain = roots.map((root) => certify(this.#own, root)).join("");
  }

  issue(parts: Pick<CertificateParts, "hosts" | "uses"> & { user?: string | undefined; toMs?: number | undefined }): Issued {
    const key = randomKey();
    const cert = makeCertificate({
      subject: { organization: ORGANIZATION, commonName: parts.user },
      publicKey: createPublicKey(key),
      issuer: this.#own.name,
      issuerKey: this.#own.key,
      hosts: parts.hosts,
      uses: parts.uses,
      authority: false,
      fromMs: ALWAYS.fromMs,
      toMs: parts.toMs ?? ALWAYS.toMs,
    });
    return { ca: this.#ca, cert: cert + this.#chain, key: key.export({ type: "pkcs8", format: "pem" }) as string };
  }
}

function certify(subject: Authority, by: Authority): string {
  const publicKey = createPublicKey(subject.key);
  return makeCertificate({
    subject: subject.name,
    publicKey,
    issuer: by.name,
    issuerKey: by.key,
    hosts: [],
    uses: [],
    authority: true,
    ...ALWAYS,
  });
}

function authorityOf(key: KeyObject, role: string): Authority {
  return { key, name: { organization: ORGANIZATION, commonName: `${role} ${keyIdOf(createPublicKey(key)).toString("hex", 0, 8)}` } };
}

function randomKey(): KeyObject {
  return generateKeyPairSync("ec", { namedCurve: "P-256" }).privateKey;
}

/** Reduces 384 bits to a scalar, as in FIPS 186-5, A.2.1. Issued certificates depend on this format. */
function derivedKey(secret: string, purpose: Purpose): KeyObject {
  const bits = Buffer.from(hkdfSync("sha256", secret, "holdfast cluster secret v1", `${purpose} CA`, 48));
  const scalar = (BigInt(`0x${bits.toString("hex")}`) % (P256_ORDER - 1n)) + 1n;
  const d = Buffer.from(scalar.toString(16).padStart(64, "0"), "hex");
  const curve = createECDH("prime256v1");
  curve.setPrivateKey(d);
  const point = curve.getPublicKey();
  const [x, y] = [point.toString("base64url", 1, 33), point.toString("base64url", 33)];
  return createPrivateKey({ format: "jwk", key: { kty: "EC", crv: "P-256", d: d.toString("base64url"), x, y } });
}

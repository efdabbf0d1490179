/**
 * Authorities and certificates for tests: made when they are needed, with nothing but this process.
 */
import { generateKeyPairSync, type KeyObject, randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { makeCertificate } from "../../src/net/tls/files/certificate.ts";
import type { TlsIdentity } from "../../src/net/tls/index.ts";
import { integer, nameOf, SIGNATURE_ALGORITHM, sequence, signed, time } from "./der.ts";

const HOUR_MS = 3_600_000;

export interface TestCertificate {
  readonly cert: string;
  readonly key: string;
  readonly serial: bigint;
}

export interface Wanted {
  readonly commonName?: string;
  /** Default: what the tests listen on. */
  readonly hosts?: readonly string[];
  readonly uses?: readonly ("server" | "client")[];
  /** Hours from now. */
  readonly from?: number;
  readonly to?: number;
}

export class TestAuthority {
  /** Its own certificate, to be trusted. */
  readonly ca: string;
  readonly #name: { commonName: string };
  readonly #key: KeyObject;

  constructor(commonName = "authority") {
    const { publicKey, privateKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });
    this.#name = { commonName };
    this.#key = privateKey;
    this.ca = makeCertificate({
      ...{ subject: this.#name, publicKey, issuer: this.#name, issuerKey: privateKey },
      ...{ hosts: [], uses: [], authority: true, fromMs: Date.now() - HOUR_MS, toMs: Date.now() + 24 * HOUR_MS },
    });
  }

  issue({ commonName, hosts = ["localhost", "127.0.0.1"], uses = ["server", "client"], from = -1, to = 24 }: Wanted = {}): TestCertificate {
    const { publicKey, privateKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });
    // Always of eight bytes: zeros in front are not written.
    const serial = BigInt(`0x${randomBytes(8).toString("hex")}`) | (1n << 62n);
    const cert = makeCertificate({
      ...{ subject: { commonName }, publicKey, issuer: this.#name, issuerKey: this.#key, hosts, uses, authority: false, serial },
      ...{ fromMs: Date.now() + from * HOUR_MS, toMs: Date.now() + to * HOUR_MS },
    });
    return { cert, key: privateKey.export({ type: "pkcs8", format: "pem" }) as string, serial };
  }

  /**
   * Of a member that shows a certificate of this authority, and as a rule demands one of others.
   */
  identity({ demands = true } = {}): TlsIdentity {
    const { cert, key } = this.issue();
    const own = demands ? { ca: this.ca, cert, key } : { cert, key };
    const material = { accept: own, dial: own, revoked: undefined };
    return {
      ...{ demandsCertificates: demands, allowedCommonNames: [], allowedHostnames: [], checksAddresses: demands, selfSigned: false },
      current: () => material,
    };
  }

  /** A revocation list in DER, the only form that etcd reads. */
  revoke(...certificates: readonly TestCertificate[]): Buffer {
    const now = time(Date.now());
    const entries = certificates.map(({ serial }) => sequence(integer(serial), now));
    const revoked = entries.length === 0 ? [] : [sequence(...entries)];
    const body = sequence(integer(1n), SIGNATURE_ALGORITHM, nameOf(this.#name), now, time(Date.now() + HOUR_MS), ...revoked);
    return signed(body, this.#key);
  }
}

/** Writes `name.crt` and `name.key`. */
export function store(
  directory: string,
  name: string,
  { cert, key }: Pick<TestCertificate, "cert" | "key">,
): { cert: string; key: string } {
  const paths = { cert: join(directory, `${name}.crt`), key: join(directory, `${name}.key`) };
  writeFileSync(paths.key, key);
  writeFileSync(paths.cert, cert);
  return paths;
}

/**
 * `--auto-tls` and `--peer-auto-tls`: a certificate that the member makes for itself, at its first
 * start, and finds again later. Loaded only when needed.
 */
import { createPrivateKey, generateKeyPair, X509Certificate } from "node:crypto";
import { mkdir, readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { promisify } from "node:util";
import type { Logger } from "../../../base/logger.ts";
import { makeCertificate } from "./certificate.ts";
import type { TlsFile } from "./certificate-reload.ts";

export interface SelfSignedOptions {
  /** Where `cert.pem` and `key.pem` are, or will be; undefined: in memory only. */
  readonly directory: string | undefined;
  readonly hosts: readonly string[];
  readonly years: number;
  readonly logger: Logger;
}

export async function selfSigned(options: SelfSignedOptions): Promise<{ cert: TlsFile; key: TlsFile }> {
  const { directory, hosts, years, logger } = options;
  const [certPath, keyPath] = directory === undefined ? [] : [join(directory, "cert.pem"), join(directory, "key.pem")];
  if (certPath !== undefined && keyPath !== undefined && (await isUsable(certPath, keyPath))) return pair(certPath, keyPath);
  const { publicKey, privateKey } = await promisify(generateKeyPair)("ec", { namedCurve: "P-521" });
  const subject = { organization: "holdfast" };
  const from = new Date();
  const to = new Date(from);
  to.setUTCFullYear(from.getUTCFullYear() + years);
  const cert = makeCertificate({
    ...{ subject, publicKey, issuer: subject, issuerKey: privateKey, authority: true },
    ...{ hosts: [...new Set(hosts)], uses: ["server", "client"], fromMs: from.getTime(), toMs: to.getTime() },
  });
  const key = privateKey.export({ type: "pkcs8", format: "pem" }) as string;
  logger.warn({ "certificate-validity-bound-not-after": to.toISOString() }, "automatically generate certificates");
  if (directory === undefined || certPath === undefined || keyPath === undefined) return pair(Buffer.from(cert), Buffer.from(key));
  await mkdir(directory, { recursive: true, mode: 0o700 });
  // Write the certificate last, because its presence implies that of the key.
  await writeFile(keyPath, key, { mode: 0o600 });
  await writeFile(certPath, cert);
  return pair(certPath, keyPath);
}

function pair(cert: TlsFile["value"], key: TlsFile["value"]): { cert: TlsFile; key: TlsFile } {
  return { cert: { setting: "cert-file", value: cert }, key: { setting: "key-file", value: key } };
}

/**
 * True if both files exist and match, and the certificate has not expired. No operator would renew
 * a generated certificate.
 */
async function isUsable(certPath: string, keyPath: string): Promise<boolean> {
  try {
    const [cert, key] = await Promise.all([readFile(certPath), readFile(keyPath)]);
    const certificate = new X509Certificate(cert);
    return certificate.checkPrivateKey(createPrivateKey(key)) && new Date(certificate.validTo) > new Date();
  } catch {
    return false; // It is generated again.
  }
}

/**
 * Loads and validates certificates, keys, CA bundles and CRLs. Certificate reload is automatic:
 * changed files are used for the next connection, without a restart.
 */
import { constants, createPrivateKey, type KeyObject, X509Certificate } from "node:crypto";
import { readFileSync, statSync } from "node:fs";
import { resolve } from "node:path";
import type { SecureContextOptions, SecureVersion } from "node:tls";
import type { Logger } from "../../../base/logger.ts";
import { lateBuiltin } from "../../../base/system/builtin.ts";
import { systemText } from "../../../base/text/system-errors.ts";
import { certificatesIn, type TlsIdentity, type TlsMaterial } from "../index.ts";
import { revokedSerials } from "./revocation-list.ts";

/** What the settings say about one kind of port. */
export interface TlsSettings<Setting extends string = string> {
  readonly cert: TlsFile<Setting> | undefined;
  readonly key: TlsFile<Setting> | undefined;
  /** A separate client certificate for outgoing connections. */
  readonly clientCert: TlsFile<Setting> | undefined;
  readonly clientKey: TlsFile<Setting> | undefined;
  readonly ca: TlsFile<Setting> | undefined;
  readonly revoked: TlsFile<Setting> | undefined;
  readonly demandsCertificates: boolean;
  readonly allowedCommonNames: readonly string[];
  readonly allowedHostnames: readonly string[];
  readonly checksAddresses: boolean;
  readonly selfSigned: boolean;
  /** Cluster secrets, which replace the certificates, the keys and the CA. */
  readonly secrets?: readonly string[] | undefined;
  readonly plaintext?: TlsIdentity["plaintext"];
  readonly minVersion: SecureVersion;
  readonly maxVersion: SecureVersion;
  /** In OpenSSL's words; undefined: what Node prefers. */
  readonly ciphers: string | undefined;
}

/** A file by its path, or its contents. */
export interface TlsFile<Setting extends string = string> {
  readonly setting: Setting;
  /** A path, or the PEM itself. */
  readonly value: string | Uint8Array;
}

/** Notes what is wrong with the file of a setting. */
export type ReportFile<Setting extends string> = (setting: Setting, message: string) => void;

/** "--cert-file server.crt"; without the path if it is none. */
function shown({ setting, value }: TlsFile): string {
  return typeof value === "string" ? `--${setting} ${value}` : `--${setting}`;
}

/**
 * Reads everything and checks that it fits together: that certificates can be read, have not
 * expired and belong to their keys. Undefined if `report` was called. Relative paths count from
 * `directory`. With `onExpired`, an expired certificate is reported there, and accepted.
 */
export function readTls<Setting extends string>(
  settings: TlsSettings<Setting>,
  directory: string,
  report: ReportFile<Setting>,
  onExpired?: (file: TlsFile<Setting>, message: string) => void,
): TlsMaterial | undefined {
  let wrong = false;
  const refuse = (file: TlsFile<Setting>, message: string): undefined => {
    wrong = true;
    report(file.setting, message);
  };
  const read = (file: TlsFile<Setting> | undefined): Buffer | undefined => {
    if (file === undefined) return undefined;
    if (typeof file.value !== "string") return Buffer.from(file.value);
    try {
      return readFileSync(resolve(directory, file.value));
    } catch (error) {
      return refuse(file, systemText(error, file.value));
    }
  };
  const pair = (
    certFile: TlsFile<Setting> | undefined,
    keyFile: TlsFile<Setting> | undefined,
  ): Pick<SecureContextOptions, "cert" | "key"> => {
    const [cert, key] = [read(certFile), read(keyFile)];
    if (certFile === undefined || keyFile === undefined || cert === undefined || key === undefined) return {};
    const leaf = parsed(() => new X509Certificate(cert));
    if (leaf === undefined) refuse(certFile, `tls: failed to find any PEM data in certificate input (${shown(certFile)})`);
    let secret: KeyObject | undefined;
    if (!key.includes("-----BEGIN")) refuse(keyFile, `tls: failed to find any PEM data in key input (${shown(keyFile)})`);
    else {
      secret = parsed(() => createPrivateKey(key));
      if (secret === undefined) refuse(keyFile, `tls: failed to parse private key (${shown(keyFile)})`);
    }
    if (leaf === undefined || secret === undefined) return {};
    if (!leaf.checkPrivateKey(secret))
      refuse(keyFile, `tls: private key does not match public key (${shown(certFile)}, ${shown(keyFile)})`);
    const expired = expiry(leaf);
    if (expired !== undefined) (onExpired ?? refuse)(certFile, `${expired} (${shown(certFile)})`);
    return { cert, key };
  };

  const own = pair(settings.cert, settings.key);
  const dialled = settings.clientCert === undefined ? own : pair(settings.clientCert, settings.clientKey);
  const ca = read(settings.ca);
  if (settings.ca !== undefined && ca !== undefined && certificatesIn(ca).length === 0)
    refuse(settings.ca, `x509: no CA certificate in ${shown(settings.ca)}`);
  const list = read(settings.revoked);
  const revoked = list === undefined ? undefined : parsed(() => revokedSerials(list));
  if (settings.revoked !== undefined && list !== undefined && revoked === undefined)
    refuse(settings.revoked, `x509: malformed crl (${shown(settings.revoked)})`);
  if (wrong) return undefined;

  const { minVersion, maxVersion, ciphers, demandsCertificates } = settings;
  const shared: SecureContextOptions = {
    minVersion,
    maxVersion,
    ...(ciphers === undefined ? {} : { ciphers }),
    ...(ca === undefined ? {} : { ca }),
  };
  const accept: SecureContextOptions = {
    ...shared,
    ...own,
    // Disable session tickets: a resumed session would skip the certificate, which may have been
    // revoked.
    secureOptions: constants.SSL_OP_NO_RENEGOTIATION | (demandsCertificates ? constants.SSL_OP_NO_TICKET : 0),
  };
  const dial = { ...shared, ...dialled };
  try {
    const { createSecureContext } = lateBuiltin<typeof import("node:tls")>("node:tls");
    createSecureContext(accept);
    createSecureContext(dial);
  } catch (error) {
    // Too weak for OpenSSL, for example.
    const file = settings.cert ?? settings.ca;
    if (file === undefined) throw error;
    return refuse(file, `tls: ${(error as Error).message} (${shown(file)})`);
  }
  return { accept, dial, revoked };
}

function parsed<Result>(parse: () => Result): Result | undefined {
  try {
    return parse();
  } catch {
    return undefined; // The caller knows what it should have been.
  }
}

/**
 * Go's error text for an expired certificate, or undefined. One that is not valid yet is accepted,
 * to allow for clock skew.
 */
function expiry(certificate: X509Certificate): string | undefined {
  const ends = new Date(certificate.validTo);
  const now = new Date();
  if (!(ends < now)) return undefined;
  const text = (date: Date): string => date.toISOString().replace(/\.\d+Z$/, "Z");
  return `x509: certificate has expired or is not yet valid: current time ${text(now)} is after ${text(ends)}`;
}

/**
 * The TLS identity of one kind of port. It checks its files on each connection and reloads the
 * certificates if any file has changed.
 */
export class ReloadingIdentity implements TlsIdentity {
  readonly demandsCertificates: boolean;
  readonly allowedCommonNames: readonly string[];
  readonly allowedHostnames: readonly string[];
  readonly checksAddresses: boolean;
  readonly selfSigned: boolean;
  readonly plaintext: TlsIdentity["plaintext"];
  readonly #settings: TlsSettings;
  readonly #directory: string;
  readonly #logger: Logger;
  readonly #paths: readonly string[];
  #state: string;
  #material: TlsMaterial;

  /** @throws Error when the files cannot be used; {@link readTls} reports why */
  constructor(settings: TlsSettings, directory: string, logger: Logger) {
    this.demandsCertificates = settings.demandsCertificates;
    this.allowedCommonNames = settings.allowedCommonNames;
    this.allowedHostnames = settings.allowedHostnames;
    this.checksAddresses = settings.checksAddresses;
    this.selfSigned = settings.selfSigned;
    this.plaintext = settings.plaintext;
    this.#settings = settings;
    this.#directory = directory;
    this.#logger = logger;
    const { cert, key, clientCert, clientKey, ca, revoked } = settings;
    this.#paths = [cert, key, clientCert, clientKey, ca, revoked].flatMap((file) =>
      typeof file?.value === "string" ? resolve(directory, file.value) : [],
    );
    this.#state = this.#fingerprint();
    const problems: string[] = [];
    // The validation of the settings has decided whether an expired certificate stops the start.
    const onExpired = (): void => undefined;
    const material = readTls(settings, directory, (_, message) => problems.push(message), onExpired);
    if (material === undefined) throw new Error(problems.join("; "));
    this.#material = material;
  }

  /**
   * Reloads changed certificates. If the files do not match, for example during a rotation, the
   * previous ones stay in use.
   */
  current(): TlsMaterial {
    const state = this.#fingerprint();
    if (state === this.#state) return this.#material;
    this.#state = state;
    const problems: string[] = [];
    const material = readTls(this.#settings, this.#directory, (_, message) => problems.push(message));
    if (material === undefined)
      this.#logger.warn({ error: problems.join("; ") }, "certificate reload failed; keeping the previous certificates");
    else {
      this.#material = material;
      this.#logger.info({ files: this.#paths }, "reloaded the changed certificates");
    }
    return this.#material;
  }

  /** Changes whenever one of the files does. */
  #fingerprint(): string {
    return this.#paths
      .map((path) => {
        const found = statSync(path, { bigint: true, throwIfNoEntry: false });
        return found === undefined ? "" : `${found.ino} ${found.size} ${found.mtimeNs} ${found.ctimeNs}`;
      })
      .join("\n");
  }
}

/** Loads the trusted CAs from files or, if none are given, from the system, as Go does. */
import { builtin, lateBuiltin } from "../../base/system/builtin.ts";
import { type Certificate, readCertificate } from "./x509/certificate.ts";
import { CertificatePool } from "./x509/chain.ts";
import { DerError } from "./x509/der.ts";
import { readPem } from "./x509/pem.ts";

/** Texts in PEM, or their bytes. */
export type PemFiles = string | Uint8Array | readonly (string | Uint8Array)[];

/** Of texts, the latest few: a program has one or two. */
const ofTexts = new Map<string, CertificatePool>();
const TEXTS_MAX = 8;
const ofObjects = new WeakMap<object, CertificatePool>();

/**
 * Trusts every certificate in the files, self-signed or not, and skips other content. Results are
 * cached per input.
 */
export function authoritiesIn(files: PemFiles): CertificatePool {
  const known = typeof files === "string" ? ofTexts.get(files) : ofObjects.get(files);
  if (known !== undefined) return known;
  const all = typeof files === "string" || files instanceof Uint8Array ? [files] : files;
  const pool = new CertificatePool(all.flatMap(certificatesIn));
  if (typeof files !== "string") ofObjects.set(files, pool);
  else {
    const [oldest] = ofTexts.keys();
    if (oldest !== undefined && ofTexts.size >= TEXTS_MAX) ofTexts.delete(oldest);
    ofTexts.set(files, pool);
  }
  return pool;
}

export function certificatesIn(file: string | Uint8Array): Certificate[] {
  return readPem(file).flatMap(({ label, hasHeaders, bytes }) => (label === "CERTIFICATE" && !hasHeaders ? (readable(bytes) ?? []) : []));
}

function readable(bytes: Uint8Array): Certificate | undefined {
  try {
    return readCertificate(bytes);
  } catch (error) {
    if (error instanceof DerError) return undefined;
    throw error;
  }
}

/** The first that is there. */
const BUNDLES = [
  "/etc/ssl/certs/ca-certificates.crt",
  "/etc/pki/tls/certs/ca-bundle.crt",
  "/etc/ssl/ca-bundle.pem",
  "/etc/pki/tls/cacert.pem",
  "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
  "/etc/ssl/cert.pem",
];
/** Every file in them, beside the bundle. */
const DIRECTORIES = ["/etc/ssl/certs", "/etc/pki/tls/certs"];

let system: { readonly settings: string; readonly pool: CertificatePool } | undefined;

/**
 * The system's CAs, read once: from `SSL_CERT_FILE` and `SSL_CERT_DIR` or the distribution's usual
 * paths, plus Node's `NODE_EXTRA_CA_CERTS`.
 */
export function systemAuthorities(): CertificatePool {
  const process = builtin<typeof import("node:process")>("node:process");
  const { SSL_CERT_FILE = "", SSL_CERT_DIR = "", NODE_EXTRA_CA_CERTS = "" } = process?.env ?? {};
  const settings = JSON.stringify([SSL_CERT_FILE, SSL_CERT_DIR, NODE_EXTRA_CA_CERTS]);
  if (system?.settings !== settings) {
    const hasStore = process?.platform === "darwin" || process?.platform === "win32";
    const found = hasStore
      ? lateBuiltin<{ getCACertificates(type: "system"): string[] }>("node:tls").getCACertificates("system")
      : [
          ...firstOf(SSL_CERT_FILE === "" ? BUNDLES : [SSL_CERT_FILE]),
          ...(SSL_CERT_DIR === "" ? DIRECTORIES : SSL_CERT_DIR.split(":")).flatMap(filesIn),
        ];
    const more = NODE_EXTRA_CA_CERTS === "" ? [] : firstOf([NODE_EXTRA_CA_CERTS]);
    system = { settings, pool: new CertificatePool([...found, ...more].flatMap(certificatesIn)) };
  }
  return system.pool;
}

let bundled: CertificatePool | undefined;

/** Node's bundled CAs, for systems that have none, such as small containers. */
export function runtimeAuthorities(): CertificatePool {
  const tls = builtin<typeof import("node:tls")>("node:tls");
  bundled ??= new CertificatePool((tls?.rootCertificates ?? []).flatMap(certificatesIn));
  return bundled;
}

function firstOf(paths: readonly string[]): Uint8Array[] {
  for (const path of paths) {
    const content = contentOf(path);
    if (content !== undefined) return [content];
  }
  return [];
}

interface Entry {
  readonly name: string;
  isSymbolicLink(): boolean;
}

/**
 * Directories have each certificate several times, under names for OpenSSL that lead to another one
 * in the same directory.
 */
function filesIn(directory: string): Uint8Array[] {
  const fs = builtin<typeof import("node:fs")>("node:fs");
  if (fs === undefined) return [];
  try {
    return fs
      .readdirSync(directory, { withFileTypes: true })
      .filter((entry: Entry) => !entry.isSymbolicLink() || fs.readlinkSync(`${directory}/${entry.name}`).includes("/"))
      .flatMap((entry: Entry) => contentOf(`${directory}/${entry.name}`) ?? []);
  } catch {
    return []; // It is not there, or not for us.
  }
}

function contentOf(path: string): Uint8Array | undefined {
  try {
    return builtin<typeof import("node:fs")>("node:fs")?.readFileSync(path);
  } catch {
    return undefined; // As above.
  }
}

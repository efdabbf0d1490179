/** Reads the cluster secrets, and decides which client URLs use TLS. */
import { readFileSync } from "node:fs";
import { resolve } from "node:path";
import { readSecretFile, readSecrets } from "../base/net/cluster-secret.ts";
import type { Report } from "./config-error.ts";
import type { SettingName, SettingValues } from "./settings.ts";

/** The secret replaces these. The client port can have certificates of its own, with `--cert-file`. */
const REPLACED: readonly SettingName[] = [
  "peer-cert-file",
  "peer-key-file",
  "peer-client-cert-file",
  "peer-client-key-file",
  "peer-trusted-ca-file",
  "peer-cert-allowed-cn",
  "peer-cert-allowed-hostname",
  "peer-auto-tls",
  "auto-tls",
];

/** Undefined without a secret. */
export function resolveSecrets(
  values: SettingValues,
  isGiven: (name: SettingName) => boolean,
  workingDirectory: string,
  problem: Report,
): readonly string[] | undefined {
  const { "cluster-secret": text, "cluster-secret-file": path } = values;
  // An empty secret is an error, because it usually comes from a variable that was not filled in.
  if (!isGiven("cluster-secret") && path === "") return undefined;
  const setting = path === "" ? "cluster-secret" : "cluster-secret-file";
  if (text !== "" && path !== "") problem(setting, "set either the cluster secret or --cluster-secret-file, not both");
  const isSet = (name: SettingName): boolean => values[name] !== false && String(values[name]) !== "";
  for (const name of [...REPLACED, ...(isSet("cert-file") ? [] : ["trusted-ca-file" as const])].filter(isSet)) {
    problem(name, `--${name} cannot be used with a cluster secret, which provides the certificates; remove one of them`);
  }
  const secrets = path === "" ? readSecrets(text) : readSecretFile(() => readFileSync(resolve(workingDirectory, path)));
  if (typeof secrets !== "string") return secrets;
  problem(setting, `the cluster secret ${secrets}`);
  return [];
}

/**
 * Peer URLs stay as they are, because member ids and the membership depend on them. The peer
 * transport follows `TlsIdentity.plaintext` instead.
 */
export function withSecuredClients(values: SettingValues, hasSecret: boolean): SettingValues {
  const hasCertificate = values["cert-file"] !== "" || values["auto-tls"];
  const secured = (urls: readonly string[]): string[] => urls.map((url) => url.replace(/^http:/, "https:"));
  const base = { ...values, "client-cert-auth": values["client-cert-auth"] || (hasSecret && !hasCertificate) };
  const listened = values["listen-client-urls"];
  if (values["allow-plaintext"] !== "none") {
    return hasSecret || hasCertificate ? { ...base, "listen-client-urls": [...listened, ...secured(listened)] } : values;
  }
  if (!hasSecret) return values;
  return {
    ...base,
    "listen-client-urls": secured(listened),
    "listen-client-http-urls": secured(values["listen-client-http-urls"]),
    "advertise-client-urls": secured(values["advertise-client-urls"]),
  };
}

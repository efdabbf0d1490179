/** Resolves the TLS settings by etcd's rules, and checks that the files exist and match. */
import type { SecureVersion } from "node:tls";
import { readTls, type TlsFile, type TlsSettings } from "../net/tls/files/certificate-reload.ts";
import { missingCipherSuites, opensslCiphers, suitHttp2, unknownCipherSuite } from "../net/tls/files/cipher-suites.ts";
import type { ConfigProblem, Report } from "./config-error.ts";
import type { ConfigNotice } from "./rules.ts";
import type { SettingName, SettingValues } from "./settings.ts";
import { isSecure, isSocketFile, type ParsedUrl } from "./urls.ts";

export interface ListenUrls {
  readonly peer: readonly ParsedUrl[];
  readonly client: readonly ParsedUrl[];
  readonly clientHttp: readonly ParsedUrl[];
  readonly metrics: readonly ParsedUrl[];
}

export interface ResolvedTls {
  /** For the listeners of clients and metrics; undefined when none of them speaks TLS. */
  readonly client: TlsSettings<SettingName> | undefined;
  /** For incoming and outgoing peer connections. Undefined without peer TLS settings. */
  readonly peer: TlsSettings<SettingName> | undefined;
  /** The validity of self-signed certificates, in years. */
  readonly selfSignedYears: number;
}

export interface TlsContext {
  readonly problem: Report;
  readonly notices: ConfigNotice[];
  readonly workingDirectory: string;
  readonly secrets?: readonly string[] | undefined;
}

export function resolveTls(values: SettingValues, listen: ListenUrls, context: TlsContext): ResolvedTls {
  checkVersions(values, context);
  return {
    peer: resolvePeer(values, listen.peer, context),
    client: resolveClient(values, listen, context),
    selfSignedYears: values["self-signed-cert-validity"],
  };
}

const VERSIONS: Readonly<Record<string, SecureVersion>> = { "TLS1.2": "TLSv1.2", "TLS1.3": "TLSv1.3" };

function checkVersions(values: SettingValues, context: TlsContext): void {
  const { problem } = context;
  const least = values["tls-min-version"];
  const most = values["tls-max-version"];
  const wrong = (version: string): string => `unexpected TLS version ${JSON.stringify(version)} (must be one of: TLS1.2, TLS1.3)`;
  if (least !== "" && VERSIONS[least] === undefined) problem("tls-min-version", wrong(least));
  if (most !== "" && VERSIONS[most] === undefined) problem("tls-max-version", wrong(most));
  if (least === "TLS1.3" && most === "TLS1.2") problem("tls-max-version", `min version (${least}) is greater than max version (${most})`);
  const suites = values["cipher-suites"];
  if (least === "TLS1.3" && suites.length > 0) problem("cipher-suites", "cipher suites cannot be configured when only TLS1.3 is enabled");
  const unknown = unknownCipherSuite(suites);
  if (unknown !== undefined) problem("cipher-suites", `unexpected TLS cipher suite ${JSON.stringify(unknown)}`, "start");
  const missing = missingCipherSuites(suites);
  if (missing.length === 0) return;
  if (missing.length < suites.length)
    warn(context, "leaving out cipher suites that this runtime does not have", { "cipher-suites": missing.join(",") });
  else problem("cipher-suites", `this runtime has none of the cipher suites ${missing.join(", ")}`, "start");
}

function resolveClient(values: SettingValues, listen: ListenUrls, context: TlsContext): TlsSettings<SettingName> | undefined {
  const { problem } = context;
  const [cert, key] = [fileOf(values, "cert-file"), fileOf(values, "key-file")];
  const given = cert !== undefined || key !== undefined;
  const demands = values["client-cert-auth"];
  const clients = [...listen.client, ...listen.clientHttp];
  const secrets = given ? undefined : context.secrets;
  for (const url of clients.filter((one) => !isSecure(one) && values["allow-plaintext"] === "none")) {
    const fields = { "client-url": url.text };
    if (given || values["auto-tls"])
      warn(context, "scheme is http or unix while key and cert files are present; ignoring key and cert files", fields);
    if (demands)
      warn(context, "scheme is http or unix while --client-cert-auth is enabled; ignoring client cert auth for this URL", fields);
  }
  const selfSigned = ownCertificate(values, "auto-tls", given, "client", context);
  const secure = [...clients, ...listen.metrics].some(isSecure);
  if (!secure) return undefined;
  if (!given && !selfSigned && secrets === undefined) {
    for (const [setting, urls] of [
      ["listen-client-urls", listen.client],
      ["listen-client-http-urls", listen.clientHttp],
    ] as const) {
      for (const url of urls.filter(isSecure))
        problem(setting, `TLS key/cert (--cert-file, --key-file) must be provided for client url ${url.text} with HTTPS scheme`, "start");
    }
    if (listen.metrics.some(isSecure))
      problem("listen-metrics-urls", "client TLS key/cert (--cert-file, --key-file) must be provided for metrics secure url", "start");
    return undefined;
  }
  if (!suitHttp2(values["cipher-suites"])) {
    problem(
      "cipher-suites",
      "http2: TLSConfig.CipherSuites is missing an HTTP/2-required AES_128_GCM_SHA256 cipher (need at least one of " +
        "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256 or TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256)",
      "start",
    );
  }
  const ca = fileOf(values, "trusted-ca-file");
  return checked(
    {
      ...common(values),
      cert,
      key,
      clientCert: undefined,
      clientKey: undefined,
      ca,
      revoked: fileOf(values, "client-crl-file"),
      demandsCertificates: demands || ca !== undefined,
      allowedCommonNames: values["client-cert-allowed-cn"],
      allowedHostnames: values["client-cert-allowed-hostname"],
      checksAddresses: false,
      secrets,
      selfSigned,
    },
    ["client-cert-allowed-cn", "client-cert-allowed-hostname"],
    context,
  );
}

function resolvePeer(values: SettingValues, listen: readonly ParsedUrl[], context: TlsContext): TlsSettings<SettingName> | undefined {
  const [cert, key] = [fileOf(values, "peer-cert-file"), fileOf(values, "peer-key-file")];
  const given = cert !== undefined || key !== undefined;
  const demands = values["peer-client-cert-auth"];
  const { secrets } = context;
  const plaintext = values["allow-plaintext"] === "all" ? "allowed" : secrets === undefined ? undefined : "rejected";
  for (const url of listen.filter((one) => !isSecure(one) && plaintext === undefined)) {
    const fields = { "peer-url": url.text };
    if (given || values["peer-auto-tls"])
      warn(context, "scheme is HTTP while key and cert files are present; ignoring key and cert files", fields);
    if (demands) warn(context, "scheme is HTTP while --peer-client-cert-auth is enabled; ignoring client cert auth for this URL", fields);
  }
  const selfSigned = ownCertificate(values, "peer-auto-tls", given, "peer", context);
  const hasCertificate = given || selfSigned || secrets !== undefined;
  if (!hasCertificate) {
    for (const url of listen.filter(isSecure)) {
      const address = isSocketFile(url) ? url.host : `${url.host.includes(":") ? `[${url.host}]` : url.host}:${url.port}`;
      context.problem("listen-peer-urls", `cannot listen on TLS for ${address}: KeyFile and CertFile are not presented`, "start");
    }
  }
  const unverified = selfSigned && (demands || values["peer-trusted-ca-file"] !== "");
  if (unverified) warn(context, "certificates that members make for themselves cannot be verified; ignoring --peer-client-cert-auth", {});
  const ca = selfSigned ? undefined : fileOf(values, "peer-trusted-ca-file");
  // Without any of it, peers with https URLs are dialled as any other server is.
  if (!hasCertificate && ca === undefined) return undefined;
  return checked(
    {
      ...common(values),
      cert,
      key,
      clientCert: fileOf(values, "peer-client-cert-file"),
      clientKey: fileOf(values, "peer-client-key-file"),
      ca,
      revoked: fileOf(values, "peer-crl-file"),
      demandsCertificates: !selfSigned && (demands || ca !== undefined),
      allowedCommonNames: values["peer-cert-allowed-cn"],
      allowedHostnames: values["peer-cert-allowed-hostname"],
      checksAddresses: !values["peer-skip-client-san-verification"],
      secrets,
      plaintext: hasCertificate ? plaintext : undefined,
      selfSigned,
    },
    ["peer-cert-allowed-cn", "peer-cert-allowed-hostname"],
    context,
  );
}

/** Whether to generate a self-signed certificate. A given certificate takes precedence. */
function ownCertificate(
  values: SettingValues,
  setting: "auto-tls" | "peer-auto-tls",
  given: boolean,
  side: "client" | "peer",
  context: TlsContext,
): boolean {
  if (!values[setting]) return false;
  if (given) {
    warn(context, `ignoring ${side} auto TLS since certs given`, {});
    return false;
  }
  if (values["self-signed-cert-validity"] === 0)
    context.problem("self-signed-cert-validity", "selfSignedCertValidity is invalid,it should be greater than 0", "start");
  return true;
}

/** The rules for pairs and lists, then the files themselves. */
function checked(
  settings: TlsSettings<SettingName>,
  [names, hosts]: readonly [SettingName, SettingName],
  context: TlsContext,
): TlsSettings<SettingName> {
  const { cert, key, clientCert, clientKey, allowedCommonNames, allowedHostnames } = settings;
  const problems: ConfigProblem[] = [];
  const problem = (setting: SettingName, message: string): void => {
    problems.push({ setting, message });
    context.problem(setting, message, "start");
  };
  const one = cert ?? key;
  if (one !== undefined && (cert === undefined || key === undefined))
    problem(one.setting, `KeyFile and CertFile must both be present[key: ${pathOf(key)}, cert: ${pathOf(cert)}]`);
  const client = clientCert ?? clientKey;
  if (client !== undefined && (clientCert === undefined || clientKey === undefined)) {
    const pair = `key: ${pathOf(clientKey)}, cert: ${pathOf(clientCert)}]`;
    problem(client.setting, `ClientKeyFile and ClientCertFile must both be present or both absent: ${pair}`);
  }
  if (allowedCommonNames.length > 0 && allowedHostnames.length > 0) {
    const lists = `cns=${quoted(allowedCommonNames)}, hostnames=${quoted(allowedHostnames)}`;
    problem(hosts, `AllowedCNs and AllowedHostnames are mutually exclusive (${lists})`);
  }
  if ((allowedCommonNames.length > 0 || allowedHostnames.length > 0) && !settings.demandsCertificates) {
    warn(context, "the allowed CN or hostname list has no effect because client certificates are not required", {
      setting: allowedCommonNames.length > 0 ? names : hosts,
    });
  }
  const onExpired = ({ setting }: TlsFile<SettingName>, error: string): void => {
    // A single node never uses its peer certificate, and the membership is not known yet.
    if (setting === "cert-file") problem(setting, error);
    else warn(context, "the peer certificate has expired; other members reject it until the file is replaced", { error });
  };
  if (problems.length === 0) readTls(settings, context.workingDirectory, problem, onExpired);
  return settings;
}

function common(values: SettingValues): Pick<TlsSettings<SettingName>, "minVersion" | "maxVersion" | "ciphers"> {
  return {
    minVersion: VERSIONS[values["tls-min-version"]] ?? "TLSv1.2",
    maxVersion: VERSIONS[values["tls-max-version"]] ?? "TLSv1.3",
    ciphers: opensslCiphers(values["cipher-suites"]),
  };
}

type FileSetting = { [Name in SettingName]: SettingValues[Name] extends string | Uint8Array ? Name : never }[SettingName];

function fileOf(values: SettingValues, setting: FileSetting): TlsFile<SettingName> | undefined {
  const value = values[setting];
  return value === "" ? undefined : { setting, value };
}

function pathOf(file: TlsFile<SettingName> | undefined): string {
  return typeof file?.value === "string" ? file.value : file === undefined ? "" : "(given)";
}

/** A list as Go prints it. */
function quoted(texts: readonly string[]): string {
  return `[${texts.map((text) => JSON.stringify(text)).join(" ")}]`;
}

function warn({ notices }: TlsContext, message: string, fields: ConfigNotice["fields"]): void {
  notices.push({ level: "warn", message, fields });
}

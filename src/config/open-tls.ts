/** Creates the TLS identities of a member's ports from its settings. */
import { networkInterfaces } from "node:os";
import { join } from "node:path";
import type { Logger } from "../base/logger.ts";
import { ReloadingIdentity, type TlsFile, type TlsSettings } from "../net/tls/files/certificate-reload.ts";
import { behindName, type TlsIdentity } from "../net/tls/index.ts";
import { type EtcdConfig, type ResolvedConfig, resolveConfig } from "./config.ts";
import { isSocketFile, parseUrl } from "./urls.ts";

export interface OpenedTls {
  readonly client: TlsIdentity | undefined;
  readonly peer: TlsIdentity | undefined;
}

/** Also generates self-signed certificates if they are configured and missing. */
export async function openTls(config: ResolvedConfig, logger: Logger, only?: "client"): Promise<OpenedTls> {
  const { tls, listen, workingDirectory } = config;
  const open = async (
    side: "client" | "peer",
    settings: TlsSettings | undefined,
    urls: ResolvedConfig["listen"]["peer"],
  ): Promise<TlsIdentity | undefined> => {
    if (settings === undefined) return undefined;
    logger.info({ "tls-info": describe(settings) }, `starting with ${side} TLS`);
    if (settings.secrets !== undefined) {
      const { secretIdentity } = await import("../net/tls/secret/member.ts");
      const files = new ReloadingIdentity(settings, workingDirectory, logger);
      return secretIdentity(settings, { purpose: side, hosts: side === "peer" ? [] : clientHosts(config, urls), files });
    }
    if (!settings.selfSigned) return new ReloadingIdentity(settings, workingDirectory, logger);
    // Loaded on demand, because it is rarely used.
    const { selfSigned } = await import("../net/tls/files/self-signed.ts");
    const pair = await selfSigned({
      directory: config.server.inMemory ? undefined : join(config.server.dataDirectory, "fixtures", side),
      hosts: urls.map((url) => (url.kind === "tcp" ? url.host : "localhost")),
      years: tls.selfSignedYears,
      logger,
    });
    return new ReloadingIdentity({ ...settings, ...pair }, workingDirectory, logger);
  };
  return {
    peer: only === "client" ? undefined : await open("peer", tls.peer, listen.peer),
    client: await open("client", tls.client, [...listen.client, ...listen.clientHttp, ...listen.metrics]),
  };
}

/** `dnsUrl`: see `ReplicaConfig.dns`. */
export async function openMemberTls(config: ResolvedConfig, logger: Logger, dnsUrl: string | undefined): Promise<OpenedTls> {
  const { client, peer } = await openTls(config, logger);
  const [own] = config.server.initialAdvertisePeerUrls;
  return { client, peer: peer && dnsUrl && own ? behindName(peer, parseUrl(dnsUrl).host, parseUrl(own).host) : peer };
}

function clientHosts({ server }: ResolvedConfig, urls: ResolvedConfig["listen"]["client"]): string[] {
  const advertised = server.advertiseClientUrls.map(parseUrl).flatMap((url) => (isSocketFile(url) ? [] : url.host));
  const all = (): string[] => Object.values(networkInterfaces()).flatMap((list = []) => list.map(({ address }) => address));
  const listened = urls.flatMap((url) => (url.kind === "unix" ? [] : url.host === "0.0.0.0" || url.host === "::" ? all() : url.host));
  // A forwarded port is reached on loopback.
  return [...new Set(["localhost", "127.0.0.1", "::1", ...advertised, ...listened])];
}

/** In etcd's form. What was given as contents is not shown. */
function describe({ cert, key, clientCert, clientKey, ca, revoked, demandsCertificates, secrets }: TlsSettings): string {
  if (secrets !== undefined) return `cluster-secrets = ${secrets.length}, client-cert-auth = true`;
  const path = (file: TlsFile | undefined): string => (typeof file?.value === "string" ? file.value : file === undefined ? "" : "(given)");
  return (
    `cert = ${path(cert)}, key = ${path(key)}, client-cert=${path(clientCert)}, client-key=${path(clientKey)}, trusted-ca = ${path(ca)}, ` +
    `client-cert-auth = ${demandsCertificates}, crl-file = ${path(revoked)}`
  );
}

/** The TLS settings of a proxy's listener. They mean the same as for a member's client port. */
export interface ListenerTlsSettings
  extends Pick<
    EtcdConfig,
    | "certFile"
    | "keyFile"
    | "trustedCaFile"
    | "clientCrlFile"
    | "autoTls"
    | "selfSignedCertValidity"
    | "cipherSuites"
    | "tlsMinVersion"
    | "tlsMaxVersion"
  > {
  /** The directory for a generated certificate. */
  readonly dataDir: string;
  readonly host: string;
}

/** Undefined: without TLS. @throws ConfigError */
export async function openListenerTls({ host, ...settings }: ListenerTlsSettings, logger: Logger): Promise<TlsIdentity | undefined> {
  const { certFile = "", keyFile = "", trustedCaFile = "", autoTls = false } = settings;
  const secure = certFile !== "" || keyFile !== "" || trustedCaFile !== "" || autoTls;
  const listenClientUrls = `${secure ? "https" : "http"}://${host.includes(":") ? `[${host}]` : host}:0`;
  const config = resolveConfig({ name: "proxy", listenPeerUrls: [], listenClientUrls, ...settings });
  return secure ? (await openTls(config, logger)).client : undefined;
}

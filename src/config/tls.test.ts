import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, describe, expect, it } from "vitest";
import { store, TestAuthority } from "../../test/support/certificates.ts";
import { ConfigError, type EtcdConfig, resolveConfig } from "./config.ts";

const directory = mkdtempSync(join(tmpdir(), "holdfast-config-tls-"));
const authority = new TestAuthority();
store(directory, "server", authority.issue());
store(directory, "other", authority.issue());
store(directory, "expired", authority.issue({ from: -2, to: -1 }));
store(directory, "future", authority.issue({ from: 1 }));
writeFileSync(join(directory, "ca.crt"), authority.ca);
writeFileSync(join(directory, "text"), "nothing in particular\n");

afterAll(() => {
  rmSync(directory, { recursive: true, force: true });
});

const own = { certFile: "server.crt", keyFile: "server.key" } as const;
const peerOwn = { peerCertFile: "server.crt", peerKeyFile: "server.key" } as const;
const secure = { listenClientUrls: "https://127.0.0.1:1" } as const;
const securePeer = { listenPeerUrls: "https://127.0.0.1:2380" } as const;

function resolved(input: EtcdConfig) {
  return resolveConfig(input, { workingDirectory: directory, defaultHost: () => undefined });
}

function problems(input: EtcdConfig): readonly { setting: string; message: string }[] {
  try {
    resolved(input);
  } catch (error) {
    if (ConfigError.is(error)) return error.problems;
    throw error;
  }
  return [];
}

describe("TLS settings that cannot work", () => {
  it.each<[EtcdConfig, string]>([
    [secure, "TLS key/cert (--cert-file, --key-file) must be provided for client url https://127.0.0.1:1 with HTTPS scheme"],
    [
      { listenClientHttpUrls: "https://127.0.0.1:1" },
      "TLS key/cert (--cert-file, --key-file) must be provided for client url https://127.0.0.1:1 with HTTPS scheme",
    ],
    [{ listenMetricsUrls: "https://127.0.0.1:1" }, "client TLS key/cert (--cert-file, --key-file) must be provided for metrics secure url"],
    [securePeer, "cannot listen on TLS for 127.0.0.1:2380: KeyFile and CertFile are not presented"],
    [{ ...secure, certFile: "server.crt" }, "KeyFile and CertFile must both be present[key: , cert: server.crt]"],
    [{ ...securePeer, peerKeyFile: "server.key" }, "KeyFile and CertFile must both be present[key: server.key, cert: ]"],
    [{ ...secure, ...own, certFile: "nope.crt" }, "open nope.crt: no such file or directory"],
    [{ ...secure, ...own, keyFile: "." }, "read .: is a directory"],
    [{ ...secure, ...own, certFile: "text" }, "tls: failed to find any PEM data in certificate input (--cert-file text)"],
    [{ ...secure, ...own, keyFile: "text" }, "tls: failed to find any PEM data in key input (--key-file text)"],
    [{ ...secure, ...own, keyFile: "server.crt" }, "tls: failed to parse private key (--key-file server.crt)"],
    [
      { ...secure, ...own, keyFile: "other.key" },
      "tls: private key does not match public key (--cert-file server.crt, --key-file other.key)",
    ],
    [{ ...secure, ...own, trustedCaFile: "nope" }, "open nope: no such file or directory"],
    [{ ...secure, ...own, trustedCaFile: "text" }, "x509: no CA certificate in --trusted-ca-file text"],
    [{ ...secure, ...own, clientCrlFile: "nope" }, "open nope: no such file or directory"],
    [{ ...secure, ...own, clientCrlFile: "text" }, "x509: malformed crl (--client-crl-file text)"],
    [{ ...secure, ...own, clientCrlFile: "server.crt" }, "x509: malformed crl (--client-crl-file server.crt)"],
    [
      { ...securePeer, ...peerOwn, peerClientCertFile: "other.crt" },
      "ClientKeyFile and ClientCertFile must both be present or both absent: key: , cert: other.crt]",
    ],
    [
      { ...securePeer, ...peerOwn, peerCertAllowedCn: ["a", "c"], peerCertAllowedHostname: "b", peerClientCertAuth: true },
      'AllowedCNs and AllowedHostnames are mutually exclusive (cns=["a" "c"], hostnames=["b"])',
    ],
    [{ tlsMinVersion: "TLS1.1" }, 'unexpected TLS version "TLS1.1" (must be one of: TLS1.2, TLS1.3)'],
    [{ tlsMinVersion: "TLS1.3", tlsMaxVersion: "TLS1.2" }, "min version (TLS1.3) is greater than max version (TLS1.2)"],
    [
      { tlsMinVersion: "TLS1.3", cipherSuites: "TLS_RSA_WITH_AES_128_CBC_SHA" },
      "cipher suites cannot be configured when only TLS1.3 is enabled",
    ],
    [{ cipherSuites: "FOO" }, 'unexpected TLS cipher suite "FOO"'],
    [{ cipherSuites: "TLS_RSA_WITH_RC4_128_SHA" }, "this runtime has none of the cipher suites TLS_RSA_WITH_RC4_128_SHA"],
    [
      { ...secure, ...own, cipherSuites: "TLS_AES_128_GCM_SHA256" },
      "http2: TLSConfig.CipherSuites is missing an HTTP/2-required AES_128_GCM_SHA256 cipher (need at least one of " +
        "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256 or TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256)",
    ],
    [{ ...secure, autoTls: true, selfSignedCertValidity: 0 }, "selfSignedCertValidity is invalid,it should be greater than 0"],
    [{ certFile: 5 as unknown as string }, "invalid value for --cert-file: must be a path, bytes or a text in PEM"],
  ])("%j: %s", (input, message) => {
    expect(problems(input).map((problem) => problem.message)).toEqual([message]);
  });

  it("are reported together, each with the setting that caused it", () => {
    const input: EtcdConfig = {
      ...{ ...secure, ...securePeer, certFile: "expired.crt", keyFile: "expired.key", trustedCaFile: "text" },
      ...{ peerCertFile: "nope", peerKeyFile: "text", electionTimeout: 1 },
    };
    expect(problems(input).map(({ setting }) => setting)).toEqual(["election-timeout", "peer-cert-file", "cert-file", "trusted-ca-file"]);
    expect(problems(input)[2]?.message).toMatch(
      /^x509: certificate has expired or is not yet valid: current time \S+Z is after \S+Z \(--cert-file expired\.crt\)$/,
    );
  });

  it("never print inline certificates or keys", () => {
    const [problem] = problems({ ...secure, certFile: authority.issue().cert, keyFile: authority.issue().key });
    expect(problem?.message).toBe("tls: private key does not match public key (--cert-file, --key-file)");
  });
});

describe("TLS settings that work", () => {
  it.each<[string, EtcdConfig, readonly string[]]>([
    [
      "certificates without a port for them",
      { certFile: "nope" },
      ["scheme is http or unix while key and cert files are present; ignoring key and cert files"],
    ],
    ["certificates of one's own and made ones", { ...secure, ...own, autoTls: true }, ["ignoring client auto TLS since certs given"]],
    [
      "peers with made certificates that are asked for others",
      { ...securePeer, peerAutoTls: true, peerClientCertAuth: true },
      ["certificates that members make for themselves cannot be verified; ignoring --peer-client-cert-auth"],
    ],
    ["a certificate that is valid soon", { ...secure, certFile: "future.crt", keyFile: "future.key" }, []],
    [
      "names allowed to nobody",
      { ...secure, ...own, clientCertAllowedHostname: "a" },
      ["the allowed CN or hostname list has no effect because client certificates are not required"],
    ],
    ["peers over TLS that are only dialled", { peerTrustedCaFile: "ca.crt", initialCluster: "default=https://h:1" }, []],
    [
      "cipher suites of which one is not there",
      {
        ...secure,
        ...own,
        cipherSuites: "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,TLS_RSA_WITH_RC4_128_SHA,TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305",
      },
      ["leaving out cipher suites that this runtime does not have"],
    ],
    ["cipher suites", { ...secure, ...own, cipherSuites: ["TLS_AES_128_GCM_SHA256", "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256"] }, []],
  ])("%s", (_, input, warnings) => {
    const usual = new Set(resolved({ listenClientUrls: "http://127.0.0.1:1" }).notices.map(({ message }) => message));
    expect(
      resolved(input)
        .notices.map(({ message }) => message)
        .filter((message) => !usual.has(message)),
    ).toEqual(warnings);
  });

  it("require client certificates when a CA is configured", () => {
    expect(resolved({ ...secure, ...own, trustedCaFile: "ca.crt" }).tls.client?.demandsCertificates).toBe(true);
    expect(resolved({ ...secure, ...own }).tls.client?.demandsCertificates).toBe(false);
    expect(resolved({}).tls).toMatchObject({ client: undefined, peer: undefined });
  });
});

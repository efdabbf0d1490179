import { expect, test } from "vitest";
import { silentLogger } from "../../base/logger.ts";
import { type EtcdConfig, resolveConfig } from "../../config/config.ts";
import { openTls } from "../../config/open-tls.ts";
import { issueClientCertificate } from "../../net/tls/secret/client.ts";
import { exposureOf, openClientPort, openPeerPort, plaintextWarning } from "./exposure.ts";

const clusterSecret = "a".repeat(32);
const { ca, cert, key } = issueClientCertificate([clusterSecret]);
const urls = (base: string): EtcdConfig => ({ listenClientUrls: `${base}:2379`, listenPeerUrls: `${base}:2380` });
const FILES = { ...urls("https://192.0.2.1"), certFile: cert, keyFile: key, peerCertFile: cert, peerKeyFile: key };
const ONE_CA = { ...FILES, trustedCaFile: ca, peerTrustedCaFile: ca };

test.each<[string, EtcdConfig, string | undefined, boolean]>([
  ["loopback", urls("http://127.0.0.1"), undefined, false],
  ["plaintext", {}, "anyone", true],
  ["insecure", { insecure: true }, undefined, false],
  ["a secret", { clusterSecret }, undefined, false],
  ["a secret during the move", { clusterSecret, allowPlaintext: "all" }, "anyone", true],
  ["a secret and plaintext clients", { clusterSecret, allowPlaintext: "clients" }, undefined, true],
  ["certificates without a CA", FILES, "anyone", true],
  ["one CA", ONE_CA, "clients", false],
  ["one CA and an allowed name", { ...ONE_CA, peerCertAllowedCn: "member" }, undefined, false],
  ["two CAs", { ...ONE_CA, trustedCaFile: issueClientCertificate(["b"]).ca }, undefined, false],
])("reports the open ports with %s", async (_, settings, peers, clients) => {
  const config = resolveConfig({ ...urls("http://192.0.2.1"), ...settings });
  const ports = { config, tls: await openTls(config, silentLogger) };
  expect(exposureOf(ports, true)).toEqual({ peers, clients: false });
  expect([exposureOf(ports, false).clients, plaintextWarning(ports, false) !== undefined]).toEqual([clients, clients]);
});

const PLAIN_CLIENTS = { clusterSecret, allowPlaintext: "clients" } as const;

test.each<[string, EtcdConfig, string[]]>([
  ["IPv4 loopback", urls("http://127.0.0.2"), []],
  ["IPv6 loopback", urls("http://[::1]"), []],
  ["localhost", urls("http://localhost"), []],
  ["an address", {}, ["peer", "client"]],
  ["the IPv4 wildcard", urls("http://0.0.0.0"), ["peer", "client"]],
  [
    "the IPv6 wildcard",
    { ...urls("http://[::]"), advertiseClientUrls: "http://[::1]:2379", initialAdvertisePeerUrls: "http://[::1]:2380" },
    ["peer", "client"],
  ],
  ["only the HTTP port", { ...urls("http://127.0.0.1"), listenClientHttpUrls: "http://0.0.0.0:2381" }, ["client"]],
  ["insecure", { insecure: true }, []],
  ["a secret", { clusterSecret }, []],
  ["a secret and a client certificate file", { clusterSecret, certFile: cert, keyFile: key }, ["client"]],
  ["a secret during the move", { clusterSecret, allowPlaintext: "all" }, []],
  ["a secret and plaintext clients", PLAIN_CLIENTS, []],
  ["plaintext clients and an unset secret", { ...PLAIN_CLIENTS, clusterSecret: undefined }, ["peer"]],
  ["certificates without a CA", FILES, ["peer", "client"]],
  ["one CA", ONE_CA, []],
])("finds the ports that the user has not asked to open with %s", async (_, settings, expected) => {
  const config = resolveConfig({ ...urls("http://192.0.2.1"), ...settings });
  const ports = { config, tls: await openTls(config, silentLogger) };
  const problems = [openPeerPort(ports), openClientPort(ports)];
  expect(problems.flatMap((problem) => problem?.message.split(" ")[1] ?? [])).toEqual(expected);
});

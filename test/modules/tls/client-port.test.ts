/**
 * The client port over TLS: who gets in, what they speak there, who they are, and what happens when
 * certificates change.
 */

import { once } from "node:events";
import { mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { connect as connectTls } from "node:tls";
import { Etcd3 } from "etcd3";
import { afterAll, describe, expect, it } from "vitest";
import { grpc } from "../../../src/client/grpc/index.ts";
import { createClient } from "../../../src/client/index.ts";
import { store, TestAuthority, type TestCertificate } from "../../support/certificates.ts";
import { freePorts } from "../../support/free-ports.ts";
import { ORACLE_ETCD, ORACLE_MISSING } from "../../support/oracle-etcd.ts";
import { etcdKind, ServerProcess } from "../../support/server-process.ts";
import { eventually } from "../../support/waiting.ts";
import { failureOf } from "../client/support.ts";
import { Frame, H2Client } from "../transports/grpc/h2-client.ts";
import { ask, say, secureMember } from "./support.ts";

const directory = mkdtempSync(join(tmpdir(), "holdfast-tls-"));
const authority = new TestAuthority();
const { ca } = authority;
const own = store(directory, "server", authority.issue({ commonName: "server" }));
const files = { certFile: own.cert, keyFile: own.key };
const caFile = join(directory, "ca.crt");
writeFileSync(caFile, ca);

afterAll(() => {
  rmSync(directory, { recursive: true, force: true });
});

describe("a client port with a certificate", () => {
  it("serves JSON and gRPC, also to clients without ALPN", async () => {
    await using member = await secureMember({ ...files, listenMetricsUrls: "https://127.0.0.1:0" });
    const { url, port } = member;
    expect((await ask(`${url}/version`, { ca })).text).toMatch(/^\{"etcdserver":/);
    // It offers HTTP/2 and does not speak it.
    const put = await ask(`${url}/v3/kv/put`, { ca, ALPNProtocols: ["h2", "http/1.1"] }, { key: "YQ==", value: "Yg==" });
    expect(put).toMatchObject({ status: 200, text: expect.stringContaining('"revision":"2"') });
    await using client = createClient({ endpoints: [url], transport: grpc({ tls: { ca } }) });
    expect((await client.get("a"))?.value).toBe("b");
    const watch = client.watch("a", { fromRevision: 2 });
    expect((await watch.next()).value?.events[0]?.type).toBe("put");

    // Its gRPC library would send the IP address as the server name, which Node 26 rejects.
    const grpcOptions = { "grpc.ssl_target_name_override": "localhost" };
    const etcd3 = new Etcd3({ hosts: url, credentials: { rootCertificate: Buffer.from(ca) }, grpcOptions });
    expect(await etcd3.get("a").string()).toBe("b");
    etcd3.close();

    expect((await say(port, { ca }, "GET /health HTTP/1.1\r\nHost: a\r\n\r\n")).toString()).toMatch(/^HTTP\/1\.1 200 OK\r\n/);
    // The server's first frame: its settings.
    expect((await say(port, { ca }, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0"))[3]).toBe(4);
    expect(member.lines.filter(({ message }) => message === "serving client traffic securely")).toHaveLength(1);
    expect(member.refusals()).toEqual([]);
  });

  it("acknowledges as many pings as a client sends, as etcd's does, unless it is for gRPC alone", async () => {
    const pingOften = async (port: number): Promise<string> => {
      const socket = connectTls({ ca, host: "127.0.0.1", port, ALPNProtocols: ["h2"] });
      await once(socket, "secureConnect");
      await using client = new H2Client(port, { socket });
      for (let i = 1; i <= 20 && client.goAway === undefined; i++) {
        client.ping();
        await client.until(() => client.goAway !== undefined || client.count(Frame.PING) === i);
      }
      return client.goAway?.debug ?? "answered";
    };
    await using member = await secureMember(files);
    expect(await pingOften(member.port)).toBe("answered");
    await using split = await secureMember({ ...files, listenClientHttpUrls: "https://127.0.0.1:0" });
    expect(await pingOften(split.port)).toBe("too_many_pings");
  });

  it("carries large values in both directions over both protocols", async () => {
    await using member = await secureMember(files);
    const value = "0123456789".repeat(140_000);
    await using overGrpc = createClient({ endpoints: [member.url], transport: grpc({ tls: { ca } }) });
    for (let i = 0; i < 8; i += 1) await overGrpc.put(`large/${i}`, value);
    const { kvs } = await overGrpc.range("large/", { prefix: true });
    expect(kvs.every((pair) => pair.value === value)).toBe(true);
    const { text } = await ask(`${member.url}/v3/kv/range`, { ca }, { key: "bGFyZ2Uv", range_end: "bGFyZ2Uw" });
    const answer = JSON.parse(text) as { kvs: { value: string }[] };
    expect(answer.kvs.map((pair) => Buffer.from(pair.value, "base64").toString() === value)).toEqual(new Array(8).fill(true));
  });

  it("works beside plaintext ports, and warns that they do not use the certificate", async () => {
    await using member = await secureMember({
      ...files,
      clientCertAuth: true,
      listenClientUrls: ["https://127.0.0.1:0", "http://127.0.0.1:0"],
    });
    const [plain = ""] = member.server.clientUrls.filter((url) => url.startsWith("http://"));
    expect((await fetch(`${plain}/health`)).status).toBe(200);
    expect(member.lines.filter(({ level }) => level === "warn").map(({ message }) => message)).toEqual(
      expect.arrayContaining([
        "scheme is http or unix while key and cert files are present; ignoring key and cert files",
        "scheme is http or unix while --client-cert-auth is enabled; ignoring client cert auth for this URL",
      ]),
    );
  });

  it("closes connections that speak no TLS", async () => {
    await using member = await secureMember(files);
    const probe = connect(member.port, "127.0.0.1");
    await new Promise((resolve) => probe.once("connect", resolve));
    await new Promise((resolve) => probe.once("close", resolve).end());
    const plain = await failureOf(fetch(member.url.replace("https", "http")));
    expect(plain.message).toBe("fetch failed");
    await eventually("it is logged", () => member.refusals().length > 0);
    expect(member.refusals()).toEqual(["tls: first record does not look like a TLS handshake"]);
  });

  it("uses renewed certificates from the next connection on, but not half of a pair", async () => {
    const paths = store(directory, "renewed", authority.issue());
    await using member = await secureMember({ certFile: paths.cert, keyFile: paths.key });
    const served = async (): Promise<string> => (await ask(`${member.url}/health`, { ca })).serial;
    const first = await served();
    expect(await served()).toBe(first);
    const next = authority.issue();
    const { cert, key } = store(directory, "next", next);
    renameSync(cert, paths.cert);
    expect(await served()).toBe(first);
    renameSync(key, paths.key);
    expect(await served()).toBe(next.serial.toString(16).padStart(16, "0"));
    expect(member.lines.map(({ message }) => message)).toEqual(
      expect.arrayContaining(["certificate reload failed; keeping the previous certificates", "reloaded the changed certificates"]),
    );
  });

  it("generates a self-signed one on request, and reuses it", async () => {
    const dataDir = join(directory, "auto");
    const url = `unixs://${join(directory, "member.sock")}`;
    const serials = new Set<string>();
    for (let start = 0; start < 2; start += 1) {
      await using member = await secureMember({ autoTls: true, inMemory: false, dataDir, listenClientUrls: ["https://127.0.0.1:0", url] });
      const made = readFileSync(join(dataDir, "fixtures/client/cert.pem"), "utf8");
      const [tcp = ""] = member.server.clientUrls;
      serials.add((await ask(`${tcp}/health`, { ca: made })).serial);
      // A socket file has no name; the certificate's is localhost.
      await using client = createClient({ endpoints: [url], transport: grpc(), tls: { ca: made, serverName: "localhost" } });
      await client.put("a", String(start));
      expect((await client.get("a"))?.version).toBe(start + 1);
    }
    expect(serials.size).toBe(1);
  });

  it("speaks the versions and the cipher suites that it is allowed to, and no others", async () => {
    const suite = "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384";
    const allowed = ["TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256", suite];
    await using old = await secureMember({ ...files, tlsMaxVersion: "TLS1.2", cipherSuites: allowed });
    const socket = connectTls({
      ca,
      host: "127.0.0.1",
      port: old.port,
      ciphers: "ECDHE-ECDSA-AES256-GCM-SHA384:ECDHE-ECDSA-CHACHA20-POLY1305",
    });
    await once(socket, "secureConnect");
    expect([socket.getProtocol(), socket.getCipher().standardName]).toEqual(["TLSv1.2", suite]);
    socket.destroy();
    await expect(ask(`${old.url}/health`, { ca, minVersion: "TLSv1.3" })).rejects.toThrow();
    await expect(ask(`${old.url}/health`, { ca, ciphers: "ECDHE-ECDSA-CHACHA20-POLY1305" })).rejects.toThrow();
    await using recent = await secureMember({ ...files, tlsMinVersion: "TLS1.3" });
    await expect(ask(`${recent.url}/health`, { ca, maxVersion: "TLSv1.2" })).rejects.toThrow();
    expect((await ask(`${recent.url}/health`, { ca })).status).toBe(200);
    await eventually("the reasons are logged", () => old.refusals().length === 2 && recent.refusals().length === 1);
    const version = "tls: client offered only unsupported versions";
    expect([...old.refusals(), ...recent.refusals()]).toEqual([
      version,
      "tls: no cipher suite supported by both client and server",
      version,
    ]);
  });

  it("takes certificates as contents, too", async () => {
    const { cert, key } = authority.issue();
    await using member = await secureMember({ certFile: cert, keyFile: Buffer.from(key) });
    expect((await ask(`${member.url}/health`, { ca })).status).toBe(200);
  });
});

const clients = {
  good: authority.issue({ commonName: "alice", hosts: ["alice.example"], uses: ["client"] }),
  nobody: undefined,
  foreign: new TestAuthority("somebody else").issue({ commonName: "alice" }),
  expired: authority.issue({ commonName: "alice", from: -3, to: -2 }),
  server: authority.issue({ commonName: "alice", uses: ["server"] }),
  revoked: authority.issue({ commonName: "bob", hosts: ["alice.example"] }),
  unnamed: authority.issue({ commonName: "alice", hosts: ["carol.example"] }),
} satisfies Record<string, TestCertificate | undefined>;
const crlFile = join(directory, "revoked.crl");
writeFileSync(crlFile, authority.revoke(authority.issue(), clients.revoked));

/** Why each of them does not get in where clients have to show certificates. */
const REFUSALS: Readonly<Record<keyof typeof clients, string | undefined>> = {
  good: undefined,
  nobody: "tls: client didn't provide a certificate",
  foreign: "tls: failed to verify certificate: x509: certificate signed by unknown authority",
  expired: "tls: failed to verify certificate: x509: certificate has expired or is not yet valid",
  server: "tls: failed to verify certificate: x509: certificate specifies an incompatible key usage",
  revoked: `transport: certificate serial ${clients.revoked.serial.toString(16).padStart(16, "0")} revoked`,
  unnamed: "client certificate authentication failed",
};

/**
 * Knocks with each certificate at each URL and compares what happens, and what is logged, with
 * {@link REFUSALS}.
 */
async function knock(urls: readonly string[], refusals: () => readonly string[]): Promise<void> {
  for (const url of urls) {
    for (const [name, reason] of Object.entries(REFUSALS)) {
      const certificate = clients[name as keyof typeof clients];
      const before = refusals().length;
      const shown = certificate === undefined ? {} : { cert: certificate.cert, key: certificate.key };
      const outcome = await ask(`${url}/health`, { ca, ...shown }).then(
        ({ status }) => status,
        () => "refused",
      );
      expect([name, outcome]).toEqual([name, reason === undefined ? 200 : "refused"]);
      if (reason === undefined) continue;
      const logged = await eventually(`the refusal is logged of ${name}`, () => refusals()[before], 5000);
      // etcd adds the time to what has expired.
      expect([name, logged.slice(0, reason.length)]).toEqual([name, reason]);
    }
  }
}

describe("a client port that requests certificates", () => {
  it("accepts valid clients on every port, and logs why it rejects the others", async () => {
    const port = await freePorts(1);
    const metrics = `https://127.0.0.1:${port}`;
    await using member = await secureMember({
      ...{ ...files, trustedCaFile: caFile, clientCrlFile: crlFile, clientCertAllowedHostname: ["other.example", "alice.example"] },
      listenMetricsUrls: metrics,
    });
    await knock([member.url, metrics], member.refusals);
  });

  it("accepts and rejects the same clients as etcd", async (context) => {
    if (ORACLE_ETCD === undefined) return context.skip(ORACLE_MISSING);
    const port = await freePorts(2);
    const [url, peer] = [`https://127.0.0.1:${port}`, `http://127.0.0.1:${port + 1}`];
    const flags = [
      ...["--name", "tls", "--data-dir", join(directory, "etcd"), "--listen-client-urls", url, "--advertise-client-urls", url],
      ...["--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer, "--initial-cluster", `tls=${peer}`],
      ...["--cert-file", own.cert, "--key-file", own.key, "--trusted-ca-file", caFile],
      ...["--client-crl-file", crlFile, "--client-cert-allowed-hostname", "other.example,alice.example"],
    ];
    const etcd = new ServerProcess(etcdKind(ORACLE_ETCD), flags, join(directory, "etcd.log"));
    const refusals = (): string[] =>
      [...etcd.output().matchAll(/"rejected connection on client endpoint".*"error":("(?:[^"\\]|\\.)*")/g)].map(
        ([, text = ""]) => JSON.parse(text) as string,
      );
    try {
      const { cert, key } = clients.good;
      await eventually("etcd serves", async () => (await ask(`${url}/health`, { ca, cert, key })).status === 200, 20_000);
      await knock([url], refusals);
    } finally {
      await etcd.stop();
    }
  }, 60_000);

  it("checks each new connection, and rejects a certificate that was revoked meanwhile", async () => {
    const list = join(directory, "growing.crl");
    writeFileSync(list, authority.revoke());
    await using member = await secureMember({ ...files, trustedCaFile: caFile, clientCertAuth: true, clientCrlFile: list });
    const certificate = authority.issue({ commonName: "dave" });
    const shown = { ca, cert: certificate.cert, key: certificate.key };
    for (const maxVersion of ["TLSv1.2", "TLSv1.3"] as const) {
      let session: Buffer | undefined;
      for (let connection = 0; connection < 2; connection += 1) {
        const socket = connectTls({ ...shown, maxVersion, host: "127.0.0.1", port: member.port, session });
        socket.on("session", (latest) => {
          session = latest;
        });
        await once(socket, "secureConnect");
        // In a session that was taken up again nobody would show anything.
        expect(socket.isSessionReused()).toBe(false);
        socket.write("GET /health HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n");
        await new Promise((resolve) => socket.resume().once("close", resolve));
      }
    }
    writeFileSync(list, authority.revoke(certificate));
    await expect(ask(`${member.url}/health`, shown)).rejects.toThrow();
  });

  it("identifies only gRPC clients by the common name of their certificates", async () => {
    await using member = await secureMember({ ...files, trustedCaFile: caFile, clientCertAuth: true });
    const as = (commonName: string | undefined, credentials?: { username: string; password: string }) => {
      const { cert, key } = authority.issue(commonName === undefined ? {} : { commonName });
      return createClient({ endpoints: [member.url], transport: grpc({ tls: { ca, cert, key } }), credentials });
    };
    await using root = as("root");
    await using alice = as("alice");
    await using stranger = as("mallory");
    await using unnamed = as(undefined);
    await root.auth.addUser("root", "secret");
    await root.auth.grantRole("root", "root");
    await root.auth.addUser("alice", "hers");
    await root.auth.addRole("letters");
    await root.auth.grantPermission("letters", { type: "READWRITE", key: "a/", prefix: true });
    await root.auth.grantRole("alice", "letters");
    await root.auth.enable();

    await root.put("b", "1");
    await alice.put("a/1", "1");
    expect((await failureOf(alice.put("b", "2"))).reason).toBe("permission-denied");
    expect((await failureOf(stranger.put("a/1", "2"))).reason).toBe("permission-denied");
    expect((await failureOf(unnamed.get("a/1"))).reason).toBe("user-empty");
    // A token counts more than the certificate that it comes with.
    await using both = as("alice", { username: "root", password: "secret" });
    await both.put("b", "3");

    const { cert, key } = authority.issue({ commonName: "root" });
    expect(await ask(`${member.url}/v3/kv/range`, { ca, cert, key }, { key: "Yg==" })).toMatchObject({
      status: 400,
      text: "CommonName of client sending a request against gateway will be ignored and not used as expected\n",
    });
    expect((await ask(`${member.url}/version`, { ca, cert, key })).status).toBe(200);
    const nameless = authority.issue();
    expect((await ask(`${member.url}/v3/kv/range`, { ca, cert: nameless.cert, key: nameless.key }, { key: "Yg==" })).text).toContain(
      "etcdserver: user name is empty",
    );
  });
});

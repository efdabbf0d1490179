/**
 * Whom running members trust: authorities as Vault, cert-manager and corporate networks give them
 * out, for clients and between members. What is decided where: `src/net/tls`.
 */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createServer as createTlsServer } from "node:tls";
import { afterAll, describe, expect, it, onTestFinished } from "vitest";
import { grpc } from "../../../src/client/grpc/index.ts";
import { createClient, httpJson } from "../../../src/client/index.ts";
import type { EtcdConfig } from "../../../src/index.ts";
import { DEFAULT_TIMEOUTS, loopbackUrls, TestCluster } from "../../support/cluster.ts";
import { ExtendedUsage, makeAuthority, makeOdd, type OddCertificate, type OddParts, Usage } from "../../support/odd-certificates.ts";
import { failureOf } from "../client/support.ts";
import { ask, secureMember } from "./support.ts";

const directory = mkdtempSync(join(tmpdir(), "holdfast-trust-"));
afterAll(() => rmSync(directory, { recursive: true, force: true }));

const root = makeAuthority("Root");
const inter = makeAuthority("Intermediate", { by: root });
const here = { hosts: ["localhost"], addresses: [[127, 0, 0, 1]] };
const issue = (parts: OddParts = {}): OddCertificate => makeOdd({ name: "leaf", by: inter, ...here, ...parts });
const leaf = issue();
const chain = leaf.pem + inter.pem;

/** The system's authorities are those in this text until the test ends. */
function systemTrusts(pem: string): void {
  const file = join(directory, `system-${Math.random()}.crt`);
  writeFileSync(file, pem);
  const { SSL_CERT_FILE: before } = process.env;
  process.env.SSL_CERT_FILE = file;
  onTestFinished(() => {
    if (before === undefined) delete process.env.SSL_CERT_FILE;
    else process.env.SSL_CERT_FILE = before;
  });
}

describe("clients with certificates", () => {
  it("get in when the issuing intermediate CA alone is trusted, and only then", async () => {
    await using member = await secureMember({ certFile: chain, keyFile: leaf.keyPem, clientCertAuth: true, trustedCaFile: inter.pem });
    const knock = (shown: OddCertificate): Promise<number> =>
      ask(`${member.url}/health`, { ca: root.pem, cert: shown.pem, key: shown.keyPem }).then(
        ({ status }) => status,
        () => 0,
      );
    const { any, server } = ExtendedUsage;
    const good = [issue(), issue({ keyUsage: Usage.keyEncipherment }), issue({ extendedKeyUsages: [any] })];
    for (const one of good) expect(await knock(one)).toBe(200);
    const bad = [
      issue({ extendedKeyUsages: [server] }),
      issue({ by: root }),
      issue({ by: makeAuthority("Intermediate") }),
      issue({ to: -0.5 }),
    ];
    for (const one of bad) expect(await knock(one)).toBe(0);
    expect(member.refusals()).toHaveLength(bad.length);
  });

  it("are judged by the system's CAs where the member is given none", async () => {
    systemTrusts(root.pem);
    await using member = await secureMember({ certFile: chain, keyFile: leaf.keyPem, clientCertAuth: true });
    const knock = (cert: string, key: string): Promise<number> =>
      ask(`${member.url}/health`, { ca: root.pem, cert, key }).then(
        ({ status }) => status,
        () => 0,
      );
    expect(await knock(chain, leaf.keyPem)).toBe(200);
    const stranger = makeOdd({ name: "leaf", by: makeAuthority("Other"), ...here });
    expect(await knock(stranger.pem, stranger.keyPem)).toBe(0);
  });
});

describe("members find each other", () => {
  it.each<[string, EtcdConfig, string | undefined]>([
    ["with the issuing intermediate authority alone", { peerClientCertAuth: true, peerTrustedCaFile: inter.pem }, undefined],
    ["with the system's authorities", {}, root.pem],
  ])("%s", async (_, config, system) => {
    if (system !== undefined) systemTrusts(system);
    await using cluster = new TestCluster(["m0", "m1"], { peerUrl: await loopbackUrls(2, "https") });
    const tls = { peerCertFile: chain, peerKeyFile: leaf.keyPem, ...config };
    const servers = await cluster.startAll(cluster.names, { ...DEFAULT_TIMEOUTS, inMemory: true, ...tls });
    await servers[0]?.client.put("a", "1");
    expect((await servers[1]?.client.get("a"))?.value).toBe("1");
  });
});

describe.each([
  ["gRPC", grpc],
  ["HTTP/JSON", httpJson],
] as const)("a client over %s", (_, transport) => {
  it("trusts the system's CAs, and an intermediate one alone", async () => {
    await using member = await secureMember({ certFile: chain, keyFile: leaf.keyPem });
    await using lost = createClient({ endpoints: [member.url], transport: transport() });
    expect((await failureOf(lost.get("a"))).reason).toBe("certificate-refused");
    systemTrusts(root.pem);
    await using trusting = createClient({ endpoints: [member.url], transport: transport() });
    expect(await trusting.get("a")).toBeUndefined();
    await using narrow = createClient({ endpoints: [member.url], transport: transport(), tls: { ca: inter.pem } });
    expect(await narrow.get("a")).toBeUndefined();
  });

  it("trusts the system's CAs in all of its concurrent first calls", async () => {
    await using member = await secureMember({ certFile: chain, keyFile: leaf.keyPem });
    systemTrusts(root.pem);
    await using client = createClient({ endpoints: [member.url], transport: transport() });
    expect(await Promise.all(["a", "b", "c"].map((key) => client.get(key)))).toEqual([undefined, undefined, undefined]);
  });

  it("sends nothing to a server with an invalid certificate", async () => {
    const heard: string[] = [];
    const server = createTlsServer({ cert: chain, key: leaf.keyPem, ALPNProtocols: ["h2", "http/1.1"] }, (socket) => {
      socket.on("data", (data: Buffer) => heard.push(data.toString("latin1")));
      socket.on("error", () => undefined);
    });
    server.on("tlsClientError", () => undefined);
    await new Promise<void>((resolve) => void server.listen(0, "127.0.0.1", resolve));
    const { port } = server.address() as { port: number };
    await using client = createClient({
      ...{ endpoints: [`https://127.0.0.1:${port}`], transport: transport(), tls: { ca: makeAuthority("Other").pem } },
    });
    for (let i = 0; i < 5; i += 1) expect((await failureOf(client.put("secret", "value"))).reason).toBe("certificate-refused");
    await new Promise<void>((resolve) => void server.close(() => resolve()));
    expect(heard).toEqual([]);
  });
});

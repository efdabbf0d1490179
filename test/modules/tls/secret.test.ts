import { execFile } from "node:child_process";
import { X509Certificate } from "node:crypto";
import { readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { describe, expect, it, onTestFinished } from "vitest";
import { silentLogger } from "../../../src/base/logger.ts";
import { MEMBER_NAME, readSecretFile, readSecrets } from "../../../src/base/net/cluster-secret.ts";
import { grpc } from "../../../src/client/grpc/index.ts";
import { type ConnectOptions, createClient } from "../../../src/client/index.ts";
import { type ClosableFetch, nodeFetch } from "../../../src/client/transports/node-fetch.ts";
import { type EtcdConfig, type EtcdServer, startEtcd } from "../../../src/index.ts";
import { authoritiesIn, certificatesIn } from "../../../src/net/tls/authorities.ts";
import { issueClientCertificate } from "../../../src/net/tls/secret/client.ts";
import { Issuer } from "../../../src/net/tls/secret/issuer.ts";
import { verifyCertificates } from "../../../src/net/tls/verification.ts";
import { prepareBuild, ROOT } from "../../support/built.ts";
import { eventually } from "../../support/waiting.ts";
import { Deployment, LONG, read } from "../embed/deployment.ts";

const [OLD, NEW] = ["0123456789abcdef".repeat(4), "fedcba9876543210".repeat(4)];
const ANY_PORT = "http://127.0.0.1:0";
const run = promisify(execFile);

async function start(config: EtcdConfig): Promise<EtcdServer> {
  const member = await startEtcd({ inMemory: true, listenClientUrls: ANY_PORT, listenPeerUrls: ANY_PORT, bcryptCost: 4, ...config });
  onTestFinished(() => member.close());
  await member.ready;
  return member;
}

/** Resolves to "ok", or to the error's message. */
function tryPut(endpoint: string, options: Partial<ConnectOptions>): Promise<string> {
  const client = createClient({ endpoints: [endpoint], ...options });
  onTestFinished(() => client.close());
  return client.put("k", "v", { retry: "never" }).then(() => "ok", String);
}

async function enableAuthentication({ client: { auth } }: EtcdServer): Promise<void> {
  await auth.addUser("root", "password");
  await auth.grantRole("root", "root");
  await auth.enable();
}

describe("reading secrets", () => {
  it.each([
    ["CRLF and a BOM", Buffer.from(`\uFEFF${OLD}\r\n${NEW}\r\n`)],
    ["UTF-16", Buffer.from(`\uFEFF${OLD}\r\n${NEW}`, "utf16le")],
    ["a long comment", Buffer.from(`# the first secret is dropped after the next deploy\r${OLD}\r${NEW}`)],
    ["quotes and a comma", Buffer.from(`"${OLD}, ${NEW}"`)],
  ])("accepts a file with %s", (_, bytes) => expect(readSecretFile(() => bytes)).toEqual([OLD, NEW]));

  it.each([[""], ["hunter2"], [[OLD, "hunter2"]], [[undefined]], [7]])("rejects %j without repeating it", (input) => {
    expect(readSecrets(input)).toMatch(/^(is empty|is too short|must be)(?!.*hunter2)/);
  });

  it.each(["/var/run/secrets/holdfast/cluster.secret", "$(npx holdfastutl secret generate)"])("rejects %s in place of a secret", (text) => {
    expect(readSecrets(text)).toMatch("pass the secret itself");
  });

  it("accepts base64 that starts with a slash", () => {
    const secret = "/k3Jx9/Qm2Lw8Zr5Tn1Vb7Yc4Hd6Fg0S";
    expect(readSecrets(secret)).toEqual([secret]);
  });

  it("an empty secret does not start an open member", async () => {
    await expect(start({ clusterSecret: "" })).rejects.toThrow("the cluster secret is empty");
  });
});

describe("certificates from secrets", () => {
  const verify = (chain: string, secret: string, usage: "client" | "server" = "client"): unknown =>
    verifyCertificates(
      certificatesIn(chain).map(({ raw }) => raw),
      { authorities: authoritiesIn(issueClientCertificate([secret]).ca), usage, nowMs: 0 },
    );

  it("a secret always yields the same CA", () => {
    expect(new X509Certificate(issueClientCertificate([OLD]).ca).subject).toBe("O=holdfast\nCN=client CA ecd1174c1b68ffe9");
  });

  it.each([
    [OLD, NEW],
    [NEW, OLD],
  ])("a dropped secret gains nothing from the certificates of a rotation (%#)", (...both) => {
    const during = issueClientCertificate(both);
    const forged = issueClientCertificate([OLD]);
    for (const secret of both) expect(() => verify(during.cert, secret)).not.toThrow();
    expect(() => verify(forged.cert + during.cert + during.ca, NEW)).toThrow("unknown authority");
  });

  it("a client cannot pose as a server", () => {
    expect(() => verify(issueClientCertificate([OLD], "app").cert, OLD, "server")).toThrow("key usage");
  });
});

describe("a member with a secret", LONG, () => {
  it.each([
    ["JSON", undefined],
    ["gRPC", grpc()],
  ])("serves %s only to clients that share a secret", async (_, transport) => {
    const [url = ""] = (await start({ clusterSecret: `${OLD},${NEW}` })).clientUrls;
    const plain = url.replace("https", "http");
    const issued = issueClientCertificate([NEW], "app");
    expect(await tryPut(plain, { transport, secret: NEW })).toBe("ok");
    expect(await tryPut(url, { transport, tls: issued })).toBe("ok");
    expect(await tryPut(url, { transport, tls: { ...issued, serverName: "balancer.example" } })).toBe("ok");
    expect(await tryPut(plain, { transport })).toMatch("cluster secret");
    expect(await tryPut(url, { transport, secret: `${OLD}x` })).toMatch("cluster secret");
    for (const serverName of [undefined, "balancer.example"]) {
      for (const own of [{}, issueClientCertificate([`${OLD}x`])])
        expect(await tryPut(url, { transport, tls: { ...own, ca: issued.ca, serverName } })).not.toBe("ok");
    }
  });

  it("rejects plaintext and client certificates on the peer port", async () => {
    const [url = ""] = (await start({ clusterSecret: OLD })).peerUrls;
    const peer = new Issuer([OLD], "peer").issue({ hosts: [], uses: ["client"] });
    const statuses = [peer, issueClientCertificate([OLD], "root")].map(async (own) => {
      const { fetch: secure, close } = nodeFetch("https:", { ...own, ca: peer.ca, serverName: MEMBER_NAME }) as ClosableFetch;
      const request = { method: "POST", headers: {}, body: "", signal: AbortSignal.timeout(60_000), cache: "no-store" } as const;
      return (await secure(`${url.replace("http", "https")}/members`, request).finally(close)).status;
    });
    expect([...(await Promise.all(statuses)), (await fetch(`${url}/members`)).status]).toEqual([405, 401, 400]);
  });

  it("serves plaintext to clients but not to peers with allowPlaintext: clients", async () => {
    const {
      clientUrls: [url = ""],
      peerUrls,
    } = await start({ clusterSecret: OLD, allowPlaintext: "clients" });
    expect([await tryPut(url, {}), await tryPut(url, { secret: OLD }), (await fetch(`${peerUrls[0]}/members`)).status]).toEqual([
      "ok",
      "ok",
      400,
    ]);
  });

  it("works with the tools and with etcdctl after authentication is enabled", async () => {
    prepareBuild();
    const { root } = await Deployment.create();
    const tool = (name: string, ...words: string[]) => run(process.execPath, [join(ROOT, `dist/cli/${name}.js`), ...words], { cwd: root });
    await tool("etcdutl", "secret", "generate", "secret");
    await expect(tool("etcdutl", "secret", "generate", "secret")).rejects.toThrow("exists");
    const member = await start({ clusterSecretFile: join(root, "secret") });
    await enableAuthentication(member);
    const endpoints = `--endpoints=${member.clientUrls}`;
    expect((await tool("etcdctl", endpoints, "--cluster-secret-file=secret", "put", "k", "v")).stdout).toBe("OK\n");
    const etcdctl = process.env.HOLDFAST_ORACLE_ETCDCTL ?? `node ${join(ROOT, "dist/cli/etcdctl.js")}`;
    const getAs = async (user: string) =>
      run("sh", [
        "-c",
        `${(await tool("etcdutl", "secret", "issue", user, "--cluster-secret-file=secret")).stdout} ${etcdctl} ${endpoints} get k`,
      ]);
    expect((await getAs("root")).stdout).toBe("k\nv\n");
    await expect(getAs("o'brien/app")).rejects.toThrow("permission denied");
    await tool("etcdutl", "secret", "issue", "root", "--no-user", "--output-dir=json", "--cluster-secret-file=secret");
    const [ca, cert, key] = ["ca.crt", "tls.crt", "tls.key"].map((file) => readFileSync(join(root, "json", file)));
    const putWith = (options: Partial<ConnectOptions>) => tryPut(`${member.clientUrls}`, { tls: { ca, cert, key }, ...options });
    expect(await putWith({ credentials: { username: "root", password: "password" } })).toBe("ok");
    expect(await putWith({ transport: grpc() })).toMatch("user name is empty");
    for (const file of ["secret", "root-certs/tls.key"]) expect(statSync(join(root, file)).mode & 0o077).toBe(0);
  });
});

describe("replicas", LONG, () => {
  it("give the reason when the secrets or TLS do not match", async () => {
    const deployment = await Deployment.create();
    await Promise.all([deployment.start(0, [0], { secret: OLD }), deployment.start(1, [1])]);
    expect(await deployment.reasonToWait(2, [0, 2], "secret")).toMatch("it requires the cluster secret");
    expect(await deployment.reasonToWait(3, [0, 3], "secret", { secret: NEW })).toMatch("it shares no cluster secret");
    expect(await deployment.reasonToWait(4, [1, 4], "TLS", { secret: NEW })).toMatch('allowPlaintext: "all"');
  });

  it.each([[{ secret: OLD }], [{ autoTls: true, peerAutoTls: true }]])(
    "move from plaintext to TLS by two rolling restarts (%#)",
    async (tls) => {
      const deployment = await Deployment.create();
      const all = [0, 1, 2];
      const replicas = await Promise.all(all.map((at) => deployment.start(at, all)));
      await replicas[0]?.client.put("k", "v");
      for (const allowPlaintext of ["all", "none"] as const) {
        for (const at of all) {
          await replicas[at]?.close();
          replicas[at] = await deployment.start(at, all, { ...tls, allowPlaintext });
          expect(await Promise.all(replicas.map((replica) => read(replica, "k")))).toEqual(["v", "v", "v"]);
        }
      }
      await eventually("all URLs are https", async () => !JSON.stringify(await replicas[0]?.client.cluster.members()).includes("http:"));
    },
  );

  it.each([
    ["a secret", { clusterSecret: OLD }],
    ["insecure", { insecure: true }],
    ["root's approval", {}],
  ])("with authentication, a standby is admitted by %s", async (by, config) => {
    const deployment = await Deployment.create();
    const [first = "", second = ""] = [0, 1].map((at) => `http://${deployment.address(at)}`);
    const common = { ...config, inMemory: false, autopilot: true, initialCluster: `a=${first}` };
    const leader = await start({ ...common, name: "a", dataDir: deployment.dataDir(0), listenPeerUrls: first });
    await enableAuthentication(leader);
    let log = "";
    const logger = {
      ...silentLogger,
      warn: (fields: object) => {
        log += JSON.stringify(fields);
      },
    };
    const standby = start({ ...common, name: "b", dataDir: deployment.dataDir(1), listenPeerUrls: second, standby: true, logger });
    if (by === "root's approval") {
      await eventually("the standby names the remedy", () => log.includes("member add b --learner"));
      expect(leader.server.state.membership.size).toBe(1);
      const root = createClient({ endpoints: leader.clientUrls, credentials: { username: "root", password: "password" } });
      await root.cluster.addMember({ peerUrls: [second], isLearner: true }).finally(() => root.close());
    }
    expect((await standby).clusterId).toBe(leader.clusterId);
  });
});

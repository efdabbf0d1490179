/** `holdfastctl doctor` against real members: healthy, degraded, secured, and beside etcd. */
import { existsSync, mkdtempSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { afterAll, describe, expect, it, onTestFinished } from "vitest";
import type { Finding } from "../../../../src/api/diagnostics.contract.ts";
import { type EtcdClient, type EtcdConfig, startEtcd } from "../../../../src/index.ts";
import { diagnose } from "../../../../src/observability/doctor/index.ts";
import { HealingError } from "../../../../src/server/healing/healer.ts";
import { RejoiningError, RestartingError, shortageError, UnreadableDiskError } from "../../../../src/server/index.ts";
import { startTestCluster } from "../../../../src/testing/index.ts";
import { prepareBuild, SERVER } from "../../../support/built.ts";
import { TestAuthority } from "../../../support/certificates.ts";
import { loopbackUrls, put, TestCluster } from "../../../support/cluster.ts";
import { ETCD_VERSIONS, ETCD_VERSIONS_MISSING, etcdOf } from "../../../support/etcd-versions.ts";
import { freePorts } from "../../../support/free-ports.ts";
import { ProcessCluster } from "../../../support/process-cluster.ts";
import { replace } from "../../../support/replacing.ts";
import { holdfastKind, memberFlags, ServerProcess, untilServing } from "../../../support/server-process.ts";
import { eventually } from "../../../support/waiting.ts";
import { memberWithUsers } from "../../console/users.ts";
import { utl } from "../../continuous-backup/support.ts";
import { runCtl } from "./support.ts";

interface Output {
  readonly status: number;
  readonly health: string;
  readonly failureTolerance?: number;
  readonly findings: readonly Finding[];
  readonly notChecked: readonly string[];
  readonly members: readonly Readonly<Record<string, unknown>>[];
  readonly busiestPrefixes?: readonly { readonly prefix: string }[];
  readonly busiestClients?: readonly { readonly client: string }[];
}

const PATIENT = ["--dial-timeout=20s", "--command-timeout=20s"];
/** A loaded test machine can cause these at any time. */
const OF_THE_MACHINE = /^(fsync-latency|event-loop|leader-changes|memory|disk-space)$/;
const directory = mkdtempSync(join(tmpdir(), "holdfast-doctor-"));

afterAll(() => rmSync(directory, { recursive: true, force: true }));

async function doctor(endpoints: readonly string[], ...flags: string[]): Promise<Output> {
  const { status, stdout, stderr } = await runCtl(["doctor", `--endpoints=${endpoints.join()}`, "-w", "json", ...PATIENT, ...flags]);
  expect(stderr).toBe("");
  const output: Output = { status, ...JSON.parse(stdout.toString()) };
  expect(["healthy", "warning", "critical", "unknown"][status]).toBe(output.health);
  return output;
}

function problemsIn({ findings }: Output): string[] {
  return findings.filter(({ severity, check }) => severity !== "note" && !OF_THE_MACHINE.test(check)).map(({ check }) => check);
}

/** Runs doctor until it finds exactly these problems. */
async function until(problems: readonly string[], endpoints: readonly string[], ...flags: string[]): Promise<Output> {
  let last: Output | undefined;
  await expect
    .poll(
      async () => {
        last = await doctor(endpoints, ...flags);
        return problemsIn(last);
      },
      { timeout: 60_000, interval: 100 },
    )
    .toEqual(problems);
  return last as Output;
}

function file(name: string, content: string): string {
  writeFileSync(join(directory, name), content);
  return join(directory, name);
}

async function single(config: EtcdConfig = {}): ReturnType<typeof startEtcd> {
  const server = await startEtcd({ name: "n1", inMemory: true, listenPeerUrls: [], listenClientUrls: "http://127.0.0.1:0", ...config });
  await server.ready;
  return server;
}

/** Members "a" to "c" on loopback. `founders` are started, and the others list all three. */
async function startFounders(founders: string): Promise<{ cluster: TestCluster; endpoints(names: string): string[] }> {
  const peerUrl = await loopbackUrls(6);
  const clientUrl = (name: string): string => peerUrl(`client port of ${name}`);
  const cluster: TestCluster = new TestCluster([...founders], {
    peerUrl,
    config: (name) => ({
      initialCluster: cluster.initialCluster([...(founders.includes(name) ? founders : "abc")]),
      listenClientUrls: clientUrl(name),
      advertiseClientUrls: clientUrl(name),
    }),
  });
  onTestFinished(() => cluster.close());
  await cluster.startAll();
  return { cluster, endpoints: (names) => [...names].map(clientUrl) };
}

async function enableAuth({ auth }: EtcdClient): Promise<void> {
  await auth.addUser("root", "pw");
  await auth.grantRole("root", "root");
  await auth.enable();
}

describe("holdfastctl doctor", { timeout: 180_000 }, () => {
  it("follows a cluster from healthy to unavailable through one endpoint, with the console off", async () => {
    await using cluster = await startTestCluster({ listen: true, config: { console: "off" } });
    const leader = await cluster.leader();
    const [first = "", second = ""] = cluster.names.filter((name) => name !== leader);
    const endpoints = cluster.member(leader).clientUrls;
    for (let count = 0; count < 20; count++) await cluster.member(first).client.put(`busy/${count}`, "");
    // A stream over HTTP, whose client must have the same name as a unary call's.
    await (await fetch(`${endpoints[0]}/v3/lease/keepalive`, { method: "POST", body: '{"ID": 1}' })).text();
    const healthy = await until([], endpoints);
    expect(healthy).toMatchObject({
      status: healthy.findings.some(({ check }) => OF_THE_MACHINE.test(check)) ? 1 : 0,
      failureTolerance: 1,
    });
    expect(healthy.members).toMatchObject(
      cluster.names.map((name) => ({ name, isUp: true, version: expect.stringMatching(/^holdfast \d/) })),
    );
    expect(healthy.busiestPrefixes?.[0]?.prefix).toBe("busy/");
    expect(healthy.busiestClients).toMatchObject([{ client: "127.0.0.1" }]);

    const { id } = cluster.member(first);
    await cluster.kill(first);
    const degraded = await until(["member-down"], endpoints);
    expect(degraded).toMatchObject({ status: 1, health: "warning", failureTolerance: 0 });
    expect(degraded.findings[0]).toMatchObject({ members: [first], advice: expect.stringContaining(`member remove ${id}`) });

    await cluster.kill(second);
    expect(await until(["quorum", "member-down", "member-down"], endpoints)).toMatchObject({ status: 2, health: "critical" });
    const defrag = await runCtl(["defrag", `--endpoints=${endpoints[0]}`, ...PATIENT]);
    expect(defrag).toMatchObject({ status: 1, stderr: expect.stringContaining("has no leader and may still hold data") });
  });

  it("reports separate members that have the same IDs, but not one member at two endpoints", async () => {
    const config = { advertiseClientUrls: "http://127.0.0.1:1" };
    await using first = await single(config);
    await using second = await single(config);
    const [url = ""] = first.clientUrls;
    expect(problemsIn(await doctor([url, url.replace("127.0.0.1", "localhost")]))).toEqual([]);
    expect(problemsIn(await doctor([url, ...second.clientUrls]))).toEqual(["split-brain"]);
  });

  it("reports a forced member beside a quorum, given endpoints of both sides", async () => {
    const { cluster, endpoints } = await startFounders("abc");
    await cluster.stop("c");
    await (await cluster.start("c", { forceNewCluster: true })).ready;
    for (const name of "abc") await eventually("a write", () => put(cluster.member(name), "key", name));
    for (const names of ["ac", "cb", "abc"]) {
      await eventually("a split", async () => problemsIn(await doctor(endpoints(names))).includes("split-brain"));
    }
  });

  it("reports a split on the forced member alone, also after its restart, until the others stop", async () => {
    const { cluster, endpoints } = await startFounders("abc");
    for (const forceNewCluster of [true, false]) {
      await cluster.stop("c");
      await (await cluster.start("c", { forceNewCluster })).ready;
      expect(await until(["split-brain"], endpoints("c"))).toMatchObject({ status: 2, headline: "Cluster split" });
    }
    for (const name of "ab") await cluster.stop(name);
    await until([], endpoints("c"));
  });

  it.each([
    { founders: "a", check: "cluster-id" },
    { founders: "abc", check: "split-brain" },
  ])("reports $check through one endpoint if a peer in --initial-cluster runs a separate cluster", async ({ founders, check }) => {
    const { cluster, endpoints } = await startFounders(founders);
    const initialCluster = cluster.initialCluster([..."abc"]);
    for (const name of founders) await cluster.stop(name);
    await (await cluster.start("a", { initialCluster, forceNewCluster: true })).ready;
    await until([], endpoints("a"));
    await (await cluster.start("b", { initialCluster: cluster.initialCluster(["b"]), forceNewCluster: true })).ready;
    const { findings } = await until([check], endpoints("a"));
    expect(findings.find((one) => one.check === check)?.summary).toContain(cluster.peerUrl("b"));
  });

  it("does not take another name of a member in --initial-cluster for a separate cluster", async () => {
    const { cluster, endpoints } = await startFounders("ab");
    const [a, b] = cluster.member("a").server.config.initialCluster.map(({ name, urls }) => `${name}=${urls[0]}`);
    await cluster.stop("a");
    await (await cluster.start("a", { initialCluster: `${a},${b?.replace("127.0.0.1", "localhost")}` })).ready;
    await until([], endpoints("a"));
  });

  it("reports a second cluster that holds data, until the first one's member joins it", async () => {
    const { cluster, endpoints } = await startFounders("a");
    await cluster.stop("a");
    const [b, c] = await Promise.all([cluster.start("b"), cluster.start("c")]);
    await Promise.all([b.ready, c.ready]);
    for (const member of [b, c]) await eventually("a write", () => put(member, "key", ""));
    await until(["member-not-started"], endpoints("b"));
    await (await cluster.start("a")).ready;
    for (const name of "bc")
      expect(await until(["second-cluster"], endpoints(name))).toMatchObject({ status: 2, headline: "Cluster split" });
    await until(["second-cluster", "cluster-id"], endpoints("ba"));
    await until(["second-cluster", "cluster-id", "cluster-id"], endpoints("abc"));
    await cluster.stop("a");
    rmSync(cluster.directory("a"), { recursive: true });
    const initialCluster = b.server.config.initialCluster.map(({ name, urls }) => `${name}=${urls[0]}`).join();
    await (await cluster.start("a", { initialCluster, initialClusterState: "existing" })).ready;
    await until([], endpoints("abc"));
  });

  it.each([
    shortageError("space"),
    shortageError("descriptors"),
    new HealingError(),
    new RestartingError(),
    new RejoiningError(),
    new UnreadableDiskError(),
  ])("does not advise starting or removing a member that reports $message", ({ message: problem }) => {
    const member = { id: "1", name: "n1", peerUrls: [], clientUrls: [], isLearner: false, isThis: false, isUp: false, problem };
    const { findings } = diagnose({ clusterId: "7", now: 0, alarms: [], members: [member] });
    expect(findings.map(({ check }) => check)).toEqual(["quorum", "member-error"]);
    expect(findings.map(({ advice }) => advice).join()).not.toMatch(/start|remove/i);
  });

  it("reports a crash loop until a graceful restart", async () => {
    prepareBuild();
    const port = await freePorts(2);
    const [clientUrl, peerUrl, dataDir] = [`http://127.0.0.1:${port}`, `http://127.0.0.1:${port + 1}`, join(directory, "crashing")];
    const flags = memberFlags({ name: "n1", clientUrl, peerUrl, dataDir }, { token: "t", initialCluster: `n1=${peerUrl}`, state: "new" });
    for (const crashes of [0, 1, 2, 3, 0]) {
      const server = new ServerProcess(holdfastKind(SERVER), flags, `${dataDir}.log`);
      await untilServing(server, clientUrl);
      await until(crashes === 3 ? ["crash-loop"] : [], [clientUrl]);
      await eventually(() => existsSync(join(dataDir, "member/starts")) && !existsSync(join(dataDir, "member/starts.tmp")));
      await (crashes === 3 ? server.stop() : server.kill());
    }
  });

  it("reports a lost quorum although the password login needs one", async () => {
    await using cluster = await startTestCluster({ listen: true, config: { bcryptCost: 4 } });
    await enableAuth(cluster.client);
    const [kept = "", ...others] = cluster.names;
    const endpoints = cluster.member(kept).clientUrls;
    expect((await until([], endpoints, "--user=root:pw")).members).toHaveLength(3);
    expect(await doctor(endpoints, "--user=root:wrong")).toMatchObject({
      status: 3,
      findings: [{ advice: expect.stringContaining("--password") }],
    });
    expect((await doctor(endpoints)).findings[0]?.advice).toContain("Pass --user");
    for (const name of others) await cluster.kill(name);
    await eventually(() => cluster.member(kept).leader === undefined);
    expect(await until(["leader"], endpoints, "--user=root:pw")).toMatchObject({ status: 2, members: [] });
  });

  it("uses client certificates, and shows prefixes and clients only to root", async () => {
    const authority = new TestAuthority();
    await using member = await memberWithUsers(authority);
    const ca = `--cacert=${file("ca.crt", authority.ca)}`;
    const as = (commonName: string): string[] => {
      const { cert, key } = authority.issue({ commonName });
      return [ca, `--cert=${file("user.crt", cert)}`, `--key=${file("user.key", key)}`];
    };
    await runCtl(["put", "a/key", "", `--endpoints=${member.url}`, ...as("anna")]);
    const root = await doctor([member.url], ...as("root"));
    expect(root.busiestPrefixes).toContainEqual(expect.objectContaining({ prefix: "a/" }));
    expect(root.busiestClients).toContainEqual(expect.objectContaining({ client: "127.0.0.1 (anna)" }));
    expect(root.members[0]?.certificates).toMatchObject([{ flag: "--cert-file" }, { flag: "--trusted-ca-file" }]);
    const anna = await doctor([member.url], ...as("anna"));
    expect(anna).toMatchObject({ members: [{ isLeader: true }], busiestPrefixes: [], busiestClients: [] });
    expect(anna.notChecked.at(-1)).toContain("Only root");

    const adviceOf = async (url: string, ...flags: string[]): Promise<string> => {
      const { status, findings } = await doctor([url], ...flags);
      return `${status} ${findings[0]?.advice}`;
    };
    expect(await adviceOf(member.url)).toMatch(/^3 .*--cacert/);
    expect(await adviceOf(member.url, ca)).toMatch(/^3 .*--cert and --key/);
    expect(await adviceOf(member.url.replace("https", "http"))).toMatch(/^3 .*https:\/\//);
  });

  it("names endpoints that are dead or belong to another cluster", async () => {
    await using one = await single();
    await using other = await single({ name: "other", initialClusterToken: "other" });
    const dead = `127.0.0.1:${await freePorts(1)}`;
    expect(await doctor([dead])).toMatchObject({ status: 3, findings: [{ summary: `Cannot connect to ${dead}: connection refused.` }] });
    expect(problemsIn(await doctor([dead, ...one.clientUrls, ...other.clientUrls]))).toEqual(["endpoint", "cluster-id"]);
  });

  it("gives advice that ends a NOSPACE alarm", async () => {
    await using server = await single({ quotaBackendBytes: 1_000_000 });
    await expect(async () => {
      for (let count = 0; count < 100; count++) await server.client.put("big", "x".repeat(50_000));
    }).rejects.toThrow(/space exceeded/);
    const { status, findings } = await until(["nospace-alarm", "quota"], server.clientUrls);
    expect([status, findings[0]?.advice]).toEqual([2, expect.stringMatching(/compact \d+.*alarm disarm$/)]);
    const endpoints = `--endpoints=${server.clientUrls[0]}`;
    await runCtl(["compact", "--physical", String(await server.client.revision()), endpoints]);
    await runCtl(["alarm", "disarm", endpoints]);
    await until([], server.clientUrls);
    await server.client.put("big", "x".repeat(50_000));
  });

  it("reports the error of a continuous backup until its destination works", async () => {
    const obstacle = join(directory, "archive");
    const config = { inMemory: false, dataDir: join(directory, "backed-up"), backupUrl: pathToFileURL(join(obstacle, "cluster")).href };
    await utl("init", config.backupUrl);
    await (await single(config)).close();
    renameSync(obstacle, `${obstacle}-away`);
    file("archive", "not a directory");
    await using server = await single(config);
    const { revision } = await server.client.put("saved", "");
    expect((await until(["backup-failing"], server.clientUrls)).findings[0]?.summary).toContain("archive");
    rmSync(obstacle);
    renameSync(`${obstacle}-away`, obstacle);
    await until([], server.clientUrls);
    const recovered = { failing: false, revision, lastError: { message: expect.stringContaining("archive") } };
    await expect.poll(() => doctor(server.clientUrls), { timeout: 60_000 }).toMatchObject({ backup: recovered });
  });

  it("prints names and keys without their control characters", async () => {
    await using server = await single({ name: "n\x1b[2J\u202e1" });
    await server.client.put("\x1b]0;title\x07\u009b/key", "");
    for (const format of ["simple", "json"]) {
      const text = (await runCtl(["doctor", `--endpoints=${server.clientUrls[0]}`, "-w", format, ...PATIENT])).stdout.toString();
      expect(text).toContain("0;title");
      expect(text.replaceAll("\n", "")).not.toMatch(/\p{C}/u);
    }
  });

  it("counts the clients of worker threads, and dates the death of a member", async () => {
    prepareBuild();
    await using cluster = new ProcessCluster({ kind: holdfastKind(SERVER), size: 3, portBase: await freePorts(6), flags: ["--threads=1"] });
    await cluster.startAll();
    const endpoints = [cluster.first.spec.clientUrl];
    await cluster.call(cluster.first, "/v3/kv/put", { key: btoa("threads/a") });
    // The time must come from the peer connection: no report has been requested yet.
    await eventually(
      async () => (await (await fetch(`${endpoints[0]}/metrics`)).text()).match(/^etcd_network_active_peers.* 1$/gm)?.length === 2,
    );
    const killedAt = Date.now();
    await cluster.kill(cluster.member("n3"));
    const lastSeen = Date.parse(String((await until(["member-down"], endpoints)).members[2]?.lastSeen));
    expect(lastSeen).toBeGreaterThan(killedAt - 30_000);
    expect(lastSeen).toBeLessThan(Date.now());
    expect((await doctor(endpoints)).busiestClients).toMatchObject([{ client: "127.0.0.1" }]);
  });

  describe.each(ETCD_VERSIONS)("with etcd %s", (version) => {
    it("checks what etcd reports over TLS, says what it does not, and follows a migration", async ({ skip }) => {
      const etcd = etcdOf(version);
      if (etcd === undefined) return skip(ETCD_VERSIONS_MISSING);
      prepareBuild();
      await using cluster = new ProcessCluster({ kind: etcd, size: 3, portBase: await freePorts(6), secure: true });
      await cluster.startAll();
      const { ca = "", cert = "", key = "" } = cluster.credentials ?? {};
      const tls = Object.entries({ cacert: ca, cert, key }).map(([flag, pem]) => `--${flag}=${file(flag, String(pem))}`);
      const [n1 = "", , n3 = ""] = cluster.urls;
      const plain = await until([], [n1], ...tls);
      const measured = { isUp: true, version: expect.stringContaining(`etcd ${version}`), quotaBytes: 2 ** 31 };
      expect(plain.members).toMatchObject([measured, measured, { ...measured, certificates: [{}], fsyncP99Seconds: expect.any(Number) }]);
      expect(plain.notChecked).toEqual([expect.stringMatching(/^On n1, n2 and n3: .*etcd does not report them/)]);

      await replace(cluster, cluster.member("n3"), holdfastKind(SERVER));
      for (const endpoint of [n1, n3]) {
        const mixed = await until([], [endpoint], ...tls);
        expect(mixed).toMatchObject({
          failureTolerance: 1,
          members: [measured, measured, { version: expect.stringMatching(/^holdfast /) }],
        });
        expect(mixed.findings.map(({ check }) => check)).toContain("version-skew");
      }
      await cluster.kill(cluster.member("n2"));
      for (const endpoint of [n1, n3]) expect((await until(["member-down"], [endpoint], ...tls)).findings[0]?.members).toEqual(["n2"]);
    });
  });
});

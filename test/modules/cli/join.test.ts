/**
 * `holdfast join` as the manifests and the compose file use it: real processes whose volumes are
 * taken away, and a StatefulSet that grows and shrinks.
 */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:https";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { prepareBuild, SERVER } from "../../support/built.ts";
import { store, TestAuthority } from "../../support/certificates.ts";
import { freePorts, listening } from "../../support/free-ports.ts";
import { setCredentials } from "../../support/requests.ts";
import { holdfastKind, postJson, ServerProcess, untilServing } from "../../support/server-process.ts";
import { eventually } from "../../support/waiting.ts";

const root = mkdtempSync(join(tmpdir(), "holdfast-join-"));
let firstPort = 0;
let kubernetesPort = 0;
/** What `kubectl scale` sets. */
let replicas = 3;
const authority = new TestAuthority();
const pair = authority.issue();
const kubernetes = createServer({ cert: pair.cert, key: pair.key }, (request, response) => {
  const isKnown =
    request.url === "/apis/apps/v1/namespaces/stores/statefulsets/holdfast" && request.headers.authorization === "Bearer secret";
  response.writeHead(isKnown ? 200 : 403).end(JSON.stringify({ metadata: { name: "holdfast" }, spec: { replicas } }));
});
const pods = new Map<number, ServerProcess>();

const clientUrl = (ordinal: number): string => `https://127.0.0.1:${firstPort + 2 * ordinal}`;
const peerUrl = (ordinal: number): string => `https://127.0.0.1:${firstPort + 2 * ordinal + 1}`;
const volume = (ordinal: number): string => join(root, `data-${ordinal}`);

beforeAll(async () => {
  firstPort = await freePorts(10);
  kubernetesPort = await listening(kubernetes);
  const account = join(root, "account");
  mkdirSync(account);
  writeFileSync(join(account, "token"), "secret\n");
  writeFileSync(join(account, "namespace"), "stores");
  writeFileSync(join(account, "ca.crt"), authority.ca);
  store(root, "tls", pair);
  for (let ordinal = 0; ordinal < 5; ordinal += 1) setCredentials(clientUrl(ordinal), { ca: authority.ca, ...pair });
});

afterAll(async () => {
  await Promise.all([...pods.values()].map((pod) => pod.kill()));
  kubernetes.close();
  rmSync(root, { recursive: true, force: true });
});

function start(ordinal: number, ...more: readonly string[]): ServerProcess {
  const flags = [
    ...["join", [0, 1, 2].map(peerUrl).join(","), `--kubernetes=${join(root, "account")}`, "--bootstrap"],
    ...["--name", `holdfast-${ordinal}`, "--data-dir", volume(ordinal)],
    ...["--listen-client-urls", clientUrl(ordinal), "--advertise-client-urls", clientUrl(ordinal)],
    ...["--listen-peer-urls", peerUrl(ordinal), "--initial-advertise-peer-urls", peerUrl(ordinal), ...more],
  ];
  for (const side of ["", "peer-"]) {
    flags.push(`--${side}client-cert-auth`, `--${side}trusted-ca-file`, join(root, "account/ca.crt"));
    flags.push(`--${side}cert-file`, join(root, "tls.crt"), `--${side}key-file`, join(root, "tls.key"));
  }
  const environment = { ...process.env, KUBERNETES_SERVICE_HOST: "127.0.0.1", KUBERNETES_SERVICE_PORT: String(kubernetesPort) };
  const pod = new ServerProcess(holdfastKind(SERVER), flags, join(root, `log-${ordinal}`), environment);
  pods.set(ordinal, pod);
  return pod;
}

interface Listed {
  readonly ID: string;
  readonly name?: string;
  readonly isLearner?: boolean;
}

async function membersAt(ordinal: number): Promise<Listed[]> {
  const { text } = await postJson(clientUrl(ordinal), "/v3/cluster/member/list", { linearizable: true });
  return (JSON.parse(text) as { members: Listed[] }).members;
}

/** Until exactly these vote, as all of them say. */
async function untilVoters(ordinals: readonly number[]): Promise<void> {
  const names = ordinals.map((ordinal) => `holdfast-${ordinal}`).join();
  for (const ordinal of ordinals) {
    await eventually(`${names} vote, says ${ordinal}`, async () => {
      const ending = pods.get(ordinal)?.ending;
      if (ending !== undefined) throw new Error(`holdfast-${ordinal} has ended: ${pods.get(ordinal)?.output().slice(-2000)}`);
      const members = await membersAt(ordinal);
      return (
        members.every(({ isLearner }) => isLearner !== true) &&
        members
          .map(({ name }) => name)
          .sort()
          .join() === names
      );
    });
  }
}

/** Again if a change of the leader came in between. */
const put = (ordinal: number, key: string): Promise<boolean> =>
  eventually(`${key} is put`, async () => {
    const { status } = await postJson(clientUrl(ordinal), "/v3/kv/put", { key: btoa(key), value: btoa("held") });
    return status === 200;
  });

async function holds(ordinal: number, key: string): Promise<boolean> {
  const { text } = await postJson(clientUrl(ordinal), "/v3/kv/range", { key: btoa(key) });
  return (JSON.parse(text) as { count?: string }).count === "1";
}

it("a StatefulSet founds, loses volumes, grows to five and shrinks again, and keeps every key", { timeout: 900_000 }, async () => {
  prepareBuild();
  for (const ordinal of [2, 1]) start(ordinal);
  // Without the first of them nobody can know that there is no cluster yet.
  await eventually("a founder waits", () => pods.get(1)?.output().includes("this replica is waiting for its cluster"));
  start(0);
  await untilVoters([0, 1, 2]);
  await put(1, "first");

  for (const ordinal of [2, 0]) {
    const before = await membersAt(1);
    await pods.get(ordinal)?.kill();
    rmSync(volume(ordinal), { recursive: true });
    start(ordinal);
    await untilVoters([0, 1, 2]);
    const ids = (await membersAt(1)).map(({ ID }) => ID);
    expect(before.filter(({ ID }) => !ids.includes(ID)).map(({ name }) => name)).toEqual([`holdfast-${ordinal}`]);
    await untilServing(pods.get(ordinal) as ServerProcess, clientUrl(ordinal));
    expect(await holds(ordinal, "first")).toBe(true);
  }

  replicas = 5;
  for (const ordinal of [3, 4]) start(ordinal);
  await untilVoters([0, 1, 2, 3, 4]);
  await put(4, "with five");

  // An ordinary restart leaves nobody out.
  expect(await pods.get(4)?.stop()).toBe(true);
  expect(await membersAt(0)).toHaveLength(5);
  start(4);
  await untilVoters([0, 1, 2, 3, 4]);

  replicas = 3;
  expect(await Promise.all([3, 4].map((ordinal) => pods.get(ordinal)?.stop()))).toEqual([true, true]);
  await untilVoters([0, 1, 2]);
  for (const key of ["first", "with five"]) expect(await holds(0, key)).toBe(true);

  // Its volume is still there, and of no use any more.
  replicas = 4;
  start(3);
  await untilServing(pods.get(3) as ServerProcess, clientUrl(3));
  expect(await holds(3, "with five")).toBe(true);

  // The pods share their flags, so only a single one may be forced.
  await Promise.all([...pods.values()].map((pod) => pod.kill()));
  const forced = start(0, "--force-new-cluster");
  await eventually("the flag is rejected", () => forced.output().includes("each of the 4 pods a cluster of its own"));
  expect((await forced.ended).code).toBe(1);
  replicas = 1;
  start(0, "--force-new-cluster");
  await untilVoters([0]);
  expect(await holds(0, "with five")).toBe(true);
});

it("rejects HOLDFAST_SHRINK_ON_CLOSE with its step", async () => {
  prepareBuild();
  const server = new ServerProcess(holdfastKind(SERVER), ["join", peerUrl(0)], join(root, "log-shrink"), {
    HOLDFAST_SHRINK_ON_CLOSE: "false",
  });
  await eventually("the value is rejected", () => server.output().includes("HOLDFAST_SHRINK_ON_CLOSE no longer exists. Set ephemeral"));
  expect((await server.ended).code).toBe(2);
});

it("with HOLDFAST_ROOT_PASSWORD, serves no client before authentication is enabled", async (context) => {
  prepareBuild();
  const port = await freePorts(2);
  const [client, peer] = [`http://127.0.0.1:${port}`, `http://127.0.0.1:${port + 1}`];
  const flags = [
    ...["join", peer, "--bootstrap", "--data-dir", join(root, "password"), "--bcrypt-cost=12"],
    ...["--listen-client-urls", client, "--advertise-client-urls", client],
    ...["--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer],
  ];
  const run = (password: string): ServerProcess =>
    new ServerProcess(holdfastKind(SERVER), flags, join(root, "log-password"), { HOLDFAST_ROOT_PASSWORD: password });
  for (const wrong of ["", "ü".repeat(37)]) expect((await run(wrong).ended).code).toBe(2);

  const password = "pass:word";
  const server = run(password);
  context.onTestFinished(() => server.kill());
  const first = await eventually("the member responds", () => postJson(client, "/v3/kv/put", { key: btoa("key") }));
  expect(first.text).toContain("user name is empty");
  expect((await postJson(client, "/v3/auth/authenticate", { name: "root", password })).status).toBe(200);
  expect(server.output()).not.toContain(password);
});

it("exits before it serves an open port, or joins through a list of one other peer", { timeout: 120_000 }, async (context) => {
  prepareBuild();
  const port = await freePorts(3);
  const [client, peer, other] = [0, 1, 2].map((at) => `http://127.0.0.1:${port + at}`) as [string, string, string];
  const everywhere = (url: string): string => url.replace("127.0.0.1", "0.0.0.0");
  let runs = 0;
  const run = (founder: string, listenClient: string, listenPeer: string, environment = {}): ServerProcess => {
    const flags = [
      ...["join", founder, "--bootstrap", "--data-dir", join(root, "open"), "--bcrypt-cost=4"],
      ...["--listen-client-urls", listenClient, "--advertise-client-urls", client],
      ...["--listen-peer-urls", listenPeer, "--initial-advertise-peer-urls", peer],
    ];
    const server = new ServerProcess(holdfastKind(SERVER), flags, join(root, `log-open-${++runs}`), environment);
    context.onTestFinished(() => server.kill());
    return server;
  };
  const expectExit = async (server: ServerProcess, text: string): Promise<void> =>
    expect([(await server.ended).code, server.output()]).toEqual([1, expect.stringContaining(text)]);
  const expectServing = async (server: ServerProcess, text: string): Promise<void> => {
    expect((await eventually("it responds", () => postJson(client, "/v3/kv/put", { key: btoa("key") }))).text).toContain(text);
    await server.kill();
  };

  await expectExit(run(other, client, peer), "list at least two replicas in peers");
  await expectExit(run(peer, client, everywhere(peer)), "ETCD_CLUSTER_SECRET");
  await expectServing(run(peer, client, peer), "revision");
  await expectExit(run(peer, everywhere(client), peer), "the client port is not authenticated");
  await expectServing(run(peer, everywhere(client), peer, { HOLDFAST_ROOT_PASSWORD: "pw" }), "user name is empty");
  await expectServing(run(peer, everywhere(client), peer), "user name is empty");
});

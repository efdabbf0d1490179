/** Configurations of `joinCluster` that would expose, lose or split data do not serve. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { op } from "../../../src/client/index.ts";
import type { JoinConfig, Replica } from "../../../src/index.ts";
import { issueClientCertificate } from "../../../src/net/tls/secret/client.ts";
import { prepareBuild } from "../../support/built.ts";
import { Deployment, LONG, read } from "./deployment.ts";

const secret = "a".repeat(32);
const rejection = (text: string): object => ({ reason: "invalid-config", message: expect.stringContaining(text) });
const hasData = (dataDir: string): boolean => existsSync(join(dataDir, "member/identity"));
/** These replicas are rejected before they bind the port, or require a login. */
const everywhere = (deployment: Deployment, at: number): string => `http://${deployment.address(at).replace("127.0.0.1", "0.0.0.0")}`;

describe("a port that other machines can reach", LONG, () => {
  const { cert: certFile, key: keyFile } = issueClientCertificate([secret]);
  const credentials = { username: "root", password: "pw" };
  const open = (deployment: Deployment, at: number): JoinConfig => ({
    ...{ secret, certFile, keyFile, credentials },
    listenClientUrls: everywhere(deployment, at + 4).replace("http", "https"),
  });

  async function enableAuthentication({ client }: Replica): Promise<void> {
    await client.auth.addUser("root", "pw");
    await client.auth.grantRole("root", "root");
    await client.auth.enable();
  }

  it.each([false, true])("is rejected for peers without a secret, with thread: %s", async (thread) => {
    if (thread) prepareBuild();
    const deployment = await Deployment.create();
    const start = deployment.start(0, [0, 1, 2], { listenPeerUrls: everywhere(deployment, 0), thread });
    await expect(start).rejects.toMatchObject(rejection("set secret"));
    expect(hasData(deployment.dataDir(0))).toBe(false);
  });

  it("is rejected for the clients of a store on one machine", async () => {
    const deployment = await Deployment.create();
    await expect(deployment.join({ listenClientUrls: everywhere(deployment, 0) })).rejects.toMatchObject(rejection("set insecure"));
    expect(hasData(deployment.dataDir(0))).toBe(false);
  });

  it("with certFile needs authentication, in a founder, in a new replica and after a restart", async () => {
    const deployment = await Deployment.create();
    const unprotected = rejection("the secret does not protect a port that has certFile");
    await expect(deployment.start(0, [0], open(deployment, 0))).rejects.toMatchObject(unprotected);
    expect(hasData(deployment.dataDir(0))).toBe(false);

    const safe = { secret, credentials, bcryptCost: 4 };
    await (await deployment.start(0, [0], safe)).close();
    expect(hasData(deployment.dataDir(0))).toBe(true);
    await expect(deployment.start(0, [0], open(deployment, 0))).rejects.toMatchObject(unprotected);

    const first = await deployment.start(0, [0], safe);
    await expect(deployment.start(1, [0, 1], open(deployment, 1))).rejects.toMatchObject(unprotected);
    expect([hasData(deployment.dataDir(1)), (await first.client.cluster.members()).length]).toEqual([false, 1]);

    await enableAuthentication(first);
    await first.client.put("k", "v");
    await (await deployment.start(1, [0, 1], open(deployment, 1))).close();
    expect(await read(await deployment.start(1, [0, 1], open(deployment, 1)), "k")).toBe("v");
  });
});

it.each<JoinConfig>([{ secret }, { clusterSecret: secret }, { peerAutoTls: true }])(
  "rejects %j without peers or a port",
  async (config) => {
    const deployment = await Deployment.create();
    await expect(deployment.join(config)).rejects.toMatchObject(rejection("set peers or dns"));
    expect(existsSync(deployment.dataDir(0))).toBe(false);
  },
);

it("accepts a secret that protects the client port of a store on one machine", async () => {
  const deployment = await Deployment.create();
  expect((await deployment.join({ secret, listenClientUrls: `http://${deployment.address(0)}` })).status).toBe("ready");
});

it.each([
  [1024, {}],
  [128, { maxTxnOps: 128 }],
])("allows %i operations in a transaction with %j", async (most, config) => {
  const { client } = await (await Deployment.create()).join(config);
  const put = (length: number) =>
    client
      .txn()
      .do(...Array.from({ length }, (_, at) => op.put(`k${at}`, "")))
      .commit();
  await expect(put(most + 1)).rejects.toMatchObject({ reason: "too-many-ops" });
  expect((await put(most)).succeeded).toBe(true);
});

it("rejects an empty replica whose list is one other peer, whether or not that runs", LONG, async () => {
  const deployment = await Deployment.create();
  await expect(deployment.start(1, [0])).rejects.toMatchObject(rejection("list at least two replicas in peers"));
  const first = await deployment.start(0, [0]);
  await expect(deployment.start(1, [0])).rejects.toMatchObject(rejection("list at least two replicas in peers"));
  expect(await first.client.cluster.members()).toHaveLength(1);
  expect((await deployment.start(1, [0, 1])).clusterId).toBe(first.clusterId);
});

it("with three peers, any two disks start the cluster after graceful stops", LONG, async () => {
  const deployment = await Deployment.create();
  const all = [0, 1, 2];
  const replicas = await Promise.all(all.map((at) => deployment.start(at, all)));
  await deployment.untilVoters(replicas[0] as Replica, all);
  await replicas[0]?.client.put("order", "paid");
  for (const replica of replicas) await replica.close();
  const again = await Promise.all([0, 1].map((at) => deployment.start(at, all, {}, { readyTimeoutMs: 60_000 })));
  expect(await read(again[0] as Replica, "order")).toBe("paid");
});

/** Processes that share a data directory but pass different options to `joinCluster`. */
import { existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { describe, expect, it, onTestFinished } from "vitest";
import { silentLogger } from "../../../src/base/logger.ts";
import { HostDirectory } from "../../../src/embed/transports/host-directory.ts";
import { HostElection } from "../../../src/embed/transports/host-election.ts";
import type { HostFacts, MemberFacts } from "../../../src/embed/transports/host-file.ts";
import { hostOptionsOf } from "../../../src/embed/transports/host-options.ts";
import type { JoinConfig, Replica } from "../../../src/index.ts";
import { ManualClock } from "../../support/manual-clock.ts";
import { eventually } from "../../support/waiting.ts";
import { Deployment, LONG, read } from "./deployment.ts";

interface Joined {
  readonly replica: Replica;
  readonly warnings: readonly string[];
}

async function joined(deployment: Deployment, config: JoinConfig): Promise<Joined> {
  const warnings: string[] = [];
  const onWarning = (code: string, text: string): void => void (code === "HOLDFAST_OPTIONS_NOT_IN_EFFECT" && warnings.push(text));
  return { replica: await deployment.join(config, { onWarning }), warnings };
}

const portOf = (deployment: Deployment, at = 0): JoinConfig => ({ listenClientUrls: [`http://${deployment.address(at)}`] });
const backupOf = ({ root }: Deployment): JoinConfig => ({ backupUrl: pathToFileURL(join(root, "backup")).href });
const hostFileOf = (deployment: Deployment): string => join(deployment.dataDir(0), "host/host.json");

it.each([{}, { maxTxnOps: 500 }])("a script with %j hands the member over to an application with a backup and a port", async (config) => {
  const deployment = await Deployment.create();
  const script = await joined(deployment, config);
  const { client } = script.replica;
  const watch = client.watch("k");
  await watch.ready;
  let [written, isWriting] = [0, true];
  const writing = (async () => {
    while (isWriting) await client.put("count", String(++written));
  })();
  const app = await joined(deployment, { ...backupOf(deployment), ...portOf(deployment) });
  expect([script.replica.isHost, app.replica.isHost]).toEqual([false, true]);
  await app.replica.client.put("k", "app");
  isWriting = false;
  await writing;
  expect((await app.replica.client.get("count"))?.version).toBe(written);
  expect((await watch[Symbol.asyncIterator]().next()).value).toMatchObject({ events: [{ type: "put", key: "k" }] });
  expect((await fetch(`http://${deployment.address(0)}/health`)).ok).toBe(true);
  await eventually("the backup has begun", () => existsSync(join(deployment.root, "backup")));
  await script.replica.close();
});

it("the application gets the member although several scripts compete, and a script resumes if it cannot start", async () => {
  const deployment = await Deployment.create();
  const scripts = [await joined(deployment, {}), await joined(deployment, {}), await joined(deployment, {})];
  const open = { listenClientUrls: "http://0.0.0.0:0" };
  await expect(joined(deployment, open)).rejects.toThrow("the client port is not authenticated");
  for (const { replica } of scripts) await replica.client.put("k", "script", { timeoutMs: 30_000, retry: "always" });
  const app = await joined(deployment, backupOf(deployment));
  expect([app.replica.isHost, await read(app.replica, "k")]).toEqual([true, "script"]);
  for (const { replica } of scripts) await replica.close();
});

it("the host file has handsOver, without which a process of 0.10.0 does not request the member", async () => {
  const deployment = await Deployment.create();
  await joined(deployment, {});
  expect(JSON.parse(readFileSync(hostFileOf(deployment), "utf8"))).toMatchObject({ handsOver: true });
});

it("processes that each have what the other lacks keep their host, and warn of each option", async () => {
  const deployment = await Deployment.create();
  const first = await joined(deployment, portOf(deployment));
  const second = await joined(deployment, { listenMetricsUrls: `http://${deployment.address(1)}`, maxTxnOps: 500 });
  const third = await joined(deployment, portOf(deployment));
  expect([first.replica.isHost, first.warnings, third.warnings]).toEqual([true, [], []]);
  expect(second.warnings).toEqual([expect.stringContaining("listenMetricsUrls, maxTxnOps")]);
  await second.replica.close();
});

it.each(["no", "another"])("a process with a backup and %s port does not take the member from a host with a port", async (port) => {
  const deployment = await Deployment.create();
  const app = await joined(deployment, portOf(deployment));
  const script = joined(deployment, { ...backupOf(deployment), ...(port === "another" && portOf(deployment, 1)) });
  await expect(script).rejects.toThrow("without backupUrl, and this process cannot take over without its listenClientUrls");
  expect([app.replica.isHost, (await fetch(`http://${deployment.address(0)}/health`)).ok]).toEqual([true, true]);
});

it("a script that takes over names the options that are now off", async () => {
  const deployment = await Deployment.create();
  const app = await joined(deployment, { ...portOf(deployment), maxTxnOps: 500 });
  const script = await joined(deployment, {});
  expect(script.warnings).toEqual([]);
  await app.replica.close();
  await script.replica.client.put("a", "1");
  expect(script.warnings).toEqual([expect.stringContaining("in effect: listenClientUrls, maxTxnOps;")]);
});

it("a host that is too old to publish its options is reported", async () => {
  const deployment = await Deployment.create();
  await joined(deployment, {});
  const { options: _unknown, ...released } = JSON.parse(readFileSync(hostFileOf(deployment), "utf8")) as HostFacts;
  writeFileSync(hostFileOf(deployment), JSON.stringify(released));
  await expect(joined(deployment, {})).rejects.toThrow("too old to run beside this one");
});

it("a script and a replica with an address do not share a directory", async () => {
  const deployment = await Deployment.create();
  const rejection = { reason: "invalid-config", message: expect.stringContaining("attach") };
  const script = await joined(deployment, {});
  await expect(deployment.start(0, [0], { insecure: true })).rejects.toMatchObject(rejection);
  await script.replica.close();
  await deployment.start(0, [0], { insecure: true });
  await expect(deployment.join({})).rejects.toMatchObject(rejection);
});

describe("a process that lacks an option of the last host", () => {
  const options = hostOptionsOf({ backupUrl: "s3://bucket" });
  const starting = { hostname: "", pid: 1, address: undefined, options, member: undefined, waitingFor: undefined };
  const serving = { ...starting, member: {} as MemberFacts };

  async function competitors(): Promise<{ clock: ManualClock; script: HostElection; workerLock: HostDirectory }> {
    const { root } = await Deployment.create();
    const clock = new ManualClock();
    const [scriptLock, workerLock] = [new HostDirectory(root), new HostDirectory(root)];
    onTestFinished(() => Promise.all([scriptLock.release(), workerLock.release()]).then(() => undefined));
    const parts = { dataDirectory: root, clock, logger: silentLogger, onWarning: () => undefined };
    const script = new HostElection({ ...parts, directory: scriptLock, options: {} });
    const worker = new HostElection({ ...parts, directory: workerLock, options });
    for (const election of [script, worker]) election.follow({ ...serving, instance: "first" });
    expect([await script.tryToHost(), await script.tryToHost(), await worker.tryToHost()]).toEqual([false, false, true]);
    return { clock, script, workerLock };
  }

  it("lets a worker take over first each time, and takes over if none does", async () => {
    const { clock, script, workerLock } = await competitors();
    script.follow({ ...serving, instance: "second" });
    clock.advance(60_000);
    await workerLock.release();
    expect(await script.tryToHost()).toBe(false);
    clock.advance(1000);
    expect(await script.tryToHost()).toBe(true);
  });

  it("does not wait again for workers whose member fails to start", async () => {
    const { clock, script, workerLock } = await competitors();
    script.follow({ ...starting, instance: "second" });
    clock.advance(1000);
    await workerLock.release();
    expect(await script.tryToHost()).toBe(true);
  });
});

it("a script does not create a store in the directory of a replica that was waiting for its peers", async () => {
  const deployment = await Deployment.create();
  // Without the option `address`, which would make the script fail.
  const config = {
    peers: undefined,
    address: undefined,
    dns: deployment.address(0).replace("127.0.0.1", "localhost"),
    insecure: true,
    ephemeral: false,
  };
  const replica = await deployment.waiting(0, [], "1 of the 3", { ...config, bootstrapExpect: 3 });
  const statuses: string[] = [];
  const onStatus = (status: string): void => void statuses.push(status);
  const script = deployment.join({ maxTxnOps: 500 }, { onStatus, onWarning: (_, text) => onStatus(text) });
  await eventually("the script has seen the replica's options", () => statuses.some((status) => status.includes("maxTxnOps")));
  // The file of a replica that was killed looks the same, so the reason must appear already.
  await eventually("the script says why it waits", () => statuses.some((status) => status.includes("has neither peers nor dns")));
  await replica[Symbol.asyncDispose]();
  await eventually("the script waits for the replica", () => statuses.some((status) => status.includes("a replica that has stopped")));
  const again = await deployment.join({ ...config, bootstrapExpect: 1 });
  expect((await script).clusterId).toBe(again.clusterId);
  await (await script).close();
});

it("a store that a script has created on a replica's new disk is not served while the cluster is down", LONG, async () => {
  const deployment = await Deployment.create();
  const start = (at: number): Promise<Replica> => deployment.start(at, [0, 1, 2]);
  const replicas = await Promise.all([start(0), start(1), start(2)]);
  await deployment.untilVoters(replicas[0], [0, 1, 2]);
  await replicas[0].client.put("k", "kept");
  for (const replica of replicas) await replica.close();
  rmSync(deployment.dataDir(0), { recursive: true });
  await (await deployment.join({})).close();

  const reason = await deployment.reasonToWait(0, [0, 1, 2], "has only served alone");
  expect(reason).toEqual(expect.stringContaining("start the other replicas"));
  expect(reason).toEqual(expect.stringContaining("with dns, set bootstrapExpect: 1"));
  const [second] = await Promise.all([start(1), start(2)]);
  expect(await deployment.reasonToWait(0, [0, 1, 2], "another cluster")).toEqual(expect.stringContaining("another cluster"));
  expect(await read(second, "k")).toBe("kept");
});

it("a store of one machine serves alone as its own only peer, and from then on with any list", LONG, async () => {
  const deployment = await Deployment.create();
  const local = await deployment.join({});
  await local.client.put("k", "kept");
  await local.close();
  for (const peers of [[0], [0, 1, 2]]) {
    const replica = await deployment.start(0, peers);
    expect(await read(replica, "k")).toBe("kept");
    await replica.close();
  }
});

it("what a process publishes tells secrets apart, but does not depend on passwords in URLs", () => {
  const published = (secret: string, word: string): unknown =>
    hostOptionsOf({ secret, backupUrl: `s3://key:${word}@bucket/app?token=${word}` });
  expect(published("one", "a")).toEqual(published("one", "b"));
  expect(published("one", "a")).not.toEqual(published("other", "a"));
  expect(JSON.stringify(published("one", "a"))).not.toMatch(/bucket|one/);
});

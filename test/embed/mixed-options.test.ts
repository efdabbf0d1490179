/** Processes that share a data directory but pass different options to `joinCluster`. */
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { pathToFileURL } from "node:url";
import { expect, it, onTestFinished } from "vitest";
import { AuthUserAddRequest } from "../../src/api/index.ts";
import { silentLogger } from "../../src/base/logger.ts";
import { HostDirectory } from "../../src/embed/transports/host-directory.ts";
import { HostElection } from "../../src/embed/transports/host-election.ts";
import type { HostFacts } from "../../src/embed/transports/host-file.ts";
import { hostOptionsOf, outranks } from "../../src/embed/transports/host-options.ts";
import type { JoinConfig, Replica } from "../../src/index.ts";
import { ManualClock } from "../support/manual-clock.ts";
import { eventually } from "../support/waiting.ts";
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

it("a host without the backup and the port yields to the application, and none of its calls fails", async () => {
  const deployment = await Deployment.create();
  const script = await joined(deployment, {});
  const other = await joined(deployment, {});
  const view = script.replica.client.view("k");
  const lease = await script.replica.client.leases.grant({ ttlSeconds: 60 });
  let isDone = false;
  const writers = Array.from({ length: 8 }, async () => {
    while (!isDone) await script.replica.client.put("k", "script", { lease: lease.id });
  });
  const starting = joined(deployment, { ...backupOf(deployment), ...portOf(deployment) }).finally(() => {
    isDone = true;
  });
  const [app] = await Promise.all([starting, ...writers]);

  expect([app, script, other].map(({ replica }) => replica.isHost)).toEqual([true, false, false]);
  expect(await script.replica.metrics.text()).toContain("etcd_server_has_leader");
  expect(() => other.replica.metrics).toThrow("check isHost first");
  expect((await fetch(`http://${deployment.address(0)}/health`)).ok).toBe(true);
  await eventually("the backup has begun", () => existsSync(join(deployment.root, "backup")));
  await view.atLeast((await other.replica.client.put("k", "other")).revision);
  expect([app.warnings, script.warnings, other.warnings]).toEqual([[], [], []]);

  await other.replica.close();
  await app.replica.close();
  expect(await read(script.replica, "k")).toBe("other");
  expect(script.warnings).toEqual([expect.stringContaining("backupUrl, listenClientUrls")]);
});

it("a host that yields first lets its own slow call finish", async () => {
  const deployment = await Deployment.create();
  let isYielding = false;
  const hash = async (): Promise<string> => {
    await eventually("the host yields", () => isYielding);
    // A host that did not wait would have stopped its member by then.
    await sleep(500);
    return "hash";
  };
  const onStatus = (status: string): void => {
    isYielding ||= status.includes("moving");
  };
  const passwords = { hash, verify: async () => true, close: async () => undefined };
  const script = await deployment.join({ passwords }, { onStatus, onWarning: () => undefined });
  const adding = script.services.auth.userAdd(AuthUserAddRequest.create({ name: "u", password: "p" }), {
    signal: AbortSignal.timeout(60_000),
  });
  const [app] = await Promise.all([deployment.join(portOf(deployment)), adding]);
  expect(app.isHost).toBe(true);
});

it("processes that each have what the other lacks keep their host, and warn of each option", async () => {
  const deployment = await Deployment.create();
  const first = await joined(deployment, portOf(deployment));
  const second = await joined(deployment, { ...backupOf(deployment), ...portOf(deployment, 1), maxTxnOps: 500 });
  const third = await joined(deployment, portOf(deployment));
  expect([first.replica.isHost, first.warnings, third.warnings]).toEqual([true, [], []]);
  expect(second.warnings).toEqual([expect.stringContaining("backupUrl, listenClientUrls, maxTxnOps")]);
  await second.replica.close();
});

it("a host does not yield to a process that would drop one of its limits", async () => {
  const deployment = await Deployment.create();
  const first = await joined(deployment, { maxTxnOps: 500 });
  const second = await joined(deployment, portOf(deployment));
  expect([first.replica.isHost, second.warnings]).toEqual([true, [expect.stringContaining("in effect: listenClientUrls;")]]);
  await first.replica.close();
  await second.replica.client.put("a", "1");
  expect(second.warnings.at(-1)).toContain("in effect: maxTxnOps;");
});

it("a process that cannot open its port returns the member to the host, and warns", async () => {
  const deployment = await Deployment.create();
  const squatter = createServer();
  await new Promise<void>((resolve) => squatter.listen(Number(deployment.address(0).split(":")[1]), "127.0.0.1", resolve));
  onTestFinished(() => void squatter.close());
  const first = await joined(deployment, {});
  const second = await joined(deployment, portOf(deployment));
  await second.replica.client.put("a", "1");
  expect([first.replica.isHost, await read(first.replica, "a")]).toEqual([true, "1"]);
  expect(second.warnings.join()).toMatch(/listenClientUrls.*EADDRINUSE/);
});

it("a host of release 0.4.0 publishes no options, so the application warns that it cannot check them", async () => {
  const deployment = await Deployment.create();
  await joined(deployment, {});
  const { options: _unknown, ...released } = JSON.parse(readFileSync(hostFileOf(deployment), "utf8")) as HostFacts;
  writeFileSync(hostFileOf(deployment), JSON.stringify(released));
  const app = await joined(deployment, { ...backupOf(deployment), ...portOf(deployment) });
  expect([app.replica.isHost, app.warnings]).toEqual([false, [expect.stringContaining("backupUrl, listenClientUrls")]]);
});

it("a script that holds the directory of a replica yields to it", LONG, async () => {
  const deployment = await Deployment.create();
  const start = (at: number): Promise<Replica> => deployment.start(at, [0, 1, 2], { shrinkOnClose: false });
  const [first, second] = await Promise.all([start(0), start(1), start(2)]);
  const { id } = first;
  const script = await joined(deployment, {});
  await first.close();
  await eventually("the script hosts", () => script.replica.isHost);
  const again = await deployment.start(0, [0, 1, 2], { shrinkOnClose: false }, { onWarning: () => undefined });
  await script.replica.client.put("a", "1");
  expect([again.isHost, again.id, await read(second, "a")]).toEqual([true, id, "1"]);
  await deployment.untilVoters(second, [0, 1, 2]);
  await script.replica.close();
});

it("a host does not yield to a process that has peers but lacks its backup", async () => {
  const deployment = await Deployment.create();
  const first = await joined(deployment, backupOf(deployment));
  const second = await joined(deployment, { peers: [deployment.address(0)], insecure: true });
  expect([first.replica.isHost, second.warnings]).toEqual([true, [expect.stringContaining("in effect: insecure, peers;")]]);
});

it("two processes whose member does not become ready return it to the host, and warn", LONG, async () => {
  const deployment = await Deployment.create();
  const first = await joined(deployment, {});
  writeFileSync(join(deployment.root, "file"), "");
  const backupUrl = pathToFileURL(join(deployment.root, "file/backup")).href;
  const config = { backupUrl, backupRestore: "auto", failover: true } as const;
  for (const { replica, warnings } of await Promise.all([joined(deployment, config), joined(deployment, config)])) {
    await replica.client.put("a", "1");
    expect(warnings.join()).toMatch(/backupUrl.*not ready within 15 s/);
  }
  expect([first.replica.isHost, await read(first.replica, "a")]).toEqual([true, "1"]);
});

it("a replica and a script that would not yield to it do not share a directory", async () => {
  const deployment = await Deployment.create();
  const rejection = { reason: "invalid-config", message: expect.stringContaining("attach") };
  const script = await joined(deployment, { maxTxnOps: 500 });
  await expect(deployment.start(0, [0], { insecure: true })).rejects.toMatchObject(rejection);
  await script.replica.close();
  await deployment.start(0, [0], { insecure: true });
  await expect(deployment.join({ maxTxnOps: 500 })).rejects.toMatchObject(rejection);
});

it("only the processes that requested a yield compete for the lock", async () => {
  const { root } = await Deployment.create();
  const electionOf = (config: JoinConfig): HostElection => {
    const directory = new HostDirectory(root);
    onTestFinished(() => directory.release());
    const parts = { directory, clock: new ManualClock(), logger: silentLogger, onWarning: () => undefined };
    return new HostElection({ ...parts, dataDirectory: root, options: hostOptionsOf(config) });
  };
  const backupUrl = "s3://bucket";
  const host = { instance: "a", hostname: "", pid: 1, address: undefined, member: undefined, waitingFor: undefined };
  const [one, two] = [electionOf({ backupUrl, listenClientUrls: ["a"] }), electionOf({ backupUrl, listenClientUrls: ["b"] })];
  const withoutBackup = electionOf({ listenClientUrls: ["c"] });
  const hosting = new HostDirectory(root);
  await hosting.tryToHost();
  for (const election of [withoutBackup, one, two, withoutBackup, one, two]) {
    expect(await election.tryToHost()).toBe(false);
    election.follow({ ...host, options: hostOptionsOf({ backupUrl }) });
  }
  await hosting.release();
  expect([await withoutBackup.tryToHost(), await one.tryToHost()]).toEqual([false, true]);
});

it("a script does not create a store in the directory of a replica that was waiting for its peers", async () => {
  const deployment = await Deployment.create();
  const replica = await deployment.waiting(0, [0, 1], deployment.address(1));
  const statuses: string[] = [];
  const script = deployment.join({}, { onStatus: (status) => statuses.push(status), onWarning: () => undefined });
  await eventually("the script has seen the replica", () => statuses.some((status) => status.includes(deployment.address(1))));
  await replica[Symbol.asyncDispose]();
  await eventually("the script waits for it", () => statuses.some((status) => status.includes("has neither peers nor dns")));
  const [, second] = await Promise.all([deployment.start(0, [0, 1]), deployment.start(1, [0, 1])]);
  expect((await script).clusterId).toBe(second.clusterId);
  await (await script).close();
});

it("a replica with its secret outranks one without, and no two processes outrank each other", () => {
  const [peers, secret, backupUrl] = ["a,b,c", "s", "s3://bucket"];
  const configs = [{}, { backupUrl }, { backupUrl: "s3://other" }, { peers }, { peers, secret }, { peers, backupUrl }].map(hostOptionsOf);
  expect(outranks(hostOptionsOf({ peers: peers.split(","), secret }), hostOptionsOf({ peers, failover: false }))).toBe(true);
  expect(configs.filter((one) => configs.some((other) => outranks(one, other) && outranks(other, one)))).toEqual([]);
});

it("what a process publishes tells secrets apart, but does not depend on passwords in URLs", () => {
  const published = (secret: string, word: string): unknown =>
    hostOptionsOf({ secret, backupUrl: `s3://key:${word}@bucket/app?token=${word}` });
  expect(published("one", "a")).toEqual(published("one", "b"));
  expect(published("one", "a")).not.toEqual(published("other", "a"));
  expect(JSON.stringify(published("one", "a"))).not.toMatch(/bucket|one/);
});

/** Autopilot on embedded members, with real peer ports and data directories. */
import { existsSync, rmSync } from "node:fs";
import { join } from "node:path";
import { afterEach, beforeEach, expect, it } from "vitest";
import { type Logger, silentLogger } from "../../../src/base/logger.ts";
import type { EtcdConfig } from "../../../src/config/config.ts";
import { type EtcdServer, startEtcd } from "../../../src/embed/start-etcd.ts";
import { loopbackUrls, TestCluster } from "../../support/cluster.ts";
import { eventually } from "../../support/waiting.ts";

const NAMES = ["a", "b", "c", "s"];
const PATIENCE_MS = 180_000;
/** For tests in which no member may be replaced, however busy the machine is. */
const NEVER = { autopilotDeadAfter: "1h" };

let cluster: TestCluster;
let logged: string[];

beforeEach(async () => {
  cluster = new TestCluster(["a", "b", "c"], { peerUrl: await loopbackUrls(4), config: configOf });
  logged = [];
});

afterEach(() => cluster.close());

function configOf(name: string): EtcdConfig {
  const log: Logger["info"] = (fields, message) => logged.push(`${name}: ${message} ${fields.summary ?? ""} ${fields.reason ?? ""}`);
  const logger: Logger = { ...silentLogger, info: log, warn: log, child: () => logger };
  return { logger, heartbeatInterval: 30, electionTimeout: 300, autopilot: true, autopilotDeadAfter: "4s", standby: name === "s" };
}

async function start(names: readonly string[], more: (name: string) => EtcdConfig = () => ({})): Promise<void> {
  await Promise.all(names.map((name) => cluster.startAll([name], more(name))));
}

const stop = (name: string): Promise<void> => cluster.stop(name);
const member = (name: string): EtcdServer => cluster.member(name);
const urlOf = (name: string): string => cluster.peerUrl(name);

function untilMembers(wanted: string): Promise<boolean> {
  const text = (): string => {
    const members = member("a").server.state.membership.list();
    return members
      .map(({ name, isLearner }) => (isLearner ? `(${name})` : name))
      .sort()
      .join(" ");
  };
  return eventually(
    () => text() === wanted,
    () => `the members are ${text()}, not ${wanted}\n${logged.slice(-20).join("\n")}`,
  );
}

const postJoin = (name: string, body: string, type = "application/json"): Promise<Response> =>
  fetch(`${urlOf(name)}/members/join`, { method: "POST", body, headers: { "content-type": type } });
const untilLogged = (text: RegExp): Promise<string> => eventually(String(text), () => logged.find((line) => text.test(line)));
const put = (name: string, key: string): Promise<unknown> => eventually("a write", () => member(name).client.put(key, "v"));

it("a standby serves clients, and a learner without autopilot rejects them", { timeout: PATIENCE_MS }, async () => {
  await start(NAMES, () => NEVER);
  await untilMembers("(s) a b c");
  const { client } = member("s");
  const lease = await client.lease({ ttlSeconds: 600 });
  await client.put("key", "v", { lease: lease.id });
  expect((await client.get("key"))?.value).toBe("v");
  member("s").services.watch.watch({}).close();
  await stop("s");
  await start(["s"], () => ({ autopilot: false, standby: false, autopilotDeadAfter: undefined }));
  await expect(member("s").client.put("key", "v")).rejects.toThrow("not supported for learner");
});

it("a standby replaces a dead voter, which returns as the standby and keeps its former data", { timeout: PATIENCE_MS }, async () => {
  await start(NAMES);
  await untilMembers("(s) a b c");
  await put("c", "before");
  const formerId = member("c").id;
  await stop("c");
  await untilMembers("a b s");
  await untilLogged(new RegExp(`autopilot action removed member c \\(${formerId}\\) it has been unreachable .* the standby s `));
  await put("s", "after");

  // With data that the cluster may not have, the same member would not be admitted.
  const rejection = (more: object): Promise<string> =>
    eventually("a rejection", async () => {
      const leader = [...cluster.members.values()].find(({ isLeader }) => isLeader) as EtcdServer;
      const member = { id: formerId, commitIndex: 1, stamp: "{}", ...more };
      const request = { name: "c", peerUrls: [urlOf("c")], instance: "c", isStandby: true, clusterId: leader.clusterId, member };
      const response = await postJoin(leader.name, JSON.stringify(request));
      const { outcome, reason } = (await response.json()) as { outcome: string; reason: string };
      return outcome === "reject" && reason.includes("data is unchanged") && reason;
    });
  expect(await rejection({ stamp: JSON.stringify({ history: { origin: "a backup", settled: false } }) })).toContain("another history");
  expect(await rejection({ commitIndex: 1e9 })).toContain("has committed index 1000000000");

  await start(["c"]);
  await untilMembers("(c) a b s");
  expect(member("c").id).not.toBe(formerId);
  expect(existsSync(join(cluster.directory("c"), "member/replaced-1/wal"))).toBe(true);
  expect(member("c").server.store.keyCount).toBe(2);
  expect((await member("c").client.get("after"))?.value).toBe("v");
  await eventually(async () => {
    const metrics = await Promise.all([...cluster.members.values()].map((one) => one.metrics.text()));
    return metrics.join("").includes('holdfast_autopilot_actions_total{action="add-standby"}');
  });
});

it("a member that an operator removes stops and does not rejoin", { timeout: PATIENCE_MS }, async () => {
  await start(["a", "b", "c"], () => ({ ...NEVER, strictReconfigCheck: false }));
  const id = member("c").server.memberId;
  await stop("c");
  await eventually(async () => {
    if (member("a").server.state.membership.get(id) === undefined) return true;
    await member("a").client.cluster.removeMember(id);
    return false;
  });
  await untilMembers("a b");
  await cluster.start("c", NEVER);
  expect((await member("c").failed).failure).toBe("removed");
  await untilLogged(/c: not rejoining as a standby +an operator removed this member/);
  expect(existsSync(join(cluster.directory("c"), "member/replaced-1"))).toBe(false);
});

it("a voter that returns with an empty directory is replaced by itself, without a standby", { timeout: PATIENCE_MS }, async () => {
  await start(["a", "b", "c"]);
  await put("a", "before");
  await untilMembers("a b c");
  await eventually(() =>
    member("b")
      .server.state.membership.list()
      .every(({ name }) => name !== ""),
  );
  const formerId = member("c").id;
  await stop("c");
  rmSync(cluster.directory("c"), { recursive: true });
  await start(["c"]);
  expect(member("c").id).not.toBe(formerId);
  await untilMembers("a b c");
  await eventually(async () => (await member("c").client.get("before")) !== undefined);
});

it("a member in a worker thread reports its new id after it was replaced", { timeout: PATIENCE_MS }, async () => {
  await start(NAMES);
  const formerId = member("c").id;
  await stop("c");
  await untilMembers("a b s");
  await start(["c"], () => ({ thread: true }));
  await untilMembers("(c) a b s");
  await eventually(() => member("c").id !== formerId);
});

it("leadership moves to the voter with the highest priority", { timeout: PATIENCE_MS }, async () => {
  await start(["a", "b"], () => NEVER);
  await start(["c"], () => ({ ...NEVER, leaderPriority: 2 }));
  await eventually(() => member("c").isLeader);
});

it("a standby says why it waits, and its start can be aborted", { timeout: PATIENCE_MS }, async () => {
  await start(["a"], () => ({ autopilot: false, initialCluster: `a=${urlOf("a")}` }));
  const abort = new AbortController();
  const starting = startEtcd({ ...cluster.configOf("s"), initialCluster: `a=${urlOf("a")}` }, { signal: abort.signal });
  await untilLogged(/s: waiting to join the cluster as a standby +the members of --initial-cluster do not run with --autopilot/);
  abort.abort(new Error("enough"));
  await expect(starting).rejects.toThrow("enough");
});

it("invalid standby requests change nothing", { timeout: PATIENCE_MS }, async () => {
  await start(["a"], () => ({ initialCluster: `a=${urlOf("a")}` }));
  const post = (body: string, type?: string): Promise<Response> => postJoin("a", body, type);
  const { id, clusterId } = member("a");
  const valid = { name: "s", peerUrls: [urlOf("s")], instance: "s", isStandby: true, clusterId };
  const previous = { id, commitIndex: 1, stamp: "{}" };
  const respond = async (body: object | null): Promise<unknown> => (await post(JSON.stringify(body))).json();
  expect((await post(JSON.stringify(valid), "text/plain")).status).toBe(415);
  const changes = [{ name: 1 }, { peerUrls: [] }, { peerUrls: ["nonsense"] }, { member: null }, { member: { ...previous, id: "xyz" } }];
  for (const body of [null, ...changes.map((change) => ({ ...valid, ...change }))]) {
    expect(await respond(body)).toMatchObject({ outcome: "invalid" });
  }
  expect(await respond({ ...valid, member: previous, clusterId: "1" })).toMatchObject({ outcome: "other-cluster" });
  expect(await respond({ ...valid, member: { ...previous, id: "1" } })).toMatchObject({ outcome: "wait" });
  expect(member("a").server.state.membership.size).toBe(1);
});

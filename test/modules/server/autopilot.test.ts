/** Autopilot on embedded members, with real peer ports and data directories. */
import { existsSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, it } from "vitest";
import { type Logger, silentLogger } from "../../../src/base/logger.ts";
import type { EtcdConfig } from "../../../src/config/config.ts";
import { type EtcdServer, startEtcd } from "../../../src/embed/start-etcd.ts";
import { freePorts } from "../../support/free-ports.ts";
import { eventually } from "../../support/waiting.ts";

const NAMES = ["a", "b", "c", "s"];
const PATIENCE_MS = 180_000;
/** For tests in which no member may be replaced, however busy the machine is. */
const NEVER = { autopilotDeadAfter: "1h" };

let directory: string;
let firstPort: number;
let logged: string[];
const running = new Map<string, EtcdServer>();

beforeEach(async () => {
  directory = mkdtempSync(join(tmpdir(), "holdfast-autopilot-"));
  firstPort = await freePorts(NAMES.length);
  logged = [];
});

afterEach(async () => {
  await Promise.all([...running.keys()].map(stop));
  rmSync(directory, { recursive: true, force: true });
});

const urlOf = (name: string): string => `http://127.0.0.1:${firstPort + NAMES.indexOf(name)}`;

function configOf(name: string, more: EtcdConfig): EtcdConfig {
  const log: Logger["info"] = (fields, message) => logged.push(`${name}: ${message} ${fields.summary ?? ""} ${fields.reason ?? ""}`);
  const logger: Logger = { ...silentLogger, info: log, warn: log, child: () => logger };
  return {
    ...{ name, logger, dataDir: join(directory, name), listenClientUrls: [], listenPeerUrls: urlOf(name) },
    initialCluster: ["a", "b", "c"].map((founder) => `${founder}=${urlOf(founder)}`).join(","),
    ...{ heartbeatInterval: 30, electionTimeout: 300, autopilot: true, autopilotDeadAfter: "4s", standby: name === "s" },
    ...more,
  };
}

async function start(names: readonly string[], more: (name: string) => EtcdConfig = () => ({})): Promise<void> {
  await Promise.all(
    names.map(async (name) => {
      running.set(name, await startEtcd(configOf(name, more(name))));
      await member(name).ready;
    }),
  );
}

async function stop(name: string): Promise<void> {
  await member(name).close();
  running.delete(name);
}

const member = (name: string): EtcdServer => running.get(name) as EtcdServer;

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

const postStandby = (name: string, body: string, type = "application/json"): Promise<Response> =>
  fetch(`${urlOf(name)}/members/standby`, { method: "POST", body, headers: { "content-type": type } });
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
      const leader = [...running.values()].find(({ isLeader }) => isLeader) as EtcdServer;
      const previous = { memberId: formerId, clusterId: leader.clusterId, commitIndex: 1, stamp: "{}", ...more };
      const response = await postStandby(leader.name, JSON.stringify({ name: "c", peerUrls: [urlOf("c")], previous }));
      const { outcome, reason } = (await response.json()) as { outcome: string; reason: string };
      return outcome === "wait" && reason.includes("data is unchanged") && reason;
    });
  expect(await rejection({ stamp: JSON.stringify({ history: { origin: "a backup", settled: false } }) })).toContain("another history");
  expect(await rejection({ commitIndex: 1e9 })).toContain("has committed index 1000000000");

  await start(["c"]);
  await untilMembers("(c) a b s");
  expect(member("c").id).not.toBe(formerId);
  expect(existsSync(join(directory, "c/member/replaced-1/wal"))).toBe(true);
  expect(member("c").server.store.keyCount).toBe(2);
  expect((await member("c").client.get("after"))?.value).toBe("v");
  await eventually(async () => {
    const metrics = await Promise.all([...running.values()].map((one) => one.metrics.text()));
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
  running.set("c", await startEtcd(configOf("c", NEVER)));
  expect((await member("c").failed).failure).toBe("removed");
  await untilLogged(/c: not rejoining as a standby +an operator removed this member/);
  expect(existsSync(join(directory, "c/member/replaced-1"))).toBe(false);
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
  rmSync(join(directory, "c"), { recursive: true });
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
  const starting = startEtcd(configOf("s", { initialCluster: `a=${urlOf("a")}` }), { signal: abort.signal });
  await untilLogged(/s: waiting to join the cluster as a standby +the members of --initial-cluster do not run with --autopilot/);
  abort.abort(new Error("enough"));
  await expect(starting).rejects.toThrow("enough");
});

it("invalid standby requests change nothing", { timeout: PATIENCE_MS }, async () => {
  await start(["a"], () => ({ initialCluster: `a=${urlOf("a")}` }));
  const post = (body: string, type?: string): Promise<Response> => postStandby("a", body, type);
  const valid = { name: "s", peerUrls: [urlOf("s")] };
  const { id, clusterId } = member("a");
  const previous = { memberId: id, clusterId, commitIndex: 1, stamp: "{}" };
  expect((await post(JSON.stringify(valid), "text/plain")).status).toBe(415);
  for (const body of [null, { name: 1 }, { ...valid, peerUrls: [] }, { ...valid, peerUrls: ["nonsense"] }, { ...valid, previous: null }]) {
    expect(await (await post(JSON.stringify(body))).json()).toMatchObject({ outcome: "rejected" });
  }
  const respond = async (more: object): Promise<unknown> =>
    (await post(JSON.stringify({ ...valid, previous: { ...previous, ...more } }))).json();
  expect(await respond({ memberId: "xyz" })).toMatchObject({ outcome: "rejected" });
  expect(await respond({ clusterId: "1" })).toEqual({ outcome: "rejected", reason: "cluster ID mismatch" });
  expect(await respond({ memberId: "1" })).toMatchObject({ outcome: "wait" });
  expect(member("a").server.state.membership.size).toBe(1);
});

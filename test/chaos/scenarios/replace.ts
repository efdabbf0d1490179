/** etcd's members replaced under load, and back. HOLDFAST_ETCD_VERSIONS says where etcd is. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT_USER } from "../../support/etcd-contents.ts";
import { ETCD_VERSIONS, ETCD_VERSIONS_MISSING, etcdOf } from "../../support/etcd-versions.ts";
import { hashesOf } from "../../support/hashes.ts";
import type { Endpoint, ProcessCluster } from "../../support/process-cluster.ts";
import { bringBack, enableUsers, replace } from "../../support/replacing.ts";
import { STEADY_KEYS, SteadyLoad } from "../../support/steady-load.ts";
import { eventually } from "../../support/waiting.ts";
import type { LeaseLoad } from "../lease-load.ts";
import { LOCK_KEYS, LockLoad } from "../lock-load.ts";
import { type Scenario, ScenarioSkipped, type Stage } from "../scenario.ts";
import type { Load } from "../verify.ts";
import { killLeader } from "./kill.ts";

/**
 * Clients that go on to another member wait for an election at most, however the member that they
 * asked ends.
 */
const ELECTION_MS = 2000;
/**
 * Of etcd, for a write that a follower has passed on to a leader which stopped: it may or may not
 * happen at a restart.
 */
const REQUEST_TIMEOUT_MS = 7000;
/**
 * Tokens that all members know, and after a restart, too: those of recorded clients are not asked
 * for again.
 */
const TOKENS = "jwt,sign-method=HS256,ttl=10h,priv-key=";

/** Everything that clients do, at the same time. */
class Clients {
  readonly steady: SteadyLoad;
  readonly #stage: Stage;
  readonly #cluster: ProcessCluster;
  readonly #load: Load;

  constructor(stage: Stage, cluster: ProcessCluster, load: Load, steady: SteadyLoad) {
    this.#stage = stage;
    this.#cluster = cluster;
    this.#load = load;
    this.steady = steady;
  }

  /**
   * Does something to a member, and tells the longest time that a write of a client took meanwhile
   * who knows all members.
   */
  async during(what: string, act: () => Promise<unknown>): Promise<number> {
    await this.#load.progress(50);
    this.steady.takeLongestMs();
    await act();
    await this.steady.more(20);
    const ms = this.steady.takeLongestMs();
    const hashes = await hashesOf(this.#cluster);
    this.#stage.require(new Set(hashes).size === 1, `${what}: different data: ${hashes.join(", ")}`);
    return ms;
  }
}

async function replaceAll(stage: Stage, version: string): Promise<void> {
  const etcd = etcdOf(version);
  if (etcd === undefined) throw new ScenarioSkipped(ETCD_VERSIONS_MISSING);
  const secret = join(stage.directory, "tokens.key");
  writeFileSync(secret, "a secret of this test");
  // Whoever leads compares the data of all: one difference raises an alarm, which stops all writes.
  const checkFlag = version === "3.5" ? "--experimental-corrupt-check-time" : "--corrupt-check-time";
  const flags = [checkFlag, "2s", "--auth-token", `${TOKENS}${secret}`, "--bcrypt-cost", "4"];
  const cluster = stage.cluster(3, { kind: etcd, flags });
  await cluster.startAll();
  await enableUsers(cluster);
  let leases: LeaseLoad | undefined;
  const load = stage.load(cluster, {
    clients: 6,
    compactEvery: 1000,
    deadlineMs: 6000,
    others: [...STEADY_KEYS, ...LOCK_KEYS],
    onEvent: (event, receivedAt) => leases?.onEvent(event, receivedAt),
  });
  const endpoint = (holder: number): Endpoint => (cluster.list[holder % cluster.list.length] ?? cluster.first).endpoint;
  leases = stage.leaseLoad({ holders: 3, history: load.workload.history, endpoint });
  await using steady = await SteadyLoad.start(cluster.urls, ROOT_USER);
  await using locks = new LockLoad(cluster.urls, ROOT_USER);
  const clients = new Clients(stage, cluster, load, steady);

  const ordinary: number[] = [];
  for (const member of cluster.list) {
    ordinary.push(await clients.during(`${member.name} restarted`, () => replace(cluster, member, etcd)));
  }
  const replaced: number[] = [];
  const kill = async (): Promise<void> => {
    const { name } = await killLeader(stage, cluster, load);
    await cluster.start(cluster.member(name));
  };
  let rounds = 0;
  for (; rounds < stage.rounds(1, 10) && stage.hasTime; rounds += 1) {
    const round = rounds + 1;
    const victim = stage.random.below(cluster.list.length);
    for (const [n, member] of cluster.list.entries()) {
      replaced.push(await clients.during(`${member.name} replaced in round ${round}`, () => replace(cluster, member, stage.kind)));
      if (n === victim) await clients.during(`leader killed in round ${round}`, kill);
    }
    for (const [n, member] of cluster.list.entries()) {
      replaced.push(await clients.during(`${member.name} back in round ${round}`, () => bringBack(cluster, member, version, etcd)));
      if (n === victim) await clients.during(`leader killed on the way back in round ${round}`, kill);
    }
  }
  const turns = locks.turns;
  await eventually("the lock changes hands", () => locks.turns > turns);
  // What ends later would not be judged, but seen.
  await locks.stop();
  await steady.check();
  await leases.stop();
  await eventually("the last lease has ended", () => leases.attachedLeft === 0);
  const [longest, usual] = [Math.max(...replaced), Math.max(...ordinary)];
  stage.note(
    `longest write while a member was replaced: ${replaced.map(Math.round).join(", ")} ms; while etcd was restarted: ${ordinary.map(Math.round).join(", ")} ms`,
  );
  stage.note(`${rounds} rounds; the lock was held ${locks.turns} times`);
  stage.require(locks.violations.length === 0, locks.violations.join("\n  "));
  const verdict = await load.verdict();
  stage.requireGood({ ...verdict, violations: [...verdict.violations, ...leases.violations()] });
  stage.requireWithin("the longest pause of a client", longest, Math.max(usual, REQUEST_TIMEOUT_MS) + ELECTION_MS);
}

export const REPLACE_SCENARIOS: readonly Scenario[] = ETCD_VERSIONS.map((version) => ({
  name: `replace-etcd-${version}`,
  about: `three members of etcd ${version} are replaced in place, one after the other, and etcd takes their places again; leaders are killed in between`,
  quick: false,
  run: (stage) => replaceAll(stage, version),
}));

/** Links between members that fail, in one direction or both. */

import type { LinkState } from "../../support/peer-proxy.ts";
import type { Member, ProcessCluster } from "../../support/process-cluster.ts";
import { eventually, sleep } from "../../support/waiting.ts";
import { describe } from "../check-history.ts";
import { isLinearizable } from "../history.ts";
import { InsistentReaders } from "../insistent-readers.ts";
import type { Scenario, Stage } from "../scenario.ts";
import type { Load } from "../verify.ts";

/** With a forgotten connection etcd would wait for ever. */
function pickKind(stage: Stage): LinkState["kind"] {
  return pick(stage, stage.kind.name === "holdfast" ? (["cut", "silent", "forgotten"] as const) : (["cut", "silent"] as const));
}

interface Effect {
  /** Through these writes must go on. */
  readonly together: readonly Member[];
  /** These must not acknowledge anything that they are asked while it lasts. */
  readonly alone: readonly Member[];
}

/** One fault at a time: what it is called, and what makes it. */
type Fault = readonly [name: string, make: (stage: Stage, cluster: ProcessCluster, leader: Member) => Effect];

function others(cluster: ProcessCluster, member: Member): Member[] {
  return cluster.list.filter((one) => one !== member);
}

function pick<T>(stage: Stage, of: readonly T[]): T {
  return of[stage.random.below(of.length)] as T;
}

export const FAULTS: readonly Fault[] = [
  [
    "leader alone",
    (stage, cluster, leader) => {
      cluster.partition([leader], others(cluster, leader), { kind: pickKind(stage) });
      return { together: others(cluster, leader), alone: [leader] };
    },
  ],
  [
    "follower alone",
    (stage, cluster, leader) => {
      const follower = pick(stage, others(cluster, leader));
      cluster.partition([follower], others(cluster, follower), { kind: pickKind(stage) });
      return { together: others(cluster, follower), alone: [follower] };
    },
  ],
  [
    "leader is not heard",
    (stage, cluster, leader) => {
      for (const other of others(cluster, leader)) cluster.link(leader, other, { kind: pickKind(stage) });
      return { together: others(cluster, leader), alone: [leader] };
    },
  ],
  [
    "leader does not hear",
    (stage, cluster, leader) => {
      for (const other of others(cluster, leader)) cluster.link(other, leader, { kind: pickKind(stage) });
      return { together: others(cluster, leader), alone: [leader] };
    },
  ],
  [
    "one follower does not hear the leader",
    (stage, cluster, leader) => {
      const follower = pick(stage, others(cluster, leader));
      cluster.link(leader, follower, { kind: pick(stage, ["cut", "silent", "mute"] as const) });
      return { together: others(cluster, follower), alone: [follower] };
    },
  ],
  [
    "leader and one follower apart",
    (stage, cluster, leader) => {
      cluster.partition([leader], [pick(stage, others(cluster, leader))], { kind: pickKind(stage) });
      return { together: [], alone: [] };
    },
  ],
  [
    "everything slow",
    (stage, cluster) => {
      cluster.partition(cluster.list, cluster.list, { kind: "open", delayMs: 20 + stage.random.below(80) });
      return { together: cluster.list, alone: [] };
    },
  ],
  [
    "everybody alone",
    (stage, cluster) => {
      const kind = pickKind(stage);
      for (const member of cluster.list) cluster.partition([member], others(cluster, member), { kind });
      return { together: [], alone: cluster.list };
    },
  ],
];

export const QUICK_FAULTS = FAULTS.filter(([name]) => /^(leader alone|leader is not heard|one follower)/.test(name));

async function partitions(stage: Stage, size: number, faults: readonly Fault[]): Promise<void> {
  const cluster = stage.cluster(size, { proxies: true, secure: stage.sometimesSecure() });
  await cluster.startAll();
  const load = stage.load(cluster, { clients: 3 * size, deadlineMs: 6000 });
  await load.progress(100);
  for (const fault of faults) await endure(stage, cluster, load, fault);
  stage.requireGood(await load.verdict());
}

/**
 * One fault under load: who is together goes on, who is alone acknowledges nothing, and afterwards
 * everybody writes again.
 */
export async function endure(stage: Stage, cluster: ProcessCluster, load: Load, [name, make]: Fault): Promise<void> {
  const leader = await cluster.leader();
  const { together, alone } = make(stage, cluster, leader);
  const from = performance.now();
  const readers = alone.map((member) => new InsistentReaders(member, load.workload.history));
  if (name.startsWith("leader ") && together.length > 0) {
    await eventually(
      `another leader after: ${name}`,
      async () => {
        for (const member of together) {
          const { leader: id } = await cluster.status(member);
          if (id !== 0n && id.toString(16) !== leader.id) return true;
        }
        return false;
      },
      60_000,
    );
  }
  if (together.length > cluster.list.length / 2) {
    const names = new Set(together.map((member) => member.name));
    await eventually(
      `writes go on with: ${name}`,
      () =>
        load.workload.history.findLast(
          ({ outcome, member, call, exchange }) => outcome === "yes" && names.has(member) && call > from && exchange.kind === "put",
        ),
      60_000,
    );
  }
  await sleep(Math.max(0, from + 3000 + stage.random.below(2500) - performance.now()));
  const healed = performance.now();
  cluster.healLinks();
  const reading = readers.map((one) => one.stop());
  const impossible = load.workload.history.find(
    ({ outcome, member, call, ret, exchange }) =>
      outcome === "yes" && isLinearizable(exchange) && call > from && ret < healed && alone.some((one) => one.name === member),
  );
  stage.require(impossible === undefined, `${name}: ${impossible?.member} has answered ${impossible && describe(impossible)}`);
  await eventually(
    `everybody writes again after: ${name}`,
    () =>
      cluster.list.every((member) =>
        load.workload.history.findLast(
          (one) => one.member === member.name && one.outcome === "yes" && one.call > healed && one.exchange.kind === "put",
        ),
      ),
    60_000,
  );
  await Promise.all(reading);
  stage.note(`${name}: all write again ${Math.round(performance.now() - healed)} ms after healing`);
}

export const PARTITION_SCENARIOS: readonly Scenario[] = [
  {
    name: "partitions",
    about:
      "three members behind a proxy for every directed link: the leader or a follower alone, one way only, half-open, slow; clients at all members",
    quick: true,
    run: (stage) => partitions(stage, 3, stage.long ? [...FAULTS, ...FAULTS] : QUICK_FAULTS),
  },
  {
    name: "partitions-five",
    about: "the same with five members",
    quick: false,
    run: (stage) => partitions(stage, 5, FAULTS),
  },
];

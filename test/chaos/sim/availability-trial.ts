/**
 * Judges a cluster while a fault lasts. A minority of the voters is struck, and probes use the
 * others:
 *
 * - A1: every healthy voter keeps completing writes, linearizable reads and keep-alives.
 * - A2: no lease that is being renewed is lost.
 * - A3: leadership does not flap.
 * - A4: a leader whose disk hangs transfers leadership.
 *
 * When all disks are slow, or the only voter stalls, there is no healthy member: A2 and A3 remain.
 */
import { Dice } from "./dice.ts";
import { inflict } from "./faults.ts";
import type { Machine } from "./machine.ts";
import { longestOutage, Probe } from "./probe.ts";
import type { LeaseTrialKind, Trial, TrialKind } from "./trial-plan.ts";
import type { World } from "./world.ts";

type Kind = Exclude<TrialKind, "majority-wiped" | "voter-rolled-back" | LeaseTrialKind>;

/** Faults under which a leader keeps running, and so can transfer leadership. */
const STALLS: readonly Kind[] = ["hung-disk", "slow-disk", "slow-apply"];

// All in election timeouts.
/** The longest outage if the leader can transfer leadership. */
const TRANSFER_BOUND = 2;
/**
 * The longest outage if the others must elect a leader. Split votes make long elections rare, not
 * impossible.
 */
const ELECTION_BOUND = 20;
const PROBE_INTERVAL = 0.5;
/**
 * A leader that cannot receive takes up to two timeouts to step down, and must not expire leases
 * before.
 */
const LEASE_TTL = 4;

export async function runAvailabilityTrial(
  world: World,
  trial: Trial & { readonly kind: Kind },
  voters: readonly Machine[],
): Promise<void> {
  const { electionMs } = world.plan.settings;
  const dice = new Dice(trial.seed);
  const kind = possibleKind(world, trial.kind, voters.length);
  const victims = chooseVictims(world, kind, voters, dice);
  const healthy = voters.filter((machine) => !victims.includes(machine));
  const probes = (healthy.length > 0 ? healthy : voters).map((machine) => new Probe(world, machine, dice));
  const ttl = Math.max(2, Math.ceil((LEASE_TTL * electionMs) / 1000));
  const losesLeader = !STALLS.includes(kind) && victims.some((machine) => machine === world.leader);
  const boundMs = (losesLeader ? ELECTION_BOUND : TRANSFER_BOUND) * electionMs * CLOCK_DRIFT + latencyAllowanceMs(world);
  const forMs = Math.round(Math.max(3000 * ttl, healthy.length > 0 ? boundMs + 2 * electionMs : 0));

  const probeFor = async (ms: number): Promise<void> => {
    for (const end = world.now + ms; world.now < end; await world.sleep(PROBE_INTERVAL * electionMs)) {
      for (const probe of probes) probe.send();
    }
  };
  // One slow grant must not leave the other probes' leases without keep-alives.
  let isGranted = false;
  void Promise.all(probes.map((probe) => probe.grant(ttl))).then(() => {
    isGranted = true;
  });
  while (!isGranted) await probeFor(PROBE_INTERVAL * electionMs);
  await probeFor(electionMs);
  const story = `${kind} on ${victims.map(({ name }) => name).join(" ")} (leader ${world.leader?.name})`;
  world.trace("world", `trial for ${forMs} ms: ${story}`);
  world.count(`trial ${kind}`);
  const from = world.now;
  const leadersBefore = world.oracle.leaderChanges;
  for (const machine of victims) strike(world, machine, kind, forMs, dice);
  for (const probe of probes) void probe.renewRevoked();
  await probeFor(forMs);
  const isLedByVictim = victims.some((machine) => machine === world.leader);
  const writesMayStall = kind === "slow-apply" && isLedByVictim && !leaderCanCompareStores(world, healthy, voters.length);
  const leaderChanges = world.oracle.leaderChanges - leadersBefore;
  world.links.calmDown();
  // A revocation that was decided during the fault may be applied only after it.
  await probeFor(4 * electionMs);

  for (const probe of probes) {
    const { name } = probe.machine;
    if (probe.leaseLostAt !== undefined) world.violate("A2", `${story}: a lease renewed through ${name} was gone at ${probe.leaseLostAt}`);
    if (healthy.length === 0) continue;
    for (const call of ["write", "read", ...(probe.lease === undefined ? [] : ["keep-alive" as const])] as const) {
      const outageMs = longestOutage(probe.calls, call, from, from + forMs) - PROBE_INTERVAL * electionMs;
      if (outageMs <= boundMs || (call === "write" && writesMayStall)) continue;
      world.violate("A1", `${story}: ${name} completed no ${call} for ${Math.round(outageMs)} ms, more than ${Math.round(boundMs)}`);
    }
  }
  if (kind === "hung-disk" && healthy.length > 0 && isLedByVictim) world.violate("A4", `${story}: a member whose disk hangs still leads`);
  // Leadership may pass through each victim. An election can be won twice in close succession.
  const changesMax = healthy.length === 0 ? 1 : victims.length + (losesLeader ? 2 : 0);
  if (leaderChanges > changesMax) world.violate("A3", `${story}: ${leaderChanges} leader changes, more than ${changesMax}`);
}

/**
 * A leader needs the applied indexes of a quorum of the other voters, and etcd does not report them.
 * Without them it keeps leading, and drops proposals while too many are unapplied. So does a leader
 * that runs etcd. See "slow-store-among-etcd" in exclusions.ts.
 */
function leaderCanCompareStores({ plan, leader }: World, healthy: readonly Machine[], voters: number): boolean {
  const runsHoldfast = ({ index }: Machine): boolean => plan.etcd?.includes(index) !== true;
  return leader !== undefined && runsHoldfast(leader) && healthy.filter(runsHoldfast).length > voters / 2;
}

/** The slowest clock of any plan. */
export const CLOCK_DRIFT = 100 / 95;

/** For the fsyncs and round trips that a request takes without any fault. */
export function latencyAllowanceMs({ plan }: World): number {
  const syncMs = Math.max(plan.disk.syncMs, plan.uneven?.syncMs ?? 0);
  return 50 + 12 * (syncMs + plan.disk.backendWriteMs + plan.network.clientDelayMs);
}

function possibleKind({ plan }: World, kind: Kind, voters: number): Kind {
  if (voters === 1) return STALLS.includes(kind) ? kind : "pause";
  if (voters === 2) return "all-disks-slow";
  // Without pre-vote, a member that only sends disrupts every election. Raft allows that.
  const hasPreVote = plan.settings.preVote && plan.otherSettings?.preVote !== false;
  return kind === "cannot-receive" && !hasPreVote ? "isolated" : kind;
}

function chooseVictims(world: World, kind: Kind, voters: readonly Machine[], dice: Dice): readonly Machine[] {
  if (kind === "all-disks-slow" || voters.length === 1) return voters;
  const followers = dice.shuffled(voters.filter((machine) => machine !== world.leader));
  const order = world.leader !== undefined && dice.percent(75) ? [world.leader, ...followers] : followers;
  return order.slice(0, dice.between(1, (voters.length - 1) >> 1));
}

function strike(world: World, machine: Machine, kind: Kind, forMs: number, dice: Dice): void {
  const { electionMs } = world.plan.settings;
  const common = { at: world.now, target: machine.index, forMs };
  switch (kind) {
    case "hung-disk":
      inflict(world, { kind, ...common }, dice);
      return;
    case "slow-disk":
      inflict(world, { kind, ...common, syncMs: dice.pick([0.4, 1.5, 4]) * electionMs }, dice);
      return;
    case "all-disks-slow":
      inflict(world, { kind: "slow-disk", ...common, syncMs: (world.plan.seed % 2 === 0 ? 0.4 : 1.5) * electionMs }, dice);
      return;
    case "slow-apply":
      inflict(world, { kind, ...common, writeMs: dice.pick([0.4, 1.5, 4]) * electionMs }, dice);
      return;
    case "disk-full":
      inflict(world, { kind, ...common, freeBytes: 0 }, dice);
      return;
    case "crash":
      inflict(world, { kind, ...common, downMs: forMs, again: 0 }, dice);
      return;
    case "pause":
      inflict(world, { kind, ...common, frozen: dice.percent(30), inputFirst: dice.percent(50) }, dice);
      return;
    case "isolated":
    case "cannot-send":
    case "cannot-receive": {
      const noticed = dice.percent(50);
      for (const { index } of world.machines.filter((other) => other !== machine)) {
        if (kind !== "cannot-receive") world.links.block(machine.index, index, noticed);
        if (kind !== "cannot-send") world.links.block(index, machine.index, noticed);
      }
      return;
    }
    default:
      kind satisfies never;
  }
}

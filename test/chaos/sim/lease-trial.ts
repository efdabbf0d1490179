/**
 * Judges both bounds of leases while a fault strikes every leader in turn:
 *
 * - L3: an abandoned lease ends within the bound of docs/reference/semantics.md.
 * - L9: a deadline lease ends on time, although one wall clock of three is wrong.
 * - A2: no lease that is being renewed is lost.
 * - A3: leadership does not flap when the slowness follows the leader.
 *
 * check-leases.ts verifies afterwards that none of these leases ended early (L2).
 */
import * as api from "../../../src/api/index.ts";
import type { LeaseId } from "../../../src/base/ids.ts";
import { CLOCK_DRIFT, latencyAllowanceMs } from "./availability-trial.ts";
import { Dice } from "./dice.ts";
import { inflict } from "./faults.ts";
import { perform } from "./kv-client.ts";
import type { Machine } from "./machine.ts";
import { Probe } from "./probe.ts";
import type { LeaseTrialKind, Trial } from "./trial-plan.ts";
import type { World } from "./world.ts";

const CLIENT = 790;
const STEP_MS = 50;
const DAY_MS = 86_400_000;
/** The leader looks for expired leases this often. */
const SCAN_MS = 500;

/** A fault that is applied to the current leader again and again. */
interface Strikes {
  readonly everyMs: number;
  /** How long the fault can delay one event-loop iteration or fsync. */
  readonly delayMs: number;
  strike(leader: Machine): void;
}

/** A lease that is never renewed. */
interface Abandoned {
  readonly id: LeaseId;
  readonly check: "L3" | "L9";
  /** The time with a leader until its revocation must be in the log. */
  leftMs: number;
  /** When that time ran out. */
  overdueAt?: number | undefined;
}

export async function runLeaseTrial(
  world: World,
  { kind, seed }: Trial & { readonly kind: LeaseTrialKind },
  voters: readonly Machine[],
): Promise<void> {
  const { electionMs } = world.plan.settings;
  const dice = new Dice(seed);
  const strikes = strikesOf(world, kind, voters, dice);
  const ttl = Math.ceil(Math.max(20_000, 20 * electionMs) / 1000);
  const probes = voters.map((machine) => new Probe(world, machine, dice));
  await Promise.all(probes.map((probe) => probe.grant(Math.ceil(ttl / 2))));
  let isOver = false;
  const renew = async (): Promise<void> => {
    for (; !isOver; await world.sleep(Math.max(electionMs, 500))) for (const probe of probes) probe.send();
  };
  void renew();
  let abandoned = await abandon(world, kind, voters, ttl, strikes, dice);
  world.trace("world", `trial: ${kind} every ${strikes.everyMs} ms`);
  world.count(`trial ${kind}`);
  const leadersBefore = world.oracle.leaderChanges;
  let leaders = leadersBefore;
  const stalls = new Stalls();
  for (let untilStrikeMs = 0; abandoned.length > 0; await world.sleep(STEP_MS)) {
    const { leader } = world;
    const lessor = leader?.server?.state.lessor;
    if (leader === undefined || lessor?.primary !== true) continue;
    abandoned = abandoned.filter(({ id }) => lessor.exists(id));
    const changes = world.oracle.leaderChanges - leaders;
    leaders += changes;
    for (const lease of abandoned) {
      lease.leftMs += (lease.check === "L3" ? changes * costOfChangeMs(world, kind, ttl) : 0) - STEP_MS;
      lease.overdueAt = lease.leftMs < 0 ? (lease.overdueAt ?? world.now) : undefined;
      if (probes.some((probe) => isOvertaken(lease, probe)))
        world.violate(lease.check, `${kind}: lease ${lease.id} (${ttl} s) outlived its upper bound`);
    }
    stalls.observe(leader, world.now);
    if (kind === "leaders-slow" && leaders - leadersBefore > transfersMax(world, voters.length, stalls.longestMs))
      world.violate("A3", `${kind}: ${leaders - leadersBefore} leader changes`);
    // Without the bound across leader changes, the trial might never end: "leases-outlive-leaders".
    if (!countsAcrossLeaders(world) && leaders - leadersBefore > 2 * voters.length) break;
    untilStrikeMs -= STEP_MS;
    if (untilStrikeMs > 0) continue;
    untilStrikeMs = strikes.everyMs;
    strikes.strike(leader);
  }
  for (const machine of voters) machine.slowSyncMs = 0;
  await world.sleep(4 * electionMs + 2 * strikes.delayMs);
  isOver = true;
  for (const { machine, leaseLostAt } of probes) {
    if (leaseLostAt !== undefined) world.violate("A2", `${kind}: a lease renewed through ${machine.name} was gone at ${leaseLostAt}`);
  }
}

/**
 * Measures how long a leader's WAL or store has had entries and finished none. A new WAL segment
 * takes several fsyncs, during which the store can still apply earlier entries.
 */
class Stalls {
  longestMs = 0;
  readonly #last = new Map<string, { position: string; sinceMs: number }>();

  observe({ name, server, memberId }: Machine, nowMs: number): void {
    if (server === undefined) return;
    const { progress } = server.raftStatus();
    const durableIndex = progress.find(({ id }) => id === memberId)?.match ?? server.appliedIndex;
    for (const [part, done] of Object.entries({ wal: durableIndex, store: server.appliedIndex })) {
      const position = `${name} ${done}`;
      const last = this.#last.get(part);
      const hasWork = progress.some(({ match }) => match > done);
      if (hasWork && last?.position === position) this.longestMs = Math.max(this.longestMs, nowMs - last.sinceMs);
      else this.#last.set(part, { position, sinceMs: nowMs });
    }
  }
}

/**
 * One transfer shows that the slowness follows the leader. Each voter must find that out for itself
 * if its predecessor speaks etcd's protocol, which has no status. It also transfers once for each of
 * the limits for a hang that a stall has reached: 3, 9, 27 and 81 election timeouts.
 */
function transfersMax({ plan }: World, voters: number, stallMs: number): number {
  // A stall is seen only when a follower has acknowledged the entry.
  const timeouts = stallMs / plan.settings.electionMs + 0.5;
  const hangs = [3, 9, 27, 81].filter((limit) => timeouts >= limit).length;
  return 1 + voters * (hangs + (plan.etcd === undefined ? 0 : 1));
}

/** A write that was sent after the bound has been applied, and the revocation has not. */
function isOvertaken({ id, overdueAt }: Abandoned, { machine, calls }: Probe): boolean {
  if (overdueAt === undefined || machine.life?.ready !== true || machine.server?.state.lessor.exists(id) !== true) return false;
  return calls.some(({ kind, ok, sentAt }) => kind === "write" && ok && sentAt > overdueAt);
}

function countsAcrossLeaders({ plan }: World): boolean {
  return plan.settings.autopilot === true && (plan.etcd === undefined || plan.migrates === true);
}

/** What one leader change adds to the bound of an ordinary lease. */
function costOfChangeMs(world: World, kind: LeaseTrialKind, ttl: number): number {
  if (!countsAcrossLeaders(world)) return ttl * 1000 + 6 * world.plan.settings.electionMs;
  return kind === "leaders-restart" ? 1000 + SCAN_MS : 0;
}

/** Grants the leases. A grant is rejected if the space quota is used up. */
async function abandon(
  world: World,
  kind: LeaseTrialKind,
  voters: readonly Machine[],
  ttl: number,
  { delayMs }: Strikes,
  dice: Dice,
): Promise<Abandoned[]> {
  const { settings, etcd, noBattery } = world.plan;
  const { electionMs } = settings;
  const grant = async (id: bigint, check: Abandoned["check"], graceMs: number): Promise<Abandoned[]> => {
    const request = api.LeaseGrantRequest.create({ id, ttl });
    const at = { client: CLIENT, machine: world.leader ?? dice.pick(voters), timeoutMs: 30_000 };
    const { response } = await perform(world, dice, at, { kind: "grant", request }, ({ lease }, context) =>
      lease.leaseGrant(request, context),
    );
    const leftMs = (ttl * 1000 + graceMs + 2 * SCAN_MS) * CLOCK_DRIFT + 4 * delayMs + latencyAllowanceMs(world);
    return response === undefined ? [] : [{ id: response.id as LeaseId, check, leftMs }];
  };
  const iterations = kind === "leaders-busy" ? electionMs / settings.heartbeatMs : 1;
  const stallGraceMs = delayMs === 0 ? 0 : Math.max(5 * electionMs, iterations * delayMs);
  // The first change comes immediately, so the bound's half TTL of unrecorded time is not needed.
  const changeGraceMs = countsAcrossLeaders(world) ? 1000 + voters.length * (electionMs + SCAN_MS) : 0;
  for (const { clock } of voters) clock.synchronizeWall();
  if (voters.length > 2) dice.pick(voters).clock.jumpWall(dice.pick([-DAY_MS, DAY_MS]));
  const hasClocks = etcd === undefined && !(kind === "leaders-restart" && noBattery);
  // While a voter with a right clock is down, the others have no majority until the next comparison.
  const clockGraceMs = kind === "leaders-restart" && voters.length > 2 ? 5 * electionMs : 0;
  const withDeadline = hasClocks ? await grant(api.deadlineRequestId(0), "L9", clockGraceMs) : [];
  return [...withDeadline, ...(await grant(0n, "L3", stallGraceMs + changeGraceMs))];
}

function strikesOf(world: World, kind: LeaseTrialKind, voters: readonly Machine[], dice: Dice): Strikes {
  const { electionMs, heartbeatMs } = world.plan.settings;
  switch (kind) {
    case "leaders-busy": {
      const everyMs = STEP_MS * Math.ceil((heartbeatMs + dice.pick([250, 400])) / STEP_MS);
      const strike = ({ life }: Machine): void => {
        if (life !== undefined) world.scheduler.block(life, everyMs - 5, false);
      };
      return { everyMs, delayMs: everyMs, strike };
    }
    case "leaders-slow": {
      const syncMs = dice.pick([0.6, 0.6, 2.5]) * electionMs;
      const strike = (leader: Machine): void => {
        for (const machine of voters) machine.slowSyncMs = machine === leader ? syncMs : 0;
      };
      // An fsync takes up to 1.5 times as long, and a new WAL segment needs several.
      return { everyMs: STEP_MS, delayMs: 3 * syncMs, strike };
    }
    case "leaders-move": {
      const strike = (leader: Machine): void => {
        const request = api.MoveLeaderRequest.create({
          targetId: dice.pick(voters.length > 1 ? voters.filter((one) => one !== leader) : voters).memberId ?? 0n,
        });
        world.deliver(leader, () => void leader.server?.services.maintenance.moveLeader(request, {}).catch(() => undefined));
      };
      return { everyMs: dice.pick([300, 1000, 4000]) + latencyAllowanceMs(world), delayMs: 0, strike };
    }
    case "leaders-restart": {
      const strike = ({ index }: Machine): void =>
        inflict(world, { kind: "crash", at: world.now, target: index, downMs: electionMs, again: 0 }, dice);
      return { everyMs: dice.pick([2500, 5000]) + electionMs + latencyAllowanceMs(world), delayMs: 0, strike };
    }
    default:
      return kind satisfies never;
  }
}

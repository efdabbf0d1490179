/**
 * What one run does, written out before it begins: everything that a seed decides, as plain data. A
 * run is a function of its plan, so a plan can be stored, replayed and made smaller by leaving
 * parts out (shrink.ts). Times are simulated milliseconds.
 */

import { type AutopilotOptions, type AutopilotPlan, withAutopilot } from "./autopilot-plan.ts";
import { shaped, type Unevenness } from "./cluster-shapes.ts";
import { type CopyFault, makeCopyFaults } from "./copy-room.ts";
import { changesWhileHealing, type DataLossFault, makeDataLossFaults } from "./data-loss-faults.ts";
import { Dice, seedFor } from "./dice.ts";
import { type IdentityFault, makeIdentityFaults } from "./identity-faults.ts";
import { makeProcessFaults, type ProcessFault } from "./process-faults.ts";
import { makeStallFaults, type StallFault } from "./stall-faults.ts";
import { makeTrial, type Trial, type TrialKind } from "./trial-plan.ts";

/** Which machine; those by role are looked up when the time has come. */
export type Target = "leader" | "follower" | "any" | "all" | "majority" | number;

export type Fault =
  /**
   * The process dies; `again` more times, each as soon as it has come back for so many disk
   * operations.
   */
  | { readonly kind: "crash"; readonly at: number; readonly target: Target; readonly downMs: number; readonly again: number }
  | { readonly kind: "power-loss"; readonly at: number; readonly target: Target; readonly downMs: number; readonly again: number }
  /** Death in the middle of a disk operation, the `operations`th from now. */
  | {
      readonly kind: "die-at-disk";
      readonly at: number;
      readonly target: Target;
      readonly operations: number;
      readonly how: "kill" | "power-loss";
      readonly downMs: number;
    }
  /** Nothing of the process runs; `frozen` stops its clock as well (a virtual machine). */
  | {
      readonly kind: "pause";
      readonly at: number;
      readonly target: Target;
      readonly forMs: number;
      readonly frozen: boolean;
      readonly inputFirst: boolean;
    }
  /** Orderly stop with leadership hand-over, then start. */
  | { readonly kind: "restart"; readonly at: number; readonly target: Target; readonly downMs: number }
  /**
   * Every machine gets a number; what is not allowed by the shape does not pass. `noticed`:
   * connections break at once, else after some seconds.
   */
  | {
      readonly kind: "partition";
      readonly at: number;
      readonly forMs: number;
      readonly shape: "isolate" | "halves" | "ring" | "bridge" | "one-way" | "links";
      readonly target: Target;
      readonly noticed: boolean;
      readonly seed: number;
    }
  /** Clients do not reach that machine, or its answers do not reach them. */
  | { readonly kind: "clients-cut"; readonly at: number; readonly forMs: number; readonly target: Target; readonly answersOnly: boolean }
  | {
      readonly kind: "network";
      readonly at: number;
      readonly forMs: number;
      readonly lossPercent: number;
      readonly duplicatePercent: number;
      readonly delayMs: number;
    }
  | { readonly kind: "slow-disk"; readonly at: number; readonly forMs: number; readonly target: Target; readonly syncMs: number }
  | { readonly kind: "disk-full"; readonly at: number; readonly forMs: number; readonly target: Target; readonly freeBytes: number }
  | { readonly kind: "sync-error"; readonly at: number; readonly target: Target; readonly forMs: number; readonly forever: boolean }
  | { readonly kind: "backend-error"; readonly at: number; readonly target: Target }
  /**
   * A bit of the log, of a table of the store, or of a file of snapshots, changes; see World for
   * when that is allowed.
   */
  | {
      readonly kind: "bit-flip";
      readonly at: number;
      readonly target: Target;
      readonly where: "log" | "store" | "snapshot";
      readonly seed: number;
    }
  | { readonly kind: "clock-rate"; readonly at: number; readonly forMs: number; readonly target: Target; readonly ratePercent: number }
  | { readonly kind: "wall-jump"; readonly at: number; readonly target: Target; readonly deltaMs: number }
  /**
   * Somebody starts another process on the same data; and, when it is refused, deletes the lock to
   * get it going.
   */
  | { readonly kind: "second-opener"; readonly at: number; readonly target: Target; readonly deletesLock: boolean }
  | ProcessFault
  | CopyFault
  | StallFault
  | DataLossFault
  | IdentityFault;

export type FaultKind = Fault["kind"];

export type OperatorAction =
  | { readonly kind: "add"; readonly at: number; readonly learner: boolean; readonly startMs: number }
  | { readonly kind: "promote"; readonly at: number }
  /** Add a learner to one voter, promote it, or remove one of two voters: whichever is next. */
  | { readonly kind: "resize"; readonly at: number }
  | { readonly kind: "remove"; readonly at: number; readonly target: Target }
  | { readonly kind: "update-urls"; readonly at: number; readonly target: Target }
  /** Remove, wipe, add under the same name. */
  | { readonly kind: "replace"; readonly at: number; readonly target: Target }
  | { readonly kind: "move-leader"; readonly at: number; readonly target: Target }
  | { readonly kind: "defragment"; readonly at: number; readonly target: Target }
  | { readonly kind: "hash"; readonly at: number }
  | { readonly kind: "backup"; readonly at: number; readonly target: Target };

export type ClientRole = "kv" | "watch" | "lease" | "lock" | "election" | "counter" | "follower-watch";

export interface ClientPlan {
  readonly role: ClientRole;
  readonly seed: number;
  /** Mean pause between two operations. */
  readonly thinkMs: number;
  /** Percent of operations for which another member is chosen. */
  readonly roamPercent: number;
  readonly timeoutMs: number;
  /**
   * Of the KV service: many nested transactions, which compare what the same request has written.
   */
  readonly nested?: boolean;
}

/** How the members are set up; the names are those of ServerConfig. */
export interface MemberSettings {
  readonly heartbeatMs: number;
  readonly electionMs: number;
  readonly preVote: boolean;
  readonly strictReconfigCheck: boolean;
  readonly initialElectionTickAdvance: boolean;
  readonly snapshotCount: number;
  readonly snapshotCatchUpEntries: number;
  readonly maxWals: number;
  readonly compactionBatchLimit: number;
  readonly compactionSleepMs: number;
  readonly autoCompactionRevisions: number;
  readonly watchProgressNotifyMs: number;
  readonly valueCacheBytes: number;
  readonly leaseCheckpoint: boolean;
  readonly quotaBackendBytes: number;
  /** Outside the autopilot trial, for its compaction under pressure. The operator must add no learner. */
  readonly autopilot?: boolean;
  readonly maxLearners: number;
  readonly walInlineSyncMs?: number;
  readonly walSegmentBytes: number;
  /** Without it the store is wholly in memory, as in plans that were stored before. */
  readonly storeSegmentBytes?: number;
  readonly appendBytesMax: number;
  readonly inflightMessagesMax: number;
  readonly committedBytesMax: number;
  readonly uncommittedBytesMax: number;
  readonly watchStreamBytesMax: number;
  readonly catchUpRevisionsMax: number;
  /** Default 0: unread revisions always share a response. */
  readonly unbatchedResponsesPerSecond?: number;
  readonly pendingBytesMax?: number;
  readonly logBytesMax?: number;
}

export interface NetworkSettings {
  /** Mean of the exponential part of the delay. */
  readonly delayMs: number;
  readonly lossPerMille: number;
  readonly duplicatePerMille: number;
  /** Duplicates come up to this much later. */
  readonly lateMs: number;
  /** Messages may overtake each other on one link. */
  readonly reorder: boolean;
  readonly clientDelayMs: number;
  readonly clientLossPerMille: number;
}

export interface DiskSettings {
  /** Mean of the exponential part of a sync. */
  readonly syncMs: number;
  readonly backendWriteMs: number;
}

export interface LivenessSettings {
  /** What becomes of the members outside of the core. */
  readonly rest: "heal" | "isolate" | "stop" | "pause";
  readonly seed: number;
  /** In election timeouts; no leader change may happen for so long. */
  readonly calmTimeouts: number;
}

export interface Plan {
  readonly version: 1;
  readonly seed: number;
  readonly members: number;
  /** Length of the safety phase. */
  readonly durationMs: number;
  readonly keys: number;
  readonly valueBytesMax: number;
  /** These machines, and all others with them, speak as if they ran etcd. */
  readonly etcd?: readonly number[];
  /** They are replaced during the faults, and the migration is finished (migration.ts). */
  readonly migrates?: boolean;
  /** By machine; the members that come later take over from the beginning. */
  readonly clockPercent: readonly number[];
  /** Every boot begins at the same time of day. */
  readonly noBattery: boolean;
  readonly settings: MemberSettings;
  /**
   * Every second member is set up like this instead, as in the middle of a rolling restart with new
   * flags. Only the timings are the same.
   */
  readonly otherSettings?: MemberSettings;
  readonly network: NetworkSettings;
  readonly disk: DiskSettings;
  readonly clients: readonly ClientPlan[];
  /**
   * So many operations per simulated second, to the end (steady-load.ts); without it what the
   * clients ask until the members are healed.
   */
  readonly rate?: number;
  readonly faults: readonly Fault[];
  readonly operator: readonly OperatorAction[];
  /** So many do the same, not knowing of each other; one, when it is not said. */
  readonly operators?: number;
  /** The operator also changes the membership while a member is in quarantine. */
  readonly changesWhileHealing?: boolean;
  /** The members find their places as `holdfast join` does, and name so many founders. */
  readonly joinFounders?: number;
  /** The machines, by index, that advertise no client URLs. */
  readonly withoutClientUrls?: "all" | "odd";
  readonly uneven?: Unevenness;
  /** How long the machines have been up before the run. */
  readonly uptimeMs?: number;
  readonly liveness: LivenessSettings;
  readonly trial?: Trial;
  /** The members back up to such a bucket (backup-trial.ts). */
  readonly backup?: "healthy" | "faulty";
  /** The autopilot trial takes the place of `faults`, `operator` and the liveness phase. */
  readonly autopilot?: AutopilotPlan;
}

export interface PlanOptions {
  readonly members?: number | undefined;
  /** Of the safety phase. */
  readonly durationMs?: number | undefined;
  /** These kinds of faults instead of those that the seed enables. */
  readonly faults?: readonly FaultKind[] | undefined;
  /** About so much time from one fault to the next. */
  readonly faultsEveryMs?: number | undefined;
  /** More clients of the KV service, which hardly pause. */
  readonly busy?: boolean | undefined;
  readonly operator?: "none" | "maintenance" | "members" | "leaders" | "resize" | undefined;
  /** See Plan. */
  readonly operators?: number | undefined;
  /** About so much time from one action of the operator to the next. */
  readonly operatorEveryMs?: number | undefined;
  /** See Plan; 0 for none. Otherwise one seed in four has RATE_USUAL. */
  readonly rate?: number | undefined;
  /** So many more clients of leases. */
  readonly leases?: number | undefined;
  /** So many clients that all count with one key. */
  readonly counters?: number | undefined;
  /** See ClientPlan. */
  readonly nested?: boolean | undefined;
  /** How many speak as etcd does. Otherwise some do in one cluster of eight. */
  readonly etcd?: number | undefined;
  /** See Plan. Otherwise half of the clusters do whose etcd members the seed has chosen. */
  readonly migrates?: boolean | undefined;
  /** See Plan. */
  readonly keys?: number | undefined;
  readonly settings?: Partial<MemberSettings> | undefined;
  readonly network?: Partial<NetworkSettings> | undefined;
  readonly trial?: TrialKind | "none" | undefined;
  readonly backup?: Plan["backup"] | undefined;
  readonly autopilot?: AutopilotOptions | undefined;
  /** See cluster-shapes.ts. */
  readonly join?: boolean | undefined;
  readonly old?: boolean | undefined;
  readonly uneven?: boolean | undefined;
  readonly noClientUrls?: boolean | undefined;
}

/** The highest number of members that exist at a time. */
export const MEMBERS_MAX = 7;
/** Operations per simulated second. */
const RATE_USUAL = 20;

export function makePlan(seed: number, options: PlanOptions = {}): Plan {
  const dice = new Dice(seedFor(seed, 1));
  const members = options.members ?? dice.weighted({ "1": 12, "2": 5, "3": 50, "4": 5, "5": 20, "6": 3, "7": 5 } as const);
  const count = Number(members);
  const durationMs = options.durationMs ?? dice.pick([20_000, 40_000, 60_000, 120_000]);
  const swarmed = swarm(dice);
  const enabled = options.faults === undefined ? swarmed : new Set(options.faults);
  const electionTicks = dice.pick([5, 10, 10, 10, 20]);
  const heartbeatMs = dice.pick([50, 100, 100, 100]);
  const reorder = dice.percent(40);
  const rate = options.rate ?? (seed % 4 === 0 ? RATE_USUAL : 0);
  const etcd = etcdMachines(seed, count, options.etcd);
  const migrates = options.migrates ?? (options.etcd === undefined && new Dice(seedFor(seed, 15)).percent(50));
  // A quarter of the seeds keep the store in memory, as members without a data directory do.
  const storeSegmentBytes = new Dice(seedFor(seed, 71)).pick([0, 2000, 10_000, 100_000]);
  const logBytesMax = new Dice(seedFor(seed, 72)).pick([0, 0, 0, 4000, 30_000]);
  // The simulated load rarely exceeds a member's default of 200.
  const unbatchedResponsesPerSecond = new Dice(seedFor(seed, 73)).pick([0, 0, 3, 200]);
  const settingsBy = (by: Dice): MemberSettings => ({
    ...(unbatchedResponsesPerSecond === 0 ? {} : { unbatchedResponsesPerSecond }),
    ...(storeSegmentBytes === 0 ? {} : { storeSegmentBytes }),
    ...(logBytesMax === 0 ? {} : { logBytesMax }),
    ...forLoad(makeSettings(by, heartbeatMs, heartbeatMs * electionTicks, reorder), rate),
    // Such syncs take no simulated time, in which nothing can go wrong: most seeds do without.
    ...(seed % 7 === 6 ? { walInlineSyncMs: 20 } : {}),
  });
  const plan: Plan = {
    version: 1,
    seed,
    members: count,
    durationMs,
    keys: options.keys ?? dice.pick([3, 8, 20, 40]),
    valueBytesMax: dice.pick([10, 60, 200, 200, 3000]),
    ...(etcd.length === 0 ? {} : { etcd, migrates }),
    clockPercent: Array.from({ length: 16 }, () => (enabled.has("clock-rate") && dice.percent(50) ? dice.between(95, 105) : 100)),
    noBattery: enabled.has("wall-jump") && dice.percent(30),
    settings: { ...settingsBy(dice), ...options.settings },
    ...(options.settings === undefined && seed % 3 === 0 ? { otherSettings: settingsBy(new Dice(seedFor(seed, 11))) } : {}),
    network: {
      delayMs: dice.pick([0, 1, 1, 2, 5, 20, 60]),
      lossPerMille: enabled.has("network") ? dice.pick([0, 1, 10, 50]) : 0,
      duplicatePerMille: enabled.has("network") ? dice.pick([0, 5, 50, 200]) : 0,
      lateMs: dice.pick([20, 1000, 120_000]),
      reorder,
      clientDelayMs: dice.pick([0, 1, 5, 20]),
      clientLossPerMille: enabled.has("clients-cut") ? dice.pick([0, 5, 30]) : 0,
      ...options.network,
    },
    disk: { syncMs: dice.pick([0, 1, 1, 3, 10]), backendWriteMs: dice.pick([0, 0, 1, 10]) },
    ...withLoad(makeClients(dice, options), rate),
    faults: [
      ...bearable(makeFaults(dice, enabled, durationMs, count, options.faultsEveryMs), etcd),
      ...makeSecondOpeners(seed, durationMs, options),
      ...makeProcessFaults(seed, durationMs, options),
      ...makeCopyFaults(seed, durationMs, options),
      ...makeIdentityFaults(seed, durationMs, options),
    ],
    operator: makeOperator(dice, durationMs, count, options),
    ...(options.operators === undefined ? {} : { operators: options.operators }),
    liveness: {
      rest: dice.pick(["heal", "isolate", "stop", "pause"] as const),
      seed: dice.random.below(2 ** 31),
      calmTimeouts: 100,
    },
  };
  if (options.autopilot !== undefined) return withAutopilot(plan, options.autopilot, options);
  return shaped(withTrial(withDataLoss(withStalls(withOneLearnerLimit(withBackup(plan, options)), options), options), options), options);
}

function withSettings(plan: Plan, change: Partial<MemberSettings>): Plan {
  const { settings, otherSettings } = plan;
  return {
    ...plan,
    settings: { ...settings, ...change },
    ...(otherSettings === undefined ? {} : { otherSettings: { ...otherSettings, ...change } }),
  };
}

/** Lets slow writes to the store hold up the apply loop. */
function withShortApplyQueue(plan: Plan): Plan {
  return withSettings(plan, { pendingBytesMax: new Dice(seedFor(plan.seed, 43)).pick([1, 1, 500]) });
}

function withStalls(plan: Plan, options: PlanOptions): Plan {
  const stalls = makeStallFaults(plan.seed, plan.durationMs, options);
  const cold = stalls.some(({ kind }) => kind === "slow-reads")
    ? withSettings(plan, { valueCacheBytes: plan.seed % 2 === 0 ? 0 : 2000 })
    : plan;
  const stalled = { ...cold, faults: [...plan.faults, ...stalls] };
  return stalls.some(({ kind }) => kind === "slow-apply") ? withShortApplyQueue(stalled) : stalled;
}

/** Not among etcd members, which neither heal a member nor know of histories. */
function withDataLoss(plan: Plan, options: PlanOptions): Plan {
  const losses = plan.etcd === undefined ? makeDataLossFaults(plan.seed, plan.durationMs, options) : [];
  const changes = options.operator === "none" ? [] : changesWhileHealing(plan.seed, losses);
  const lossy = { ...plan, faults: [...plan.faults, ...losses] };
  if (changes.length === 0) return lossy;
  const operator = [...plan.operator, ...changes].filter(({ at }) => at < plan.durationMs).sort((a, b) => a.at - b.at);
  return withSettings({ ...lossy, operator, changesWhileHealing: true }, { strictReconfigCheck: true });
}

function withBackup(plan: Plan, { backup }: PlanOptions): Plan {
  return backup === undefined ? plan : { ...plan, backup };
}

function withTrial(plan: Plan, options: PlanOptions): Plan {
  const trial = makeTrial(plan.seed, options);
  if (trial === undefined) return plan;
  // etcd members report neither their history nor their commit index.
  if ((trial.kind === "majority-wiped" || trial.kind === "voter-rolled-back") && plan.etcd !== undefined) return plan;
  if (trial.kind === "leaders-move" || trial.kind === "leaders-restart") {
    // Autopilot would promote and remove members behind the operator's back.
    const operator = plan.operator.filter(({ kind }) => kind === "move-leader");
    return withSettings({ ...plan, trial, operator }, { autopilot: true });
  }
  return trial.kind === "slow-apply" ? withShortApplyQueue({ ...plan, trial }) : { ...plan, trial };
}

/** etcd's log entries do not carry `--max-learners`, so etcd requires one value on all members. */
function withOneLearnerLimit(plan: Plan): Plan {
  return plan.etcd === undefined ? plan : withSettings(plan, { maxLearners: plan.settings.maxLearners });
}

/**
 * One entry at a time over a slow network is less than a steady load asks for: members that are
 * never idle would then never be ready either.
 */
function forLoad(settings: MemberSettings, rate: number): MemberSettings {
  if (rate === 0) return settings;
  const { inflightMessagesMax, uncommittedBytesMax } = settings;
  return {
    ...settings,
    inflightMessagesMax: Math.max(inflightMessagesMax, 16),
    uncommittedBytesMax: Math.max(uncommittedBytesMax, 64 * 1024),
  };
}

/** Out of dice of their own, as above. */
function etcdMachines(seed: number, members: number, wanted: number | undefined): readonly number[] {
  const shuffled = new Dice(seedFor(seed, 13)).shuffled(Array.from({ length: members }, (_, index) => index));
  const dice = new Dice(seedFor(seed, 14));
  const drawn = dice.random.below(8) === 0 && members > 1 ? dice.between(1, members) : 0;
  return shuffled.slice(0, wanted ?? drawn);
}

/** A member that has lost its log is healed by a leader that knows how to; etcd's do not. */
function bearable(faults: readonly Fault[], etcd: readonly number[]): readonly Fault[] {
  return etcd.length === 0 ? faults : faults.filter((fault) => fault.kind !== "bit-flip" || fault.where === "snapshot");
}

/** Those that `swarm` chooses from. */
type DrawnKind = Exclude<
  FaultKind,
  "second-opener" | ProcessFault["kind"] | CopyFault["kind"] | StallFault["kind"] | DataLossFault["kind"] | IdentityFault["kind"]
>;

const KINDS: readonly DrawnKind[] = [
  "crash",
  "power-loss",
  "die-at-disk",
  "pause",
  "restart",
  "partition",
  "clients-cut",
  "network",
  "slow-disk",
  "disk-full",
  "sync-error",
  "backend-error",
  "bit-flip",
  "clock-rate",
  "wall-jump",
];

/** Some kinds of faults, all, or none: rare combinations occur only when the rest is absent. */
function swarm(dice: Dice): Set<FaultKind> {
  const style = dice.weighted({ none: 4, one: 16, some: 60, all: 20 });
  if (style === "none") return new Set();
  if (style === "one") return new Set([dice.pick(KINDS)]);
  if (style === "all") return new Set(KINDS);
  return new Set(KINDS.filter(() => dice.percent(40)));
}

function makeSettings(dice: Dice, heartbeatMs: number, electionMs: number, reorder: boolean): MemberSettings {
  const tiny = dice.percent(60);
  const appendBytesMax = dice.percent(30) ? 1 : 1024 * 1024;
  const sometimes = <T>(small: T, usual: T): T => (dice.percent(30) ? small : usual);
  return {
    heartbeatMs,
    electionMs,
    preVote: dice.percent(85),
    strictReconfigCheck: dice.percent(60),
    initialElectionTickAdvance: dice.percent(70),
    snapshotCount: tiny ? dice.pick([5, 10, 30]) : dice.pick([100, 1000]),
    snapshotCatchUpEntries: tiny ? dice.pick([0, 1, 5, 20]) : 500,
    maxWals: dice.pick([1, 2, 5]),
    compactionBatchLimit: dice.pick([1, 3, 10, 1000]),
    compactionSleepMs: dice.pick([1, 10, 50]),
    autoCompactionRevisions: dice.percent(20) ? dice.pick([5, 50]) : 0,
    watchProgressNotifyMs: dice.pick([300, 1000, 10_000]),
    valueCacheBytes: dice.pick([0, 2000, 100_000, 16_000_000]),
    leaseCheckpoint: dice.percent(50),
    quotaBackendBytes: dice.percent(8) ? dice.pick([60_000, 200_000]) : 0,
    maxLearners: dice.pick([1, 1, 2]),
    walSegmentBytes: dice.pick([8192, 16_384, 16_384, 65_536]),
    appendBytesMax,
    // Hundreds of messages with an entry each that arrive in any order are refused one by one, and
    // each refusal lets the leader send them all again.
    inflightMessagesMax: sometimes(1, reorder && appendBytesMax === 1 ? 8 : 512),
    committedBytesMax: sometimes(1, 4 * 1024 * 1024),
    uncommittedBytesMax: sometimes(2000, 64 * 1024 * 1024),
    watchStreamBytesMax: sometimes(5600, 16 * 1024 * 1024),
    catchUpRevisionsMax: dice.pick([1, 3, 1000]),
  };
}

function makeClients(dice: Dice, { busy: isBusy = false, leases = 0, counters = 0, nested = false }: PlanOptions): ClientPlan[] {
  const clients: ClientPlan[] = [];
  const add = (role: ClientRole, count: number, thinkMs: () => number): void => {
    for (let i = 0; i < count; i++) {
      clients.push({
        role,
        seed: dice.random.below(2 ** 31),
        thinkMs: thinkMs(),
        roamPercent: dice.pick([0, 5, 30, 100]),
        timeoutMs: dice.pick([1500, 5000, 10_000]),
        ...(nested && role === "kv" ? { nested } : {}),
      });
    }
  };
  const pace = isBusy ? 40 : dice.pick([60, 150, 300, 600]);
  add("kv", isBusy ? 8 : dice.between(2, 5), () => dice.between(pace >> 1, pace * 2));
  add("watch", dice.between(0, 3), () => dice.between(500, 5000));
  add("follower-watch", 1, () => 100);
  if (dice.percent(60)) add("lease", dice.between(1, 3), () => dice.between(200, 1000));
  if (dice.percent(40)) add("lock", dice.between(2, 3), () => dice.between(100, 800));
  if (dice.percent(30)) add("election", dice.between(2, 3), () => dice.between(100, 800));
  if (leases > 0) add("lease", leases, () => dice.between(50, 300));
  if (counters > 0) add("counter", counters, () => dice.between(1, 20));
  return clients;
}

/**
 * The steady load takes the place of the clients of the KV service, who would ask for more or less.
 */
function withLoad(clients: readonly ClientPlan[], rate: number): Pick<Plan, "clients" | "rate"> {
  return rate === 0 ? { clients } : { clients: clients.filter(({ role }) => role !== "kv"), rate };
}

function makeFaults(
  dice: Dice,
  enabled: ReadonlySet<FaultKind>,
  durationMs: number,
  members: number,
  wantedMs: number | undefined,
): Fault[] {
  const faults: Fault[] = [];
  const kinds = KINDS.filter((kind) => enabled.has(kind));
  if (kinds.length === 0) return faults;
  const drawnMs = dice.pick([500, 2000, 5000, 10_000]);
  const everyMs = wantedMs ?? drawnMs;
  for (let at = dice.between(0, 3000); at < durationMs; at += dice.between(everyMs >> 1, everyMs * 2)) {
    faults.push(makeFault(dice, dice.pick(kinds), at, members));
  }
  return faults;
}

/** Out of dice of their own, so that a seed keeps all else that it has decided so far. */
function makeSecondOpeners(seed: number, durationMs: number, { faults: wanted }: PlanOptions): Fault[] {
  const dice = new Dice(seedFor(seed, 12));
  const faults: Fault[] = [];
  if (wanted === undefined ? dice.percent(60) : !wanted.includes("second-opener")) return faults;
  const everyMs = dice.pick([1000, 5000, 15_000]);
  for (let at = dice.between(0, everyMs); at < durationMs; at += dice.between(everyMs >> 1, everyMs * 2)) {
    faults.push({ kind: "second-opener", at, target: dice.pick(["leader", "follower", "any"]), deletesLock: dice.percent(30) });
  }
  return faults;
}

function makeFault(dice: Dice, kind: DrawnKind, at: number, members: number): Fault {
  const target = (): Target => dice.weighted({ leader: 40, follower: 25, any: 35 });
  const many = (): Target => dice.weighted({ leader: 35, follower: 20, any: 25, majority: 8, all: 12 });
  const downMs = (): number => dice.pick([0, 10, 300, 1500, 5000, 12_000]);
  switch (kind) {
    case "crash":
    case "power-loss":
      return { kind, at, target: many(), downMs: downMs(), again: dice.percent(15) ? dice.between(1, 4) : 0 };
    case "die-at-disk":
      return {
        kind,
        at,
        target: target(),
        operations: dice.between(1, dice.pick([5, 60])),
        how: dice.pick(["kill", "power-loss"]),
        downMs: downMs(),
      };
    case "pause":
      return {
        kind,
        at,
        target: target(),
        forMs: dice.pick([20, 150, 400, 1200, 3000, 8000, 20_000]),
        frozen: dice.percent(30),
        inputFirst: dice.percent(50),
      };
    case "restart":
      return { kind, at, target: target(), downMs: downMs() };
    case "partition":
      return {
        kind,
        at,
        forMs: dice.pick([300, 1500, 4000, 10_000]),
        shape: dice.pick(["isolate", "isolate", "halves", "ring", "bridge", "one-way", "links"]),
        target: target(),
        noticed: dice.percent(50),
        seed: dice.random.below(2 ** 31),
      };
    case "clients-cut":
      return { kind, at, forMs: dice.pick([500, 3000, 8000]), target: target(), answersOnly: dice.percent(50) };
    case "network":
      return {
        kind,
        at,
        forMs: dice.pick([500, 2000, 6000]),
        lossPercent: dice.pick([0, 5, 30]),
        duplicatePercent: dice.pick([0, 10, 50]),
        delayMs: dice.pick([0, 20, 100, 500]),
      };
    case "slow-disk":
      return { kind, at, forMs: dice.pick([1000, 4000, 12_000]), target: target(), syncMs: dice.pick([20, 200, 1500, 6000]) };
    case "disk-full":
      return { kind, at, forMs: dice.pick([500, 3000, 8000]), target: target(), freeBytes: dice.between(0, dice.pick([100, 20_000])) };
    case "sync-error":
      return { kind, at, target: target(), forMs: dice.pick([500, 3000]), forever: dice.percent(40) };
    case "backend-error":
      return { kind, at, target: target() };
    case "bit-flip":
      return { kind, at, target: target(), where: dice.pick(["log", "log", "store", "snapshot"]), seed: dice.random.below(2 ** 31) };
    case "clock-rate":
      return { kind, at, forMs: dice.pick([2000, 10_000]), target: dice.between(0, members - 1), ratePercent: dice.between(95, 105) };
    case "wall-jump":
      return { kind, at, target: target(), deltaMs: dice.pick([-3_600_000, -1000, 1000, 3_600_000]) };
    default:
      return kind satisfies never;
  }
}

function makeOperator(dice: Dice, durationMs: number, members: number, options: PlanOptions): OperatorAction[] {
  const actions: OperatorAction[] = [];
  const drawn = dice.weighted({ none: 30, maintenance: 25, members: 45 });
  const resizes = drawn === "members" && members <= 2 && dice.percent(60);
  const style = options.operator ?? (resizes ? "resize" : drawn);
  if (style === "none") return actions;
  const drawnMs = dice.pick([1000, 3000, 8000]);
  const everyMs = options.operatorEveryMs ?? drawnMs;
  const target = (): Target => (style === "leaders" ? "follower" : dice.weighted({ leader: 35, follower: 30, any: 35 }));
  const weights: Partial<Record<OperatorAction["kind"], number>> =
    style === "leaders" || style === "resize"
      ? { [style === "leaders" ? "move-leader" : "resize"]: 1 }
      : style === "maintenance"
        ? { "move-leader": 30, defragment: 20, hash: 25, backup: 15 }
        : {
            add: members < MEMBERS_MAX ? 22 : 5,
            promote: 22,
            remove: 14,
            replace: 10,
            "update-urls": 8,
            "move-leader": 10,
            defragment: 4,
            hash: 8,
            backup: 4,
          };
  for (let at = dice.between(500, 5000); at < durationMs; at += dice.between(everyMs >> 1, everyMs * 2)) {
    const kind = dice.weighted<OperatorAction["kind"]>(weights);
    switch (kind) {
      case "add":
        actions.push({ kind, at, learner: dice.percent(60), startMs: dice.pick([0, 100, 2000, 8000]) });
        break;
      case "promote":
      case "resize":
      case "hash":
        actions.push({ kind, at });
        break;
      case "remove":
      case "update-urls":
      case "replace":
      case "move-leader":
      case "defragment":
      case "backup":
        actions.push({ kind, at, target: target() });
        break;
      default:
        kind satisfies never;
    }
  }
  return actions;
}

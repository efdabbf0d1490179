/**
 * `npm run mutants`: members with deliberate faults (test/mutants), each of which the simulator, or
 * a random harness of one part, has to notice; a harness that does not is not to be trusted about
 * the sound members either. What notices a mutant must be content with the sound code at the same
 * seed. Prints how many seeds each took; the last line is `N passed, N failed`.
 */
import { availableParallelism } from "node:os";
import { mutantNamed } from "../../mutants/index.ts";
import { bundle } from "../../support/faulty-code.ts";
import { bundleDeployWorker, timeoutMsOf } from "../deploy/build.ts";
import type { DeployPlan, ScenarioName } from "../deploy/orchestrator.ts";
import type { EpisodeKind } from "./autopilot-plan.ts";
import { PART_NAMES, type Part } from "./parts.ts";
import { type FaultKind, makePlan, type PlanOptions } from "./plan.ts";
import { Pool } from "./pool.ts";
import type { Task } from "./worker.ts";

interface Hunt {
  /** Of the mutant. */
  readonly name: string;
  /** Where it happens often. */
  readonly plan?: PlanOptions;
  /**
   * Seldom or never met by whole members: the harness of a part that has to notice it, in place of
   * the simulator.
   */
  readonly part?: Part;
  /** The deployment test must detect it, in place of the simulator. */
  readonly deploy?: Omit<DeployPlan, "seed">;
}

type Workers = Pool<Task | DeployPlan>;

const DEATHS: readonly FaultKind[] = ["crash", "power-loss", "die-at-disk"];
const PARTS: readonly FaultKind[] = ["partition", "pause", "network"];
const small: PlanOptions = { members: 3, durationMs: 20_000 };
const three: PlanOptions = { ...small, operator: "none" };
const changing: PlanOptions = { ...small, operator: "members" };
/** Several change the members all the time and do not know of each other. */
const crowded: PlanOptions = { ...changing, operators: 3, operatorEveryMs: 500 };
/** Duplicates come late, in any order. */
const LATE = { duplicatePerMille: 300, lateMs: 20_000, reorder: true } as const;
/** Partitions, one after the other. */
const storm: PlanOptions = { ...three, busy: true, faults: ["partition"], faultsEveryMs: 2500 };
/** Leadership goes to and fro while many leases are renewed. */
const leased: PlanOptions = { ...small, durationMs: 60_000, operator: "leaders", operatorEveryMs: 1000, leases: 8 };
const migrating: PlanOptions = { ...three, etcd: 2, migrates: true, busy: true, faults: DEATHS };
/** No faults but the one that is judged while it lasts. */
const tried: PlanOptions = { ...three, durationMs: 3000, faults: [] };
/** Members, mostly the leader, fall behind while many leases are granted and revoked. */
const stalling: PlanOptions = { ...three, leases: 24, faults: ["slow-apply", "hung-disk"], faultsEveryMs: 2000 };
const tiny = { snapshotCount: 5, snapshotCatchUpEntries: 0 } as const;
const unattended = (...episodes: EpisodeKind[]): PlanOptions => ({ members: 3, autopilot: { episodes } });
const deploying = (deploys: number, ...scenarios: ScenarioName[]): Omit<DeployPlan, "seed"> => ({ deploys, scenarios });

const HUNTS: readonly Hunt[] = [
  { name: "deploy-joins-any-service", deploy: deploying(3, "neighbour") },
  { name: "deploy-closes-without-handover", deploy: deploying(5, "rolling-update", "blue-green") },
  { name: "deploy-founder-ignores-members", deploy: deploying(2, "partial-dns") },
  { name: "deploy-forgets-seen-cluster", deploy: deploying(2, "forgotten-cluster") },
  { name: "deploy-wiped-founder-serves", deploy: deploying(3, "wiped-founder") },
  { name: "deploy-founds-without-backup", deploy: deploying(1, "total-loss") },
  { name: "deploy-founds-on-silence", deploy: deploying(1, "lasting-disks") },
  { name: "deploy-init-repeats", deploy: deploying(1, "backup-owner") },
  { name: "deploy-ignores-backup-owner", deploy: deploying(1, "backup-owner") },
  { name: "deploy-overwrites-claim", deploy: deploying(1, "backup-owner") },
  { name: "deploy-forgets-rejection", deploy: deploying(1, "backup-owner") },
  { name: "deploy-drill-replaces", deploy: deploying(1, "backup-owner") },
  { name: "deploy-claims-mount-point", deploy: deploying(2, "backup-owner") },
  { name: "deploy-restores-on-silence", deploy: deploying(1, "backup-owner") },
  { name: "deploy-heir-needs-no-name", deploy: deploying(4, "backup-owner") },
  { name: "deploy-heir-needs-no-secret", deploy: deploying(4, "backup-owner") },
  { name: "deploy-restores-one-clone", deploy: deploying(1, "backup-owner") },
  { name: "deploy-lasting-disks-shrink", deploy: deploying(1, "lasting-disks") },
  { name: "deploy-lasting-stop-offers", deploy: deploying(4, "backup-owner") },
  { name: "deploy-forgets-backup", deploy: deploying(1, "backup-owner") },
  { name: "deploy-liveness-reads", deploy: deploying(1, "slow-recovery") },
  { name: "deploy-backup-keeps-hole", deploy: deploying(10, "total-loss") },
  { name: "deploy-serves-without-lease", deploy: deploying(4, "failover") },
  { name: "deploy-ready-on-ending-lease", deploy: deploying(1, "manual-recovery") },
  { name: "deploy-slow-bucket-pauses", deploy: deploying(1, "short-lease") },
  { name: "deploy-only-leader-beats", deploy: deploying(4, "failover") },
  { name: "deploy-drops-log-tail", deploy: deploying(4, "failover") },
  { name: "deploy-term-falls", deploy: deploying(4, "failover") },
  { name: "deploy-revision-falls", deploy: deploying(4, "failover") },
  { name: "deploy-superseded-data-expires", deploy: deploying(4, "failover") },
  { name: "deploy-survivor-keeps-writes", deploy: deploying(4, "failover") },
  { name: "deploy-ignores-loss-bound", deploy: deploying(4, "failover") },
  { name: "deploy-removes-late", deploy: deploying(4, "failover") },
  { name: "deploy-serves-without-promises", deploy: deploying(4, "failover") },
  { name: "deploy-forgets-time-waited", deploy: deploying(4, "failover") },
  { name: "deploy-hides-recovery", deploy: deploying(4, "failover") },
  { name: "deploy-hides-kept-writes", deploy: deploying(4, "failover") },
  { name: "deploy-pause-expires-leases", deploy: deploying(4, "failover") },
  { name: "deploy-trusts-record-url", deploy: deploying(4, "failover") },
  { name: "deploy-pair-takes-over-early", deploy: deploying(1, "pair") },
  { name: "deploy-pair-ignores-position", deploy: deploying(1, "pair") },
  { name: "deploy-pair-ignores-claim", deploy: deploying(1, "pair") },
  { name: "deploy-pair-ignores-own-demotion", deploy: deploying(1, "pair") },
  { name: "deploy-pair-uses-void-claim", deploy: deploying(1, "pair") },
  { name: "deploy-pair-keeps-unused-claim", deploy: deploying(1, "pair") },
  { name: "deploy-pair-fails-over-outdated", deploy: deploying(1, "pair") },
  { name: "deploy-pair-removes-absent", deploy: deploying(1, "pair") },
  { name: "deploy-jobs-start-together", deploy: deploying(4, "blocking-jobs") },
  { name: "deploy-poison-not-isolated", deploy: deploying(4, "poison-job") },
  { name: "deploy-producers-fill-quota", deploy: deploying(4, "full-quota") },
  { name: "deploy-canary-keeps-cron", deploy: deploying(4, "changing-cron") },
  { name: "deploy-each-restore-founds", deploy: deploying(2, "restore-each") },
  { name: "deploy-majority-discards-data", deploy: deploying(2, "forced-minority") },
  { name: "lease-checkpoint-not-cleared", deploy: deploying(50, "rolling-update", "evict") },
  { name: "lease-restarts-with-leader", deploy: deploying(50, "rolling-update", "evict") },
  { name: "lease-deadline-ignored", deploy: deploying(15, "rolling-update", "stop-all") },
  { name: "lease-deadline-not-moved", deploy: deploying(30, "rolling-update", "evict") },
  { name: "wal-skip-vote-sync", plan: { ...three, faults: ["power-loss", "partition"] } },
  { name: "wal-skip-entry-sync", plan: { ...three, faults: ["power-loss"] } },
  { name: "commit-old-term", part: "raft-cluster" },
  {
    name: "reset-vote-on-step-down",
    plan: { ...three, faults: PARTS, settings: { preVote: false } },
  },
  { name: "no-noop", plan: { ...three, faults: PARTS } },
  {
    name: "read-without-round",
    plan: { ...storm, durationMs: 60_000 },
  },
  { name: "reuse-read-token", plan: { ...three, busy: true, faults: PARTS, network: LATE } },
  { name: "ack-full-log", part: "strange-leader" },
  { name: "no-conflict-truncation", plan: { ...three, faults: PARTS } },
  { name: "truncate-always", plan: { ...three, faults: ["network"] } },
  { name: "wal-drop-directory-sync", plan: { ...three, faults: ["power-loss"] } },
  { name: "position-in-separate-batch", plan: { ...three, faults: ["crash", "power-loss"] } },
  {
    name: "apply-before-durable",
    plan: { members: 1, durationMs: 20_000, operator: "none", faults: ["power-loss"] },
  },
  { name: "snapshot-without-conf", part: "strange-leader" },
  { name: "learner-counted", plan: { ...changing, faults: [...DEATHS, ...PARTS] } },
  { name: "two-pending-confs", plan: { ...crowded, faults: [] } },
  // The server waits for ReadIndex before it proposes a change, which hides this fault.
  { name: "no-own-term-check-before-conf", part: "raft-cluster" },
  {
    name: "removed-keeps-campaigning",
    plan: { ...changing, faults: PARTS, settings: { preVote: false } },
  },
  { name: "compaction-removes-tombstone-at-c", plan: three },
  {
    name: "progress-bypasses-queue",
    plan: { ...three, settings: { watchProgressNotifyMs: 300, catchUpRevisionsMax: 1 } },
  },
  { name: "watcher-reset-on-snapshot", plan: { ...three, faults: ["partition"], settings: tiny } },
  {
    name: "lagging-watcher-advanced-on-full-queue",
    plan: { ...three, settings: { watchStreamBytesMax: 400 } },
  },
  { name: "expire-leases-on-follower", plan: { ...leased, operator: "none", faults: [] } },
  { name: "keep-old-leaders-expiry", plan: { ...leased, faults: [] } },
  { name: "renew-without-recheck", plan: { ...stalling, faults: ["slow-disk", "hung-disk"] } },
  { name: "renew-unapplied-revoke", plan: stalling },
  { name: "overlook-unapplied-grant", plan: stalling },
  { name: "stalled-leader-expires-leases", plan: { ...tried, trial: "hung-disk" } },
  { name: "leases-count-during-stall", plan: { ...tried, members: 1, trial: "pause" } },
  { name: "slow-leader-keeps-leading", plan: { ...tried, trial: "hung-disk" } },
  { name: "slow-leaders-flap", plan: { ...tried, trial: "leaders-slow" } },
  { name: "lease-grace-unbounded", plan: { ...tried, members: 1, trial: "leaders-busy" } },
  { name: "lease-restarts-with-leader", plan: { ...tried, trial: "leaders-move" } },
  { name: "lease-checkpoint-not-cleared", plan: { ...leased, faults: [], settings: { autopilot: true } } },
  { name: "checkpoint-race-unseen", plan: { ...leased, leases: 24, faults: ["slow-disk", "hung-disk"], settings: { autopilot: true } } },
  { name: "lease-deadline-ignored", plan: { ...tried, members: 1, trial: "leaders-restart" } },
  { name: "lease-deadline-by-own-clock", plan: { ...tried, trial: "leaders-move" } },
  { name: "retry-in-client", plan: { ...three, faults: ["crash", "clients-cut"] } },
  { name: "strip-txn-ranges", plan: three },
  { name: "ignore-backend-error", plan: { ...three, faults: ["backend-error", "crash"] } },
  { name: "ignore-short-write", plan: { ...three, members: 1, faults: ["disk-full", "crash"] } },
  { name: "wal-skip-claims", part: "damaged-log" },
  {
    name: "send-vote-before-durable",
    plan: { ...three, faults: ["power-loss", "die-at-disk", "partition"] },
  },
  { name: "send-ack-before-durable", plan: { ...three, faults: ["power-loss"] } },
  { name: "vote-without-log-check", plan: { ...three, faults: [...DEATHS, ...PARTS] } },
  { name: "vote-twice", plan: { ...three, faults: PARTS } },
  { name: "commit-beyond-covered", part: "strange-leader" },
  { name: "heartbeat-commit-unclamped", plan: { ...three, faults: PARTS } },
  { name: "ignore-future-check", plan: three },
  { name: "delete-range-skips-last", plan: three },
  {
    name: "nested-compare-sees-writes",
    plan: { ...three, busy: true, nested: true, keys: 3, faults: [] },
  },
  {
    name: "future-start-lowered-on-snapshot",
    plan: { ...three, faults: ["partition"], settings: tiny },
  },
  { name: "late-proposal-passed-on", plan: { ...leased, faults: [] } },
  { name: "backup-skips-lost-journal", plan: { ...three, members: 1, faults: DEATHS, faultsEveryMs: 2000, backup: "faulty" } },
  { name: "backup-forgets-revocations", plan: { ...three, members: 1, faults: [], leases: 4, backup: "healthy" } },
  { name: "histories-not-compared", plan: { ...three, etcd: 0, durationMs: 3000, faults: [], trial: "majority-wiped" } },
  { name: "join-reuses-cluster-id", plan: { ...tried, join: true, trial: "majority-wiped" } },
  { name: "restore-not-noticed", plan: { ...three, etcd: 0, faults: ["restore"] } },
  { name: "started-only-with-client-urls", plan: { ...three, etcd: 0, faults: ["wipe"], noClientUrls: true } },
  { name: "rollback-not-noticed", plan: { ...three, etcd: 0, faults: ["roll-back"] } },
  { name: "reported-commits-ignored", plan: { ...tried, etcd: 0, trial: "voter-rolled-back" } },
  { name: "survey-skipped", plan: { ...tried, etcd: 0, trial: "voter-rolled-back" } },
  { name: "outdated-mark-restores-rules", plan: migrating },
  { name: "end-of-rules-not-stored", plan: migrating },
  { name: "start-without-lock", plan: { ...three, faults: ["second-opener"] } },
  { name: "write-without-hold", plan: { ...three, faults: ["second-opener"] } },
  { name: "autopilot-promotes-first", plan: unattended("one-dies") },
  { name: "autopilot-adds-up-outages", plan: unattended("outage") },
  { name: "autopilot-shrinks-cluster", plan: unattended("outage") },
  { name: "autopilot-judges-by-commit", plan: unattended("quorum-loss") },
  { name: "autopilot-trusts-responses", plan: unattended("one-dies") },
  { name: "autopilot-without-cooldown", plan: unattended("bad-favorite") },
  { name: "autopilot-equal-priorities-swap", plan: unattended("faults") },
  { name: "autopilot-deletes-replaced-data", plan: unattended("one-dies") },
];

const USAGE = `npm run mutants -- [options]
  --only A,B      these (parts of their names)
  --seeds N       give up after so many seeds each (150)
  --jobs J        runs side by side, otherwise one per core, two at most`;

/** What a seed gave: nothing, or what was said. */
type Verdict = { readonly check: string; readonly message: string } | undefined;

interface Outcome {
  readonly killed: boolean;
  /** Columns of the table behind the promise. */
  readonly row: string;
}

const WORKER = "test/chaos/sim/worker.ts";
/** A run that takes longer goes round in circles. */
const RUN_TIMEOUT_MS = 300_000;

function taskOf({ plan, part, deploy }: Hunt, seed: number): Task | DeployPlan {
  if (deploy !== undefined) return { ...deploy, seed };
  if (part !== undefined) return { kind: "part", part, seed };
  // Plans are tuned for what the seed's own clients do.
  return { kind: "run", plan: makePlan(seed, { rate: 0, etcd: 0, ...plan }), verify: false };
}

async function judge(pool: Workers, hunt: Hunt, seed: number): Promise<Verdict> {
  const result = await pool.perform(taskOf(hunt, seed), hunt.deploy && timeoutMsOf(hunt.deploy));
  switch (result.kind) {
    case "crashed":
      return { check: "crash", message: result.message };
    case "ran":
      return result.report.violation;
    case "judged":
      return result.violation;
    case "shrunk":
      return undefined;
    default:
      return result satisfies never;
  }
}

async function pursue(hunt: Hunt, sound: Workers, seedsMax: number): Promise<Outcome> {
  const harness = hunt.deploy !== undefined ? "deployment test" : hunt.part === undefined ? "simulator" : PART_NAMES[hunt.part];
  await using made = await (hunt.deploy === undefined ? bundle([hunt.name], [WORKER]) : bundleDeployWorker([hunt.name]));
  const mutated: Workers = new Pool({ timeoutMs: RUN_TIMEOUT_MS, worker: made.paths[0] });
  try {
    for (let seed = 1; seed <= seedsMax; seed++) {
      const verdict = await judge(mutated, hunt, seed);
      if (verdict === undefined) continue;
      const said = `${seed} | ${harness} | ${verdict.check} | ${oneLine(verdict.message)}`;
      // The mutant names a variable that the source no longer has, so its bug never ran.
      if (/ReferenceError|is not defined/.test(verdict.message)) return { killed: false, row: `${said} | OUTDATED MUTANT` };
      // A worker also times out on a busy machine, or is killed for its memory.
      if (verdict.check === "crash") return { killed: false, row: `${said} | NO CHECK FAILED` };
      const same = await judge(sound, hunt, seed);
      if (same === undefined) return { killed: true, row: `${said} | clean` };
      return { killed: false, row: `${said} | FAILS, TOO: ${same.check}: ${oneLine(same.message)}` };
    }
    return { killed: false, row: `ALIVE after ${seedsMax} | ${harness} | - | - | -` };
  } finally {
    mutated.close();
  }
}

async function main(words: readonly string[]): Promise<void> {
  let only: readonly string[] = [];
  let seedsMax = 150;
  let jobs = Math.min(2, availableParallelism());
  const rest = [...words];
  for (let word = rest.shift(); word !== undefined; word = rest.shift()) {
    if (word === "--only") only = (rest.shift() ?? "").split(",");
    else if (word === "--seeds") seedsMax = Number(rest.shift());
    else if (word === "--jobs") jobs = Math.max(1, Number(rest.shift()));
    else {
      console.error(`what is ${word}?\n\n${USAGE}`);
      process.exitCode = 2;
      return;
    }
  }
  const chosen = HUNTS.filter(({ name }) => only.length === 0 || only.some((part) => name.includes(part)));
  if (chosen.length === 0) {
    console.error(`nothing that is hunted here has ${only.join(" or ")} in its name; the others are noticed by the tests of their part`);
    process.exitCode = 2;
    return;
  }
  await using made = await bundle([], [WORKER]);
  const sound: Workers = new Pool({ timeoutMs: RUN_TIMEOUT_MS, worker: made.paths[0] });
  await using madeForDeploys = await bundleDeployWorker([]);
  const soundForDeploys: Workers = new Pool({ timeoutMs: RUN_TIMEOUT_MS, worker: madeForDeploys.paths[0] });
  const outcomes = new Map<Hunt, Outcome>();
  const queue = [...chosen];
  const work = async (): Promise<void> => {
    for (let hunt = queue.shift(); hunt !== undefined; hunt = queue.shift()) {
      const began = performance.now();
      const outcome = await pursue(hunt, hunt.deploy === undefined ? sound : soundForDeploys, seedsMax);
      outcomes.set(hunt, outcome);
      process.stderr.write(`${hunt.name}: ${outcome.row} (${((performance.now() - began) / 1000).toFixed(1)} s)\n`);
    }
  };
  await Promise.all(Array.from({ length: jobs }, work));
  sound.close();
  soundForDeploys.close();
  console.log("| mutant | what no longer holds | seeds | noticed by | check | what was said | sound code, same seed |");
  console.log("| --- | --- | --- | --- | --- | --- | --- |");
  for (const hunt of chosen) console.log(`| ${hunt.name} | ${mutantNamed(hunt.name).breaks} | ${outcomes.get(hunt)?.row} |`);
  const killed = [...outcomes.values()].filter((outcome) => outcome.killed).length;
  console.log(`${killed} passed, ${chosen.length - killed} failed`);
  process.exitCode = killed === chosen.length ? 0 : 1;
}

function oneLine(message: string): string {
  const [line = ""] = message.replaceAll("|", "/").split("\n");
  return line.length > 110 ? `${line.slice(0, 107)}...` : line;
}

await main(process.argv.slice(2));

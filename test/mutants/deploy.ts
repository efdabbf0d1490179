/** Bugs in joining, leaving and jobs, which the deployment test must detect. */
import type { Mutant } from "./mutant.ts";

const ADMISSIONS = "src/add-ons/joining/leader/admissions.ts";
const PAIR = "src/add-ons/recovery/protocol/pair-step.ts";
const TAKEOVER = "src/add-ons/recovery/member/takeover.ts";

export const DEPLOY_MUTANTS: readonly Mutant[] = [
  {
    name: "deploy-jobs-start-together",
    breaks: "a busy worker keeps its jobs",
    edits: [{ file: "src/client/jobs/worker-session.ts", from: "await this.#shared.starts.wait();", to: "" }],
  },
  {
    name: "deploy-poison-not-isolated",
    breaks: "a job that crashes its process makes no other a dead letter",
    edits: [{ file: "src/client/jobs/choice.ts", from: "isNewRecord(value) ?", to: "true ?" }],
  },
  {
    name: "deploy-producers-fill-quota",
    breaks: "a backlog leaves space for its workers",
    edits: [{ file: "src/server/services/admission.ts", from: 'costBytes > 0 && "success" in request', to: "false" }],
  },
  {
    name: "deploy-canary-keeps-cron",
    breaks: "the expression of the running code applies",
    edits: [{ file: "src/client/schedules/definition.ts", from: "if (isHeld && (!isNew || before.includes(own)))", to: "if (!isNew)" }],
  },
  {
    name: "deploy-joins-any-service",
    breaks: "a replica joins only the cluster of its own service",
    edits: [{ file: ADMISSIONS, from: "if (mismatch !== undefined) return", to: "if (false) return" }],
  },
  {
    name: "deploy-closes-without-handover",
    breaks: "graceful shutdowns never cost the quorum",
    edits: [
      {
        file: "src/embed/replica/replica-hosting.ts",
        from: 'await member.handOver?.(leaves ? "leave" : "close", HAND_OVER_MS)',
        to: "false",
      },
    ],
  },
  {
    name: "deploy-founder-ignores-members",
    breaks: "a replica that a member has contacted founds no cluster",
    edits: [
      {
        file: "src/add-ons/joining/applicant/applicant.ts",
        from: "if (serviceMismatch(own, service, peerUrls) === undefined) {",
        to: "if (member === undefined && serviceMismatch(own, service, peerUrls) === undefined) {",
      },
    ],
  },
  {
    name: "deploy-forgets-seen-cluster",
    breaks: "a replica that has seen a cluster founds no other",
    edits: [
      {
        file: "src/add-ons/joining/applicant/applicant-step.ts",
        from: "return record.clusters.length > 0 ? join(",
        to: "return seen.length > 0 ? join(",
      },
    ],
  },
  {
    name: "deploy-wiped-founder-serves",
    breaks: "the wiped founder of a grown cluster acknowledges no write of its own",
    edits: [
      {
        file: "src/add-ons/joining/applicant/applicant.ts",
        from: "replica !== undefined && !hasPeers(replica)",
        to: "replica !== undefined && (!hasPeers(replica) || replica.service.peers.join() === this.#options.config.initialAdvertisePeerUrls.join())",
      },
    ],
  },
  {
    name: "deploy-each-restore-founds",
    breaks: "replicas that were restored from one backup form one cluster",
    edits: [{ file: "src/server/start/decide.ts", from: "config.isReplica === true && members.length === 1", to: "false" }],
  },
  {
    name: "deploy-founds-without-backup",
    breaks: "a service that has lost all its disks restores its backup",
    edits: [
      {
        file: "src/add-ons/recovery/steps/automatic.ts",
        from: "return { timelines, timeline, target",
        to: "return { timelines, timeline: undefined, target",
      },
    ],
  },
  {
    name: "deploy-serves-without-lease",
    breaks: "with failover, two generations never serve concurrently",
    edits: [{ file: "src/add-ons/recovery/member/fence.ts", from: "if (heartbeat.enforces) return NO_LEASE;", to: "" }],
  },
  {
    name: "deploy-slow-bucket-pauses",
    breaks: "a slow bucket pauses no cluster that a dead bucket does not",
    edits: [{ file: "src/add-ons/recovery/member/fence.ts", from: "attempts.areTooSlow = heartbeat.isOverdue;", to: "void 0;" }],
  },
  {
    name: "deploy-ready-on-ending-lease",
    breaks: "without failover, a deploy while the bucket hangs fails no write",
    edits: [{ file: "src/add-ons/recovery/member/recovering-member.ts", from: "if (mayCloseSoon)", to: "if (false)" }],
  },
  {
    name: "fence-serves-unchecked",
    breaks: "an old volume or a paused member checks for a successor before it serves",
    edits: [
      {
        file: "src/add-ons/recovery/member/fence.ts",
        from: "if (this.#sinceTick.elapsedMs > PAUSE_MS) this.tick();",
        to: "return undefined;",
      },
    ],
  },
  {
    name: "deploy-only-leader-beats",
    breaks: "one member that reaches the bucket keeps its cluster current",
    edits: [{ file: "src/add-ons/recovery/member/heartbeat.ts", from: "WRITE_AFTER = 1.75", to: "WRITE_AFTER = 1000" }],
  },
  {
    name: "deploy-drops-log-tail",
    breaks: "a recovery keeps the acknowledged writes at the end of a survivor's log",
    edits: [
      {
        file: "src/add-ons/recovery/steps/found-generation.ts",
        from: "storage.lastIndex();",
        to: "storage.initialState().hardState.commit;",
      },
    ],
  },
  {
    name: "deploy-term-falls",
    breaks: "a recovery raises the term",
    edits: [{ file: "src/add-ons/offline/restore.ts", from: "writeLog(founders, term, options)", to: "writeLog(founders, TERM, options)" }],
  },
  {
    name: "deploy-revision-falls",
    breaks: "a recovery raises the revision",
    edits: [{ file: "src/add-ons/offline/restore.ts", from: "contents.revision < revisionMin", to: "false" }],
  },
  {
    name: "deploy-superseded-data-expires",
    breaks: "a superseded replica never deletes its data",
    edits: [{ file: "src/add-ons/joining/member/join-loop.ts", from: "isCompared && !isSuperseded", to: "isCompared" }],
  },
  {
    name: "deploy-survivor-keeps-writes",
    breaks: "a survivor without a quorum uploads its last writes",
    edits: [{ file: "src/add-ons/joining/member/join-loop.ts", from: "this.#member.backup?.uploadWithoutLeader()", to: "0" }],
  },
  {
    name: "deploy-ignores-loss-bound",
    breaks: "a failover by an in-sync replica loses at most 3 s",
    edits: [{ file: "src/add-ons/recovery/member/permit.ts", from: "if (this.mayWrite) return undefined;", to: "return undefined;" }],
  },
  {
    name: "deploy-removes-late",
    breaks: "a dead follower stalls no write if the bucket responds in 500 ms",
    edits: [{ file: "src/add-ons/recovery/member/in-sync-leader.ts", from: "LAG_ROUNDS = 3", to: "LAG_ROUNDS = 11" }],
  },
  {
    name: "deploy-serves-without-promises",
    breaks: "a failover never overlaps a cluster that serves without its bucket",
    edits: [
      {
        file: "src/add-ons/recovery/member/in-sync-leader.ts",
        from: "permit.promised.advance(oldest, 0)",
        to: "permit.promised.advance(confirmed, 0)",
      },
    ],
  },
  {
    name: "deploy-forgets-time-waited",
    breaks: "restarts do not keep a survivor from failing over",
    edits: [{ file: "src/add-ons/recovery/replica/quorum-observer.ts", from: "store?.resume(notesOf(site.file).waited);", to: "" }],
  },
  {
    name: "deploy-hides-recovery",
    breaks: "every recovery is reported",
    edits: [{ file: "src/add-ons/recovery/steps/found-generation.ts", from: "recovery: claim.report", to: "recovery: undefined" }],
  },
  {
    name: "deploy-hides-kept-writes",
    breaks: "a volume with lost writes says so",
    edits: [{ file: "src/add-ons/recovery/replica/kept-writes.ts", from: "revision > source.revision", to: "false" }],
  },
  {
    name: "deploy-pause-expires-leases",
    breaks: "leases survive a pause",
    edits: [{ file: "src/server/wiring/background.ts", from: "member.whyFenced() !== undefined", to: "false" }],
  },
  {
    name: "deploy-trusts-record-url",
    breaks: "only a shared record says that failover is active",
    edits: [{ file: "src/add-ons/recovery/member/agreement.ts", from: "if (isProven)", to: "if (true)" }],
  },
  {
    name: "deploy-pair-takes-over-early",
    breaks: "a replica takes over only when its claim has won",
    edits: [
      { file: TAKEOVER, from: "if (written === undefined) return undefined;", to: "if (!written) return { term, index: last.index };" },
    ],
  },
  {
    name: "deploy-pair-ignores-position",
    breaks: "an outdated replica does not take over",
    edits: [{ file: PAIR, from: "reaches || pair.claimant === self", to: "pair.claimant === undefined || pair.claimant === self" }],
  },
  {
    name: "deploy-pair-ignores-claim",
    breaks: "only one replica claims a term",
    edits: [{ file: PAIR, from: "claimant, term: term + 1, index: 0", to: "claimant, term, index: 0" }],
  },
  {
    name: "deploy-pair-ignores-own-demotion",
    breaks: "a replica that may have lost its vote does not take over",
    edits: [{ file: "src/server/consensus/forced-demotion.ts", from: '(kind !== "update" && memberId === self)', to: "false" }],
  },
  {
    name: "deploy-pair-uses-void-claim",
    breaks: "an election voids a claim",
    edits: [{ file: TAKEOVER, from: "claimed?.term !== driver.proposalTerm || claimed.index !== log.last", to: "!claimed" }],
  },
  {
    name: "deploy-pair-keeps-unused-claim",
    breaks: "a pair is protected again after an unused claim",
    edits: [{ file: TAKEOVER, from: "driver.transferLeader(peer)", to: "void peer" }],
  },
  {
    name: "deploy-pair-fails-over-outdated",
    breaks: "an outdated replica waits for the other",
    edits: [{ file: "src/add-ons/recovery/protocol/recovery-step.ts", from: "pair !== undefined && survivors", to: "false && survivors" }],
  },
  {
    name: "deploy-pair-removes-absent",
    breaks: "a returning replica keeps its store",
    edits: [{ file: "src/add-ons/autopilot/decide.ts", from: "policy.keepsPair === true", to: "false" }],
  },
  {
    name: "deploy-liveness-reads",
    breaks: "the liveness probe does not interrupt a recovery",
    edits: [
      { file: "src/transports/http/health.ts", from: "livez: LIVENESS_CHECKS", to: "livez: { read: READINESS_CHECKS.serializable_read }" },
    ],
  },
  {
    name: "deploy-backup-keeps-hole",
    breaks: "a backup with a missing object gets a new snapshot",
    edits: [{ file: "src/add-ons/continuous-backup/upload/audit.ts", from: "this.#writer.abandonSnapshot();", to: "" }],
  },
  {
    name: "deploy-majority-discards-data",
    breaks: "a member gives up its data only for a cluster that has the same history",
    edits: [
      { file: ADMISSIONS, from: "if (this.#isForked(member)) return", to: "if (false) return" },
      { file: ADMISSIONS, from: "member.commitIndex > consensus.driver.commit", to: "false" },
    ],
  },
];

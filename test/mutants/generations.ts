/**
 * Faults in the recovery protocol that the exhaustive search must find
 * (test/suites/explore/replicas).
 */
import type { Mutant } from "./mutant.ts";

const GENERATION = "src/add-ons/recovery/protocol/generation.ts";
const HEARTBEAT = "src/add-ons/recovery/protocol/heartbeat-step.ts";
const OWNER = "src/add-ons/recovery/owner/owner-step.ts";
const RECOVERY = "src/add-ons/recovery/protocol/recovery-step.ts";

export const GENERATIONS_MUTANTS: readonly Mutant[] = [
  {
    name: "generations-replaced-writes",
    breaks: "a replaced cluster never writes the record",
    edits: [{ file: HEARTBEAT, from: 'return { outcome: "superseded" };', to: 'return { outcome: "write", generation: own, leaseMs };' }],
  },
  {
    name: "generations-shortens-lease",
    breaks: "each version of the record promises the rest of the previous lease",
    edits: [{ file: HEARTBEAT, from: "Math.max(leaseMs, record.leaseMs - staleMs)", to: "leaseMs" }],
  },
  {
    name: "generations-takes-unrelated-record",
    breaks: "an unrelated cluster never takes the record",
    edits: [{ file: OWNER, from: "!isReplacement(store, surroundings)", to: "false" }],
  },
  {
    name: "generations-restores-on-silence",
    breaks: "without failover, a restore needs an operator's word",
    edits: [{ file: RECOVERY, from: "!isOnOffer(record, policy.ephemeral)", to: "false" }],
  },
  {
    name: "generations-claims-early",
    breaks: "a cluster that has a quorum and reaches its bucket is never replaced",
    edits: [
      { file: RECOVERY, from: "staleMs < record.leaseMs", to: "2 * staleMs < record.leaseMs" },
      { file: RECOVERY, from: "leaseLeftMs(record, staleMs)", to: "leaseLeftMs(record, 2 * staleMs)" },
      { file: RECOVERY, from: "ABSENT_MS = 30_000", to: "ABSENT_MS = 0" },
    ],
  },
  {
    name: "generations-ignores-quorum",
    breaks: "a responding quorum vetoes a recovery",
    edits: [{ file: RECOVERY, from: "hasLeader || isFounding", to: "isFounding" }],
  },
  {
    name: "generations-ignores-doubt",
    breaks: "a starting process vetoes a recovery",
    edits: [{ file: RECOVERY, from: " ?? survey.doubt", to: "" }],
  },
  {
    name: "generations-minority-restores",
    breaks: "a restore needs more than half of the replicas",
    edits: [{ file: RECOVERY, from: "counted < needed", to: "false" }],
  },
  {
    name: "generations-ignores-bootstrap",
    breaks: "a restore needs bootstrap",
    edits: [{ file: RECOVERY, from: "!policy.bootstrap", to: "false" }],
  },
  {
    name: "generations-ignores-rank",
    breaks: "a later generation is newer than any log of an earlier one",
    edits: [{ file: RECOVERY, from: "rank(b) - rank(a) || ", to: "" }],
  },
  {
    name: "generations-ignores-log-term",
    breaks: "a log of a later term is newer than a longer one",
    edits: [{ file: RECOVERY, from: "b.data.term - a.data.term || ", to: "" }],
  },
  {
    name: "generations-ignores-backup-term",
    breaks: "the backup is newer than a longer log of an earlier term",
    edits: [{ file: RECOVERY, from: " && term >= backup.term", to: "" }],
  },
  {
    name: "generations-forgets-ancestors",
    breaks: "a member of any replaced cluster stops when it sees a successor",
    edits: [{ file: GENERATION, from: "[...previous.replaces, previous.cluster]", to: "[previous.cluster]" }],
  },
  {
    name: "generations-trusts-rollback",
    breaks: "a recovery replaces the latest known generation, even after a rollback",
    edits: [{ file: RECOVERY, from: "latestOf(recorded, known)", to: "recorded" }],
  },
  {
    name: "generations-skips-volume-wait",
    breaks: "a recovery waits for the volume that has the last writes",
    edits: [{ file: RECOVERY, from: "staleMs < policy.volumeTimeoutMs", to: "false" }],
  },
  {
    name: "generations-never-fails-over",
    breaks: "a single survivor fails over without an operator",
    edits: [{ file: RECOVERY, from: "obstacle === undefined && all.length > 0", to: "false" }],
  },
  {
    name: "generations-waits-for-absent",
    breaks: "a restore does not wait forever for absent replicas",
    edits: [{ file: RECOVERY, from: "staleMs >= ABSENT_MS || ", to: "" }],
  },
];

/**
 * The situations that the simulator and the deployment test avoid or excuse. Each stands for a limit
 * that users must know. A situation without such a limit is a bug, and does not belong here.
 */
export interface Exclusion {
  /** What the test does not do, or does not count as a failure. */
  readonly excludes: string;
  /** The limit, as a user meets it. */
  readonly limit: string;
}

export const EXCLUSIONS = {
  "voter-majority-lost": {
    excludes: "Destroying the data of half or more of the current voters without a graceful shutdown.",
    limit: "The cluster then has no quorum until an operator recovers it. With one or two voters, one such loss is enough.",
  },
  "loss-while-votes-move": {
    excludes: "Destroying a voter's data while another voter closes, or while the leader replaces an unavailable one.",
    limit: "The leader needs a few seconds to replace a dead voter. A voter that stops for good in that time counts as a second loss.",
  },
  "last-copy-stopped": {
    excludes: "Stopping the last ready replica of a service without volumes, or restarting only some replicas after a full stop.",
    limit: "After all replicas have stopped, the volumes of the last voters must return.",
  },
  "founder-lost-while-founding": {
    excludes: "Destroying a replica's data before the first deployment is ready.",
    limit: "If the first founder loses its volume during founding, the others wait until an operator empties their data directories.",
  },
  "isolated-founders": {
    excludes: "Starting a full set of empty founders that a partition or stale DNS hides from the members, unless `bootstrap` is false.",
    limit: "Such replicas cannot tell a partition from a first deployment, and found a second cluster. `bootstrap: false` forbids that.",
  },
  "lying-disk": {
    excludes: "Losing data that fsync has confirmed, except as a fault on a minority while the members do not change (`mayDamage`).",
    limit: "Disks must honour fsync. A majority that loses confirmed data loses acknowledged writes.",
  },
  "wiped-before-published": {
    excludes: "Wiping a member before all voters have its name, or expecting an etcd leader to notice a wipe.",
    limit: "A statically configured member that is wiped in its first moments, or under an etcd leader, must be removed and added again.",
  },
  "unreached-sole-founder": {
    excludes: "The clients of a wiped or restored sole founder that no member has reached, and joining beside it (`isOutsider`).",
    limit:
      "Flags that name only the member itself found a second cluster during a partition. Update `--initial-cluster` when a cluster grows.",
  },
  "undetected-rollback": {
    excludes: "Two leaders, diverging logs and stale reads after a rollback whose peers did not respond in time (excuses.ts, H4).",
    limit: "A rolled-back member can lose writes unless a peer that knows their commit responds within an election timeout of its start.",
  },
  "rollback-to-replaced-identity": {
    excludes: "A member's stop with a history mismatch, after all members lost their identity files and one was rolled back past that.",
    limit: "The old identity then counts as another history. A member in the minority stops with its data intact, and must be added again.",
  },
  "slow-store-among-etcd": {
    excludes: "Stalled writes under a leader with a slow store, unless it and a quorum of the other voters run holdfast.",
    limit: "etcd does not report its applied index, so such a leader does not transfer leadership. Use `move-leader`.",
  },
  "leases-outlive-leaders": {
    excludes: "Requiring an abandoned lease to end while leaders keep changing, without autopilot or with etcd's rules.",
    limit: "Each new leader then gives an ordinary lease its whole TTL again, as in etcd.",
  },
  "stop-after-disk-fault": {
    excludes: "A member's stop, failed start or failed call after an I/O error or damage on its own disk (`isExplainedByDisk`).",
    limit: "A member exits when its disk fails, and needs a supervisor that restarts it.",
  },
  "outnumbered-history": {
    excludes: "The stop of an intact member after a majority was wiped, and any progress of its cluster (fork-trial.ts).",
    limit: "Wiped members with the founding flags can form a second cluster. The member with the data stops and keeps it.",
  },
  "lost-data-not-healed": {
    excludes: "Requiring a wiped, restored or rolled-back member to catch up after it has stopped three times (`STOPS_TO_GIVE_UP`).",
    limit: "A member that cannot be healed exits with advice at every start, and needs an operator.",
  },
  "send-only-without-pre-vote": {
    excludes: "A member that can send but not receive, with `--pre-vote=false`.",
    limit: "Without pre-vote, such a member disrupts every election.",
  },
  "forced-minority": {
    excludes: "The warning about two clusters, and a replica's stop with its data unchanged, after a forced start (`isForked`).",
    limit: "`--force-new-cluster` beside other replicas splits the service. An operator must empty one side.",
  },
  "overlap-without-failover": {
    excludes: "An isolated cluster that serves after its successor was restored by empty replicas (`allowsOverlap`).",
    limit: "Unless it pauses without its bucket, a cluster that reaches neither that nor its successor serves on. Those writes are lost.",
  },
  "flipped-bit-not-healed": {
    excludes: "Requiring a member with a flipped bit to return: the simulator may kill it before it has marked its store for healing.",
    limit: "A damaged member counts as failed until it has healed.",
  },
} as const satisfies Record<string, Exclusion>;

export type ExclusionName = keyof typeof EXCLUSIONS;

/** An excuse ends a run without failing it, so it must name a limit of this list. */
export type Excuse = `${string} (${ExclusionName})`;

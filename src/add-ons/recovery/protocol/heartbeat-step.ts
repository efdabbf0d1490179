/**
 * Decides whether a member with a quorum writes a heartbeat to the cluster record, waits, or has
 * been superseded. It is a pure function.
 *
 * Its part of the invariants in invariants.ts:
 * - A replaced cluster never writes the record, and no cluster yields to one that it has replaced.
 * - A version of the record promises at least the rest of the lease of the version before it.
 *
 * A quorum overwrites a missing, damaged or rolled-back record, unless it names a successor. A
 * cluster from an offline restore or `--force-new-cluster` takes over a stale record of its
 * service, unless its own timeline is the older one and was not promoted. It does not supersede the
 * previous holder, because it may be a drill. With failover, only the holder serves.
 */
import { type Generation, isSameCluster, mergeGenerations, replaces } from "./generation.ts";
import { adoptionOption, type ClusterRecord } from "./record.ts";

export interface HeartbeatFacts {
  readonly own: Generation;
  /** This member's setting. */
  readonly leaseMs: number;
  readonly record: ClusterRecord | undefined;
  /** How long this member has seen this version of the record. */
  readonly staleMs: number;
  /** Why the record is another service's. */
  readonly foreign: string | undefined;
  /** For an unrelated record: this cluster began after that one, or adopts it. */
  readonly mayFollow: boolean;
}

export type HeartbeatStep =
  | { readonly outcome: "write"; readonly generation: Generation; readonly leaseMs: number }
  | { readonly outcome: "superseded" }
  | { readonly outcome: "wait"; readonly reason: string };

export function heartbeatStep({ own, leaseMs, record, staleMs, foreign, mayFollow }: HeartbeatFacts): HeartbeatStep {
  if (record === undefined) return { outcome: "write", generation: own, leaseMs };
  const { generation } = record;
  if (replaces(generation, own.cluster)) return { outcome: "superseded" };
  if (isSameCluster(generation.cluster, own.cluster) || replaces(own, generation.cluster)) {
    return { outcome: "write", generation: mergeGenerations(own, generation), leaseMs: Math.max(leaseMs, record.leaseMs - staleMs) };
  }
  // This cluster comes from an offline restore or a forced start, or has the wrong URL.
  if (foreign !== undefined) return { outcome: "wait", reason: foreign };
  if (staleMs < record.leaseMs) return { outcome: "wait", reason: "another cluster of this service holds the cluster record" };
  if (!mayFollow) {
    const advice = `empty this cluster's data directories to restore that one, or keep this one with ${adoptionOption(record)}`;
    return { outcome: "wait", reason: `the cluster record names a later cluster of this service; ${advice}` };
  }
  return { outcome: "write", generation: mergeGenerations(own, { ...generation, number: generation.number + 1 }), leaseMs };
}

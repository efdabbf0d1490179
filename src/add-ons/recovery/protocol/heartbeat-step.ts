/**
 * Decides whether a member with a quorum writes a heartbeat to the cluster record. It is a pure
 * function.
 *
 * Its part of the invariants in invariants.ts:
 * - A replaced cluster never writes the record.
 * - A version of the record promises at least the rest of the lease of the version before it.
 *
 * A heartbeat only renews a record that names its cluster. `owner/owner-step.ts` decides about any
 * other one, such as a missing, damaged or rolled-back record.
 */
import { type Generation, isSameCluster, mergeGenerations, replaces } from "./generation.ts";
import type { ClusterRecord } from "./record.ts";

export interface HeartbeatFacts {
  readonly own: Generation;
  /** This member's setting. */
  readonly leaseMs: number;
  readonly record: ClusterRecord | undefined;
  /** How long this member has seen this version of the record. */
  readonly staleMs: number;
}

export type HeartbeatStep =
  | { readonly outcome: "write"; readonly generation: Generation; readonly leaseMs: number }
  | { readonly outcome: "superseded" | "not-named" };

export function heartbeatStep({ own, leaseMs, record, staleMs }: HeartbeatFacts): HeartbeatStep {
  if (record !== undefined && replaces(record.generation, own.cluster)) return { outcome: "superseded" };
  if (record === undefined || !isSameCluster(record.generation.cluster, own.cluster)) return { outcome: "not-named" };
  return { outcome: "write", generation: mergeGenerations(own, record.generation), leaseMs: Math.max(leaseMs, record.leaseMs - staleMs) };
}

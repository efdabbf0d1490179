/** The cluster as the checks see it, and helpers to word their findings. */

import type { ClusterReport, DiagnosedMember, Finding, Id, MemberReport, PairState, Severity } from "../../api/diagnostics.contract.ts";
import { hexId } from "../../base/ids.ts";

/** In 15 minutes. Kubernetes waits up to five minutes between restarts. */
const CRASH_LOOP = 3;

export interface Subject extends Omit<ClusterReport, "members"> {
  readonly members: readonly DiagnosedMember[];
  readonly voters: readonly DiagnosedMember[];
  /** The voters that a majority needs. */
  readonly quorum: number;
  readonly hasQuorum: boolean;
  /** Absent if no member that responded knows a leader. */
  readonly leaderId: Id | undefined;
  readonly failureTolerance: number;
}

export type Check = (cluster: Subject) => Finding[];

export function finding(check: string, severity: Severity, members: readonly MemberReport[], summary: string, advice: string): Finding {
  return { check, severity, members: members.map(nameOf), summary, advice };
}

/** The ID as `holdfastctl member` commands take it. */
export function hexOf(id: Id): string {
  return hexId(BigInt(id));
}

export function nameOf({ name, id }: MemberReport): string {
  return name || hexOf(id);
}

/** "n1", "n1 and n2", "n1, n2 and n3". */
export function namesOf(members: readonly MemberReport[]): string {
  const names = members.map(nameOf);
  return names.length < 2 ? names.join("") : `${names.slice(0, -1).join(", ")} and ${names.at(-1)}`;
}

/** Undefined unless the members are a pair. A risk that either of them reports counts. */
export function pairOf(members: readonly MemberReport[]): PairState | undefined {
  const states = members.flatMap(({ vitals }) => vitals?.recovery?.pair ?? []);
  return states.find(({ risk }) => risk !== undefined) ?? states[0];
}

export const SINGLE_VOTER: RegExp = /^holdfast: the cluster has shrunk to one voter/;

/** The member's own errors. A missing leader, alarms and a single voter concern the whole cluster. */
export function ownErrors({ status }: MemberReport): readonly string[] {
  return status?.errors.filter((error) => !/^etcdserver: no leader$|\balarm:/.test(error) && !SINGLE_VOTER.test(error)) ?? [];
}

export function isInCrashLoop({ vitals }: MemberReport): boolean {
  return (vitals?.crashes ?? 0) >= CRASH_LOOP;
}

/** True if every member that reports its settings runs with `--autopilot`. */
export function hasAutopilot({ members }: Subject): boolean {
  const known = members.filter(({ vitals }) => vitals?.isComplete === true);
  return known.length > 0 && known.every(({ vitals }) => vitals?.autopilot !== undefined);
}

/**
 * The types of the leader's membership decisions: the observed members, and the resulting steps.
 */

import type { MemberRecord } from "../../../api/member-change.ts";
import { hexId, type MemberId } from "../../../base/ids.ts";
import type { Intent } from "../../../server/member/add-ons.contract.ts";
import { hasAddress } from "../service.ts";

/**
 * - "up": it has caught up. If it is a replica, it stops only with this leader's consent.
 * - "pending": it is connected, or has only just been added, but cannot be counted on yet.
 * - "lost": it has just lost its connection.
 * - "absent": it has been unreachable or stalled for a while, or may stop at any moment.
 */
export type Presence = "up" | "pending" | "lost" | "absent";

export interface Health {
  /** How long it has not responded, or has accepted none of the entries that it lacks. */
  readonly deadMs: number;
  /** How long it has responded and replicated without a break. */
  readonly workingMs: number;
  /** How long it has also been caught up and able to serve. */
  readonly readyMs: number;
  readonly runsAutopilot: boolean;
  /** Undefined for etcd, and until it has responded. */
  readonly priority: number | undefined;
}

export interface ObservedMember extends Pick<MemberRecord, "id" | "name" | "peerUrls" | "isLearner">, Health {
  /** It lost leadership recently, or a transfer to it failed. */
  readonly isCoolingDown: boolean;
  readonly presence: Presence;
  /** It is up and can serve. */
  readonly isReady: boolean;
  readonly isHealing: boolean;
  readonly isReplica: boolean;
  /** It is a learner whose vote a leader has taken. */
  readonly isDemoted: boolean;
  /** Its disk lasts, so a graceful stop must not leave the only copy on one disk. */
  readonly keepsVoters?: boolean | undefined;
  readonly intent?: Intent | undefined;
  /** It has been closing for so long that the replicas that close with it have said so. */
  readonly isOverdue: boolean;
  /** The peer URLs at which it runs, if they differ from the recorded ones. */
  readonly movedTo?: readonly string[] | undefined;
}

/** A process that is waiting to be added as a learner. */
export type Applicant = Pick<ObservedMember, "id" | "name" | "peerUrls" | "isReplica">;

export interface Observation {
  readonly leader: MemberId;
  /** Including the leader. */
  readonly members: readonly ObservedMember[];
  readonly applicants: readonly Applicant[];
  /** False among etcd members, which cannot apply a demotion. */
  readonly canDemote: boolean;
}

export interface Policy {
  /** False: the leader only manages replicas. */
  readonly autopilot: boolean;
  readonly deadAfterMs: number;
  /** How long a member must have worked before a step relies on it. */
  readonly stableAfterMs: number;
  /** Dead members are removed without a replacement down to this many voters. 0 means never. */
  readonly minVoters: number;
  /** `minVoters` is the default of `joinCluster`, which yields to lasting disks. */
  readonly impliesMinVoters?: boolean | undefined;
  /** The leader has failover and a lasting disk, so the other replica of a pair will return. */
  readonly keepsPair?: boolean | undefined;
  /** Odd. It applies to clusters with replicas. */
  readonly maxVoters: number;
  /** Replicas do not count. */
  readonly maxLearners: number;
}

export type Step = { readonly reason: string } & (
  | { readonly kind: "promote" | "demote" | "remove" | "transfer-leadership"; readonly member: ObservedMember }
  | { readonly kind: "update"; readonly member: ObservedMember; readonly peerUrls: readonly string[] }
  | { readonly kind: "add-standby"; readonly member: Applicant }
);

/** Whether votes.ts decides on its vote. Any other learner is a standby, or an operator's. */
export function takesVotes({ isReplica, isDemoted }: ObservedMember): boolean {
  return isReplica || isDemoted;
}

/**
 * Whether only leaving lowers the number of voters. One member's setting suffices, so that the result
 * does not depend on which member leads during a deploy.
 */
export function keepsVoters({ members }: Observation): boolean {
  return members.some((member) => member.keepsVoters === true);
}

export function sharesUrl(a: Pick<MemberRecord, "peerUrls">, b: Pick<MemberRecord, "peerUrls">): boolean {
  return a.peerUrls.some((url) => hasAddress(b.peerUrls, url));
}

export function describe({ id, name }: Pick<MemberRecord, "id" | "name">): string {
  return name === "" ? hexId(id) : `${name} (${hexId(id)})`;
}

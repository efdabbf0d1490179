/** The states of handover.ts, and what the leader observes in them. It mirrors leader-view.ts. */

import type { Observation, ObservedMember, Presence } from "../../../../src/add-ons/joining/leader/observation.ts";
import type { MemberId } from "../../../../src/base/ids.ts";
import type { Intent } from "../../../../src/server/member/add-ons.contract.ts";

export interface Node {
  readonly role: "applicant" | "learner" | "voter" | "removed";
  /** False: an earlier release, which reports no intent. */
  readonly isReplica: boolean;
  readonly isRunning: boolean;
  /** It has been ready since it was added. */
  readonly hasResumed: boolean;
  readonly intent: Intent | undefined;
  /** A consent on its way. That of an earlier leader is valid until the node learns the new term. */
  readonly consent: "current" | "earlier" | undefined;

  // The leader's knowledge.
  readonly link: "connected" | "lost" | "down" | "dead";
  /** The intent in the last report. For an applicant: its request has arrived. */
  readonly report: Intent | "stay" | undefined;
  readonly reportIsOf: "now" | "earlier-term";
  readonly closing: "overdue" | "released" | undefined;
}

/** How often each event may still happen. */
export interface Budget {
  readonly start?: number;
  readonly close?: number;
  readonly leave?: number;
  readonly restart?: number;
  readonly election?: number;
  /** The leader has no connection to a staying member, and gets one before it finds it absent. */
  readonly disconnection?: number;
  /** A stopped member reaches `deadAfterMs`. */
  readonly expiry?: number;
  /** A member of an earlier release stops without notice, once a successor is ready. */
  readonly retirement?: number;
}

export interface State {
  /** The oldest first. The position is the id. */
  readonly nodes: readonly Node[];
  readonly leader: number | undefined;
  readonly budget: Budget;
}

export const UNOBSERVED = { report: undefined, reportIsOf: "now", closing: undefined } as const;
export const APPLICANT: Node = {
  ...{ role: "applicant", isReplica: true, isRunning: true, hasResumed: false, intent: undefined, consent: undefined, link: "connected" },
  ...UNOBSERVED,
};
export const DEAD_MS = { connected: 0, lost: 0, down: 2000, dead: 30_000 } as const;
export const STABLE_MS = 10_000;

export const isMember = ({ role }: Node): boolean => role === "voter" || role === "learner";

/** A different 16-bit number for each state of one node. JSON would take most of the search's time. */
export function codeOf(node: Node): number {
  let code = 2 * Number(node.isRunning) + Number(node.hasResumed);
  const add = <T>(value: T, values: readonly T[]): void => {
    code = code * values.length + values.indexOf(value);
  };
  add(node.role, ["applicant", "learner", "voter", "removed"]);
  add(node.intent, [undefined, "close", "leave"]);
  add(node.consent, [undefined, "current", "earlier"]);
  add(node.link, ["connected", "lost", "down", "dead"]);
  add(node.report, [undefined, "stay", "close", "leave"]);
  add(node.reportIsOf, ["now", "earlier-term"]);
  add(node.closing, [undefined, "overdue", "released"]);
  return code;
}

/** `keeping` has the positions of the members with `ephemeral: false`. */
export function observe({ nodes, leader = 0 }: State, keeping: readonly number[]): Observation {
  const where = (matches: (node: Node) => boolean): ObservedMember[] =>
    nodes.flatMap((node, at) => (matches(node) ? observeNode(node, at, at === leader, keeping.includes(at)) : []));
  const applicants = where(({ role, report }) => role === "applicant" && report !== undefined);
  return { leader: BigInt(leader) as MemberId, members: where(isMember), applicants, canDemote: true };
}

function observeNode(node: Node, at: number, isLeader: boolean, keepsVoters: boolean): ObservedMember {
  const presence = presenceOf(node);
  const isWorking = node.link === "connected" && node.report !== undefined;
  const workingMs = isLeader ? Number.POSITIVE_INFINITY : isWorking ? 2 * STABLE_MS - at : 0;
  return {
    id: BigInt(at) as MemberId,
    name: String(at),
    peerUrls: [String(at)],
    isLearner: node.role !== "voter",
    deadMs: DEAD_MS[node.link],
    workingMs,
    readyMs: workingMs,
    runsAutopilot: node.report !== undefined,
    priority: 0,
    isCoolingDown: false,
    presence,
    isReady: presence === "up",
    isHealing: false,
    isReplica: node.isReplica && node.report !== undefined,
    // Members of an earlier release begin as voters. A replica that is up takes votes either way.
    isDemoted: !node.isReplica && node.role === "learner",
    keepsVoters: keepsVoters && node.report !== undefined,
    intent: node.report === "stay" ? undefined : node.report,
    isOverdue: node.closing === "overdue",
  };
}

function presenceOf({ link, closing, report, reportIsOf }: Node): Presence {
  if (DEAD_MS[link] > 0 || closing === "released") return "absent";
  if (link === "lost") return "lost";
  return report === undefined || reportIsOf === "earlier-term" ? "pending" : "up";
}

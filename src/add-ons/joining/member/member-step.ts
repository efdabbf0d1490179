/**
 * Decides a running member's next step from the responses to its join requests. It is a pure
 * function.
 *
 * Invariant: a member gives up its data only when the leader has admitted it under a new id. After
 * any other response it keeps running on its data, or stops with it.
 */
import { type Decision, fromMembers, mostDecisive, type Responses } from "../protocol.ts";

export interface Standing {
  /** A peer or its own log has reported its removal. */
  readonly isRemoved: boolean;
  readonly hasLeader: boolean;
  /** See `RequestingMember.returns`. */
  readonly returns: boolean;
}

export type MemberStep = Exclude<Decision, { outcome: "stop" }>;

export function memberStep({ isRemoved, hasLeader, returns }: Standing, responses: Responses): MemberStep {
  const all = fromMembers(responses);
  const response = mostDecisive(all);
  if (response?.outcome === "join") return response;
  // Another history of this cluster may reject a member that serves its own history well.
  if (hasLeader && !isRemoved) return { outcome: "resume" };
  if (response?.outcome === "reject" && isRemoved) return response;
  if (isRemoved && !returns && all.length > 0 && all.every((one) => one.outcome === "wait" && one.isUnsupported === true)) {
    return { outcome: "reject", reason: "the other members do not run autopilot" };
  }
  if (response?.outcome === "reject" || (response?.outcome === "wait" && (isRemoved || response.cluster.fromLeader))) {
    return { outcome: "wait", reason: response.reason };
  }
  const mismatches = [...responses].flatMap(([url, one]) =>
    one.outcome === "silent" && one.isTls === true ? `${url}: ${one.reason}` : [],
  );
  if (mismatches.length > 0) return { outcome: "wait", reason: `this member has no leader (${mismatches.sort().join(", ")})` };
  return isRemoved ? { outcome: "wait", reason: "this member was removed, and no member of its cluster responds" } : { outcome: "resume" };
}

/** Describes the replicas of this service that serve other data. Undefined if there are none. */
export function rivalsIn(responses: Responses): string | undefined {
  const rivals = [...responses].flatMap(([url, response]) => {
    const isRival = response.outcome === "other-cluster" || (response.outcome === "reject" && response.isForked === true);
    return isRival ? `${url}: ${response.reason}` : [];
  });
  if (rivals.length === 0) return undefined;
  return `some replicas belong to another cluster (${rivals.sort().join(", ")}); stop the members of the wrong one and delete their data directories`;
}

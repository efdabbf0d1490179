/** Decides whether the other members can heal a running member that has lost acknowledged state. */
import type { MemberRecord } from "../../api/member-change.ts";
import type { MemberId } from "../../base/ids.ts";
import type { PeerAddress, PeerTransport } from "../../net/peer/index.ts";
import { isHealable } from "../directory/identity-file.ts";
import { replacementAdvice } from "../failures/advice.ts";

/**
 * The applied members. A member that has not applied its own addition goes by the peers it started
 * with.
 */
export function knownMembers(memberId: MemberId, applied: readonly MemberRecord[], peers: readonly PeerAddress[]): readonly MemberRecord[] {
  if (applied.some(({ id }) => id === memberId)) return applied;
  return [{ id: memberId, urls: [] }, ...peers].map(({ id, urls }) => ({ id, name: "", peerUrls: urls, clientUrls: [], isLearner: false }));
}

/** Such a member needs no peer to serve clients, so a restart would hide its loss. */
export function isOnlyVoter(memberId: MemberId, members: readonly MemberRecord[]): boolean {
  return members.every(({ id, isLearner }) => isLearner !== (id === memberId));
}

/** Why the others cannot heal it, with what to do; undefined when they can. */
export function whyLossIsFinal(
  memberId: MemberId,
  members: readonly MemberRecord[],
  transport: Pick<PeerTransport, "kindOf">,
): string | undefined {
  if (isOnlyVoter(memberId, members)) return `It knows no other voter that could heal it. ${replacementAdvice(memberId)}`;
  if (!isHealable({ memberId, members })) {
    return (
      "The other voters have no quorum without it, so they cannot heal it. If it was only rolled back, start it again after the leader " +
      `has stepped down, and it catches up. Otherwise, or if the cluster has gained voters since: ${replacementAdvice(memberId)}`
    );
  }
  const canHeal = members.some(({ id, isLearner }) => id !== memberId && !isLearner && transport.kindOf?.(id) !== "etcd");
  return canHeal ? undefined : `The other voters run etcd, which cannot heal it. ${replacementAdvice(memberId)}`;
}

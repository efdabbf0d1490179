import type { MemberRecord } from "../../api/member-change.ts";
import { hexId, type MemberId, NO_MEMBER } from "../../base/ids.ts";
import type { PeerAddress, PeerTransport } from "../../net/peer/index.ts";
import type { RawNode } from "../../raft/index.ts";
import { NEW_MEMBER } from "../directory/heal-marker.ts";

export interface ReadinessFacts {
  readonly memberId: MemberId;
  readonly leader: MemberId;
  /** This member lost data, and is not healed yet. */
  readonly healing: boolean;
  /** It heals only because it has just been admitted. */
  readonly isNew: boolean;
  /** Empty until the membership is known. */
  readonly members: readonly MemberRecord[];
  /** The peers known at startup. */
  readonly peers: readonly PeerAddress[];
  /** Members that have not started yet are known by these names only. */
  readonly initialCluster: readonly { readonly name: string; readonly urls: readonly string[] }[];
  readonly transport: Pick<PeerTransport, "activeSince">;
  /** A peer has committed an entry that this member's log lacks. */
  readonly missingCommit: RawNode["missingCommit"];
}

/** Describes, for the operator, why a member is not ready yet. */
export function notReadyReason(facts: ReadinessFacts): string {
  const { memberId, leader, healing, isNew, members, peers, initialCluster, transport, missingCommit } = facts;
  const known: Pick<MemberRecord, "id" | "name" | "peerUrls" | "isLearner">[] =
    members.length > 0
      ? [...members]
      : [{ id: memberId, urls: [] }, ...peers].map(({ id, urls }) => ({ id, name: "", peerUrls: urls, isLearner: false }));
  const isConnected = ({ id }: { id: MemberId }): boolean => id === memberId || transport.activeSince(id) !== undefined;
  const silent = known.filter((member) => !isConnected(member) && !member.isLearner);
  const names = silent.map(({ id, name, peerUrls }) => {
    const initial = initialCluster.find(({ urls }) => urls.some((url) => peerUrls.includes(url)));
    return `${name || initial?.name || hexId(id)} (${peerUrls.join(", ")})`;
  });
  const missing = names.length === 0 ? "" : `; no connection to ${names.join(", ")}`;
  if (healing && isNew) return `${NEW_MEMBER}${missing}`;
  if (healing) return `this member lost part of its data and is being healed by the others${missing}`;
  if (leader !== NO_MEMBER) return `the leader, ${hexId(leader)}, has not published this member's name and client URLs yet${missing}`;
  const voters = known.filter(({ isLearner }) => !isLearner);
  const connected = voters.filter(isConnected).length;
  const majority = Math.floor(voters.length / 2) + 1;
  if (connected < majority)
    return `there is no quorum: ${connected} of ${voters.length} members are connected, ${majority} are needed${missing}`;
  const advice = missingCommit && reporterAdvice(missingCommit.by, voters, isConnected({ id: missingCommit.by }));
  if (missingCommit !== undefined && advice !== undefined)
    return `member ${hexId(missingCommit.by)} has committed entry ${missingCommit.index}, which this member lacks${missing}. ${advice}`;
  return `there is no leader yet${missing}`;
}

/** A reporter that is a connected voter needs no operator, because it wins the next election. */
function reporterAdvice(reporter: MemberId, voters: readonly { id: MemberId }[], isConnected: boolean): string | undefined {
  if (!voters.some(({ id }) => id === reporter))
    return "It is no voter. If no voter has that entry, back up that member, stop it and restart the voters, which then lose the entry";
  if (isConnected) return undefined;
  return "Start it. If its data is lost for good and no leader is elected, restart the others, which then lose that entry";
}

/** Tracks the other members, and keeps the transport in step with the membership. */

import type { MemberChange } from "../../api/member-change.ts";
import { hexId, type MemberId, NO_MEMBER } from "../../base/ids.ts";
import type { Member } from "../member.ts";
import { CallDeadline } from "../services/call-deadline.ts";

export class Peers {
  readonly #member: Member;
  /** Whether any peer runs etcd, as of the last tick. */
  #anyEtcd = false;

  constructor(member: Member) {
    this.#member = member;
  }

  /** True if new proposals may be replicated to etcd members. */
  get amongEtcd(): boolean {
    return this.#member.state.etcdRules || this.#anyEtcd;
  }

  tick(): void {
    const { transport } = this.#member;
    if (transport.kindOf !== undefined) this.#anyEtcd = this.ids().some((id) => transport.kindOf?.(id) === "etcd");
  }

  /** Works even before any entry is applied. */
  ids(): readonly MemberId[] {
    const { state, booted, memberId } = this.#member;
    const members = state.membership.list();
    return (members.length > 0 ? members : booted.peers).map(({ id }) => id).filter((id) => id !== memberId);
  }

  /** Updates the peer connections, the metrics and the identity file to the current membership. */
  followMembers(): void {
    const { state, booted, observer, transport, memberId } = this.#member;
    const members = state.membership.list();
    booted.identity?.update(members);
    observer.onMembers?.(members.map(({ id }) => id));
    transport.setPeers(members.filter(({ id }) => id !== memberId).map(({ id, peerUrls }) => ({ id, urls: peerUrls })));
  }

  onMembersChanged(change: MemberChange): void {
    const member = this.#member;
    this.followMembers();
    member.autopilot?.admissions.onMembersChanged(change);
    member.deps.logger.info({ action: change.action, "member-id": hexId(change.member.id) }, "applied a configuration change through raft");
    if (change.action !== "remove" || change.member.id !== member.memberId) return;
    const { leader } = member.consensus.driver;
    // Without another leader, this member may know of the removal only from replaying its own log.
    member.consensus.ownRemoval.onRemoved(leader !== NO_MEMBER && leader !== member.memberId);
  }

  /** Requests every peer's version document. */
  reportedVersions(): readonly Promise<string>[] {
    const member = this.#member;
    const deadline = new CallDeadline(member.deps.clock, member.requestTimeoutMs, undefined);
    const responses = this.ids().map(async (id) => (await member.transport.fetchVersion?.(id, { signal: deadline.signal })) ?? "{}");
    void Promise.allSettled(responses).then(() => deadline.done());
    return responses;
  }
}

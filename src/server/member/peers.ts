/** Tracks the other members, and keeps the transport in step with the membership. */

import type { MemberChange, MemberRecord } from "../../api/member-change.ts";
import { hexId, type LogIndex, type MemberId, NO_MEMBER } from "../../base/ids.ts";
import type { PeerAddress } from "../../net/peer/index.ts";
import { CallDeadline } from "../calls/call-deadline.ts";
import type { Parts } from "./parts.ts";

/** How long a founder listens for a running cluster. Members contact an address at least every 1.2 s. */
export const LISTEN_MS = 1500;

type PeersParts = Parts<"consensus" | "publisher">;

export class Peers {
  readonly #member: PeersParts;
  /** Whether any peer runs etcd, as of the last tick. */
  #anyEtcd = false;
  #recorded: readonly PeerAddress[];
  /** Where members have stated that they run. */
  readonly #announced = new Map<MemberId, readonly string[]>();

  constructor(member: PeersParts) {
    this.#member = member;
    this.#recorded = member.booted.peers;
  }

  /** True if new proposals may be replicated to etcd members. */
  get amongEtcd(): boolean {
    // The last etcd member may have left since the tick, and a mark would bring ended rules back.
    return this.#member.state.etcdRules || (this.#anyEtcd && this.hasEtcdPeer());
  }

  /** See `state/etcd-rules.ts`. */
  get etcdMark(): LogIndex {
    return this.amongEtcd ? this.#member.state.appliedIndex + 1 : 0;
  }

  tick(): void {
    this.#anyEtcd = this.hasEtcdPeer();
  }

  hasEtcdPeer(): boolean {
    const { transport } = this.#member;
    return transport.kindOf !== undefined && this.ids().some((id) => transport.kindOf?.(id) === "etcd");
  }

  /** Works even before any entry is applied. */
  ids(): readonly MemberId[] {
    const { state, booted, memberId } = this.#member;
    const members = state.membership.list();
    return (members.length > 0 ? members : booted.peers).map(({ id }) => id).filter((id) => id !== memberId);
  }

  isConnected(id: MemberId): boolean {
    return id === this.#member.memberId || this.#member.transport.activeSince(id) !== undefined;
  }

  /** The recorded URLs come first, so a copy of a running member cannot take its place. */
  urlsOf(id: MemberId): readonly string[] {
    const recorded = this.#recorded.find((peer) => peer.id === id)?.urls ?? [];
    return [...new Set([...recorded, ...(this.#announced.get(id) ?? [])])].filter((url) => !isPlaceholder(url));
  }

  /** Where this member and its connected peers run. */
  runningUrls(): readonly string[] {
    const connected = this.#recorded.filter(({ id }) => this.isConnected(id));
    return [...this.#member.config.initialAdvertisePeerUrls, ...connected.flatMap(({ id, urls }) => this.#announced.get(id) ?? urls)];
  }

  /**
   * Dials that member at these URLs too. Members that all restart at new addresses have no other way
   * to reach the quorum that they need to update the membership.
   */
  onAnnounced(id: MemberId, urls: readonly string[]): void {
    if (urls.length === 0 || this.#announced.get(id)?.join() === urls.join() || !this.#recorded.some((peer) => peer.id === id)) return;
    this.#announced.set(id, urls);
    this.connect();
  }

  connect(): void {
    this.#member.transport.setPeers(this.#recorded.map(({ id }) => ({ id, urls: this.urlsOf(id) })));
  }

  /** Updates the peer connections, the metrics and the identity file to the current membership. */
  followMembers(): void {
    const { state, booted, observer, memberId } = this.#member;
    const members = state.membership.list();
    booted.identity?.update(members);
    observer.onMembers?.(members.map(({ id }) => id));
    this.#recorded = peersOf(members, memberId);
    for (const id of this.#announced.keys()) if (state.membership.isRemoved(id)) this.#announced.delete(id);
    this.connect();
  }

  onMembersChanged(change: MemberChange): void {
    const member = this.#member;
    const { id, peerUrls } = change.member;
    // The new record is more recent than the last announcement that this member has received.
    const hasMoved = change.action === "update" && !peerUrls.some((url) => isPlaceholder(url) || this.urlsOf(id).includes(url));
    if (hasMoved && member.publisher.published) this.#announced.delete(id);
    this.followMembers();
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

export function peersOf(members: readonly MemberRecord[], own: MemberId): PeerAddress[] {
  return members.filter((member) => member.id !== own).map((member) => ({ id: member.id, urls: member.peerUrls }));
}

/** A member must have a peer URL. One that has lost its own gets this kind, which resolves to nothing. */
export function isPlaceholder(url: string): boolean {
  return /\/\/moved-[0-9a-f]+\.invalid:/.test(url);
}

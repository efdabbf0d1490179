/**
 * The links to all peers. Members are always dialled. Other senders are remembered with their URLs
 * and dialled only when raft responds to them. A peer's protocol shows whether it runs holdfast or
 * etcd. That can change at any restart, and its link is then replaced.
 */
import type { MemberId } from "../../base/ids.ts";
import type { Message } from "../../raft/index.ts";
import { EtcdLink } from "./etcd/etcd-link.ts";
import type { MemberLink } from "./member-link.ts";
import { PeerLink } from "./peer-link.ts";
import type { PeerAddress, PeerHandlers, PeerKind } from "./transport.ts";
import type { TransportContext } from "./transport-context.ts";

/** Senders outside the membership that are remembered. */
const REMOTES_MAX = 32;

export class MemberLinks {
  readonly #context: TransportContext;
  readonly #handlers: PeerHandlers;
  readonly #links = new Map<MemberId, MemberLink>();
  /** Senders that are not members; oldest first. */
  readonly #remotes = new Map<MemberId, { urls: readonly string[]; link: MemberLink | undefined }>();
  readonly #kinds = new Map<MemberId, PeerKind>();

  constructor(context: TransportContext, handlers: PeerHandlers) {
    this.#context = context;
    this.#handlers = handlers;
  }

  has(peer: MemberId): boolean {
    return this.#links.has(peer);
  }

  /** To a member. */
  get(peer: MemberId): MemberLink | undefined {
    return this.#links.get(peer);
  }

  /** The link to a member or to a remembered sender. */
  linkTo(peer: MemberId): MemberLink | undefined {
    const link = this.#links.get(peer);
    if (link !== undefined) return link;
    const remote = this.#remotes.get(peer);
    if (remote === undefined) return undefined;
    remote.link ??= this.#make(peer, remote.urls);
    return remote.link;
  }

  urlsOf(peer: MemberId): readonly string[] {
    return this.#links.get(peer)?.urls ?? this.#remotes.get(peer)?.urls ?? [];
  }

  kindOf(peer: MemberId): PeerKind | undefined {
    return this.#kinds.get(peer);
  }

  /** Updates the links to match the members. Returns the ids of those that left. */
  setPeers(peers: readonly PeerAddress[]): readonly MemberId[] {
    const wanted = new Set<MemberId>();
    for (const { id, urls } of peers) {
      if (id === this.#handlers.memberId) continue;
      wanted.add(id);
      let link = this.#links.get(id);
      if (link === undefined) {
        link = this.#remotes.get(id)?.link ?? this.#make(id, urls);
        this.#links.set(id, link);
      }
      this.#remotes.delete(id);
      link.setUrls(urls);
      link.start();
    }
    const left = [...this.#links.keys()].filter((id) => !wanted.has(id));
    for (const id of left) {
      this.#links.get(id)?.close();
      this.#links.delete(id);
      // Keep the kind unless it was removed: replaying the log can add a known member again.
      if (this.#handlers.isRemoved(id)) this.#kinds.delete(id);
    }
    for (const [id, remote] of this.#remotes) {
      if (!this.#handlers.isRemoved(id)) continue;
      remote.link?.close();
      this.#remotes.delete(id);
    }
    return left;
  }

  /** Records a sender and its URLs. */
  learn(from: MemberId, urls: readonly string[]): void {
    const link = this.#links.get(from);
    if (link !== undefined) {
      link.kick();
      return;
    }
    if (urls.length === 0) return;
    const known = this.#remotes.get(from);
    if (known !== undefined) {
      known.urls = urls;
      known.link?.setUrls(urls);
      known.link?.kick();
      return;
    }
    if (this.#remotes.size >= REMOTES_MAX) {
      const oldest = this.#remotes.keys().next().value;
      if (oldest !== undefined) {
        this.#remotes.get(oldest)?.link?.close();
        this.#remotes.delete(oldest);
      }
    }
    this.#remotes.set(from, { urls, link: undefined });
  }

  /** Records what the peer runs. If that changes, the messages queued on its old link are lost. */
  found(peer: MemberId, kind: PeerKind): void {
    const before = this.#kinds.get(peer);
    if (before === kind) return;
    const link = this.#links.get(peer);
    const remote = this.#remotes.get(peer);
    if (link === undefined && remote === undefined) return;
    this.#kinds.set(peer, kind);
    if (before !== undefined || kind === "etcd") {
      this.#context.logger.info({ "remote-peer-id": peer.toString(16), runs: kind }, "detected the implementation of a remote peer");
    }
    if (link !== undefined && link.kind !== kind) {
      link.close();
      const next = this.#make(peer, link.urls);
      this.#links.set(peer, next);
      next.start();
      this.#context.unreachable(peer);
    }
    if (remote?.link !== undefined && remote.link.kind !== kind) {
      remote.link.close();
      remote.link = undefined;
    }
  }

  /** The link to a peer that has just used etcd's protocol; undefined if its URLs are unknown. */
  etcdLinkTo(peer: MemberId): EtcdLink | undefined {
    this.found(peer, "etcd");
    const link = this.linkTo(peer);
    return link instanceof EtcdLink ? link : undefined;
  }

  /** etcd members forward a proposal to the next leader. */
  takesLateProposals(): boolean {
    for (const { kind } of this.#links.values()) if (kind === "etcd") return true;
    return false;
  }

  close(): void {
    for (const link of this.#links.values()) link.close();
    for (const remote of this.#remotes.values()) remote.link?.close();
  }

  #make(peer: MemberId, urls: readonly string[]): MemberLink {
    if (this.#kinds.get(peer) !== "etcd") return new PeerLink(this.#context, peer, urls);
    return new EtcdLink(this.#context, peer, urls, (message) => this.#deliver(message));
  }

  #deliver(message: Message): void {
    if (this.#handlers.isRemoved(message.from)) throw new Error("the sender was removed");
    this.#handlers.onMessage(message);
  }
}

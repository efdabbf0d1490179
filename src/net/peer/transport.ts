/**
 * The transport between members. It is implemented over the network (MessagePack frames after an
 * HTTP Upgrade on the peer port) and in process. Sending never blocks: messages to a slow or absent
 * peer are dropped, and the peer is reported to raft as unreachable.
 */

import type { LightSignal } from "../../base/async/abort-listeners.ts";
import type { ClusterId, LogIndex, MemberId } from "../../base/ids.ts";
import type { Message, SnapshotRequest } from "../../raft/index.ts";
import type { Announcement } from "./announcements.ts";
import type { FetchedCluster } from "./fetch-members.ts";

export interface PeerTransport {
  /**
   * True if request options may create their signal lazily, in which case they cannot be spread.
   */
  readonly takesEnding?: boolean;
  /**
   * Starts accepting connections and dialling peers. Handlers are called from then on, never from
   * inside a call to the transport.
   */
  start(handlers: PeerHandlers): Promise<void>;
  /** Serves the peer port until `start`, for a process that is not a member yet. */
  serveApplicant?(handlers: JoinHandlers): void;
  /**
   * The members to talk to, without this one. Called again after every membership change:
   * connections to removed members are closed.
   */
  setPeers(peers: readonly PeerAddress[]): void;
  /**
   * Drops what it cannot queue (bounded per peer in messages and bytes). `message.to` picks the
   * peer; unknown ones are dropped. Snapshot messages go through `sendSnapshot` only.
   */
  send(messages: readonly Message[]): void;
  /**
   * What the member runs; undefined if not yet known. For "etcd", the server must send only what
   * etcd can handle. The value survives disconnections and changes when a new connection shows
   * otherwise. A transport without this method has only holdfast members.
   */
  kindOf?(peer: MemberId): PeerKind | undefined;
  /**
   * Streams a state snapshot with its raft message, at most one per peer at a time. Resolves when
   * the receiver has stored it and passed it to raft, and rejects otherwise. After a broken
   * connection it resumes from the receiver's offset. For an etcd member, `source` must have the
   * format "bolt" and match the message's index exactly. The caller closes `source`.
   */
  sendSnapshot(message: SnapshotRequest, source: SnapshotSource, signal: AbortSignal): Promise<void>;
  /**
   * Sends a small request to one member (forwarded lease calls, hash comparison, promotion): see
   * PeerHandlers.onRequest. For an etcd member it uses the equivalent HTTP endpoint, and rejects if
   * there is none.
   */
  request(to: MemberId, kind: PeerRequestKind, body: Uint8Array, options: PeerRequestOptions): Promise<Uint8Array>;
  /**
   * That member's response to GET /version, as JSON: `etcdserver`, `etcdcluster` and, from 3.6
   * on, `storage`. Rejects when it does not respond.
   */
  fetchVersion?(peer: MemberId, options: { signal: AbortSignal }): Promise<string>;
  /**
   * Monotonic ms since when the peer has been connected without a break; undefined when it is not.
   */
  activeSince(peer: MemberId): number | undefined;
  /** Monotonic ms when data last arrived from the peer; undefined if that is not known. */
  lastHeardMs?(peer: MemberId): number | undefined;
  /**
   * True if some peer may append a proposal in a later term than the one in which it was made, as
   * etcd does. Absent means false.
   */
  takesLateProposals?(): boolean;
  /**
   * The member list from `member`, or else from the running member with the highest applied index.
   * Undefined if it does not run. Callable before `start`. HTTP transports omit it, since callers
   * can use GET /members.
   */
  fetchMembers?(member?: MemberId): FetchedCluster | undefined;
  /** Closes all connections; idempotent, also before and during `start`. */
  close(): Promise<void>;
}

export interface PeerAddress {
  readonly id: MemberId;
  readonly urls: readonly string[];
}

export type PeerKind = "holdfast" | "etcd";

/**
 * Bodies and responses are the protobuf messages of the client API, except for "progress-reset",
 * "autopilot", "vitals" and "join", which are between our own members.
 */
export type PeerRequestKind =
  "lease-renew" | "lease-time-to-live" | "member-promote" | "hash-kv" | "status" | "progress-reset" | "autopilot" | "vitals" | "join";

export interface PeerRequestOptions {
  /** A cheaper equivalent of `signal`, for code that only listens for the abort. */
  readonly lightSignal?: LightSignal | undefined;
  readonly signal: AbortSignal;
  /** The auth token of the originating client. etcd members use it to authorize a promotion. */
  readonly token?: string | undefined;
}

/** The requests that a process receives from outside its cluster too. */
export interface JoinHandlers {
  /** Serves POST /members/join, from JSON to JSON. */
  readonly onJoinRequest?: ((json: string) => string) | undefined;
  /** A member of any cluster has announced itself, or has dialled this address before `start`. */
  onContact?(sender: Announcement): void;
}

export interface PeerHandlers extends JoinHandlers {
  readonly clusterId: ClusterId;
  readonly memberId: MemberId;
  /**
   * What this member states about its history to that peer: short ASCII text, opaque to the
   * transport. The receiver's handlers get it as `stamp` with each message, snapshot and request,
   * never older than these. For an etcd member it is undefined.
   */
  stampFor?(peer: MemberId): string;
  /** The stamp of a peer that has just connected, or whose stamp has changed. */
  onStamp?(from: MemberId, stamp: string | undefined): void;
  /** A peer with this cluster's id expected another member at this address, and was rejected. */
  onMisaddressed?(from: MemberId, stamp: string | undefined): void;
  /** A member of another cluster, with that stamp, responds at the peer's URL. */
  onOtherCluster?(peer: MemberId, stamp: string): void;
  /** Whether this member opens connections for peers that cannot reach it. Absent means false. */
  dialsBack?(): boolean;
  /** A peer has found that another process responds at this member's address. */
  onDuplicate?(finding: string): void;
  onMessage(message: Message, stamp?: string): void;
  /**
   * Receives a state snapshot in the format given by `info`. Consume `chunks`, verify and store
   * them, and resolve once raft has the message. `snapshotBytesHeld` is called first, to resume.
   */
  onSnapshot(message: SnapshotRequest, chunks: AsyncIterable<Uint8Array>, info: SnapshotInfo, stamp?: string): Promise<void>;
  /** Bytes of that snapshot (by its id) already stored here; 0 for none. */
  snapshotBytesHeld(info: SnapshotInfo): Promise<number>;
  /**
   * An EtcdError thrown or rejected here reaches the caller with the same reason, code and message.
   * `options.signal` is created lazily, so read it only if needed.
   */
  onRequest(
    from: MemberId,
    kind: PeerRequestKind,
    body: Uint8Array,
    options: PeerRequestOptions,
    stamp?: string,
  ): Uint8Array | Promise<Uint8Array>;
  /** Serves GET /downgrade/enabled for a joining etcd member. Absent means false. */
  isDowngradeEnabled?(options: { signal: AbortSignal }): Promise<boolean>;
  onUnreachable(peer: MemberId): void;
  /**
   * A previously connected peer now refuses connections at all its addresses, so its process has
   * exited. The other members detect that too.
   */
  onEnded(peer: MemberId): void;
  /**
   * An etcd member cannot accept the entry at `index`, so neither it nor later entries were sent. A
   * snapshot can be sent instead.
   */
  onUnsendable?(peer: MemberId, index: LogIndex): void;
  /**
   * True when that id was removed from the cluster: its connections are rejected with that reason.
   */
  isRemoved(peer: MemberId): boolean;
  /**
   * True for a removed member that must not learn of it, because its own cluster still runs. Call it
   * only for the sender of a request: the call counts as a sign that the sender runs.
   */
  isSpared?(peer: MemberId): boolean;
  /**
   * A peer reports that this member was removed. Called for every rejected dial. `stamp` is
   * undefined for etcd.
   */
  onRemoved(by: MemberId, stamp?: string): void;
  /** For GET /members on the peer port (for joining members), and /version. Sent unchanged. */
  membersJson(): string;
  /** Sent with `membersJson`, to show which member's list is newer. */
  appliedIndex(): LogIndex;
  /** Also sent with it, so that a new member does not join without the backup. */
  hasBackup?(): boolean;
  versionJson(): string;
}

export interface SnapshotInfo {
  /** Names the content, so that a resumed stream continues the same bytes. */
  readonly id: string;
  /** An estimate, but exact in a snapshot for an etcd member, and 0 in one from an etcd member. */
  readonly sizeBytes: number;
  /**
   * "bolt" means etcd's database file as of the message's index, without a trailing digest. Absent
   * means holdfast's own format.
   */
  readonly format?: "bolt" | undefined;
}

export interface SnapshotSource {
  readonly info: SnapshotInfo;
  /** For the format "bolt": the members as v2 store JSON. etcd 3.5 and 3.6 crash without it. */
  readonly oldStore?: Uint8Array | undefined;
  /** Bytes from `offset` on, in chunks whose memory is not used again. */
  read(offset: number): AsyncIterable<Uint8Array>;
  close(): Promise<void>;
}

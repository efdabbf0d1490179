/**
 * The network port between members. The real one (HTTP Upgrade to frames of MessagePack on the peer port) and the simulator's implement it.
 * Sending never blocks: a slow or absent peer drops messages and is reported to raft as unreachable.
 */
import type { LightEnding } from "../base/abort-listeners.ts";
import type { ClusterId, LogIndex, MemberId } from "../base/ids.ts";
import type { Message, SnapshotRequest } from "../raft/index.ts";
import type { FetchedCluster } from "./fetch-members.ts";

export interface PeerTransport {
  /** The options of a request may be an object that makes its signal when asked, and cannot be copied by spreading it. */
  readonly takesEnding?: boolean;
  /** Begins to accept and to dial. Handlers are called from then on, never from inside a call to the transport. */
  start(handlers: PeerHandlers): Promise<void>;
  /** The members to talk to, without this one. Called again after every membership change: connections to vanished members end. */
  setPeers(peers: readonly PeerAddress[]): void;
  /**
   * Drops what it cannot queue (bounded per peer in messages and bytes). `message.to` picks the peer; unknown ones are dropped.
   * Snapshot messages go through `sendSnapshot` only.
   */
  send(messages: readonly Message[]): void;
  /**
   * What the member was found to run: "etcd" hears and says what etcd does, so that the server has to mind what etcd can bear. Undefined: not known yet. Remembered
   * over breaks of the connection, and changed when one shows something else. A transport without it has none but our own members.
   */
  kindOf?(peer: MemberId): PeerKind | undefined;
  /**
   * Streams a state snapshot beside its raft message. To an etcd member `source` has to be of the format "bolt", as of exactly the index that the message tells.
   * Resolves when the receiver has stored and handed it to raft; rejects otherwise.
   * At most one per peer at a time. Resumes after a broken connection from what the receiver already has, while `chunks` can be re-read from an offset.
   * The caller closes `source`.
   */
  sendSnapshot(message: SnapshotRequest, source: SnapshotSource, signal: AbortSignal): Promise<void>;
  /**
   * A small request to one member (forwarded lease calls, hash comparison, promote): see PeerHandlers.onRequest. An etcd member is asked by the HTTP request that it
   * serves for this; what it serves none for is refused.
   */
  request(to: MemberId, kind: PeerRequestKind, body: Uint8Array, options: PeerRequestOptions): Promise<Uint8Array>;
  /** What that member answers to GET /version, as JSON: `etcdserver`, `etcdcluster` and, from 3.6 on, `storage`. Rejects when it does not answer. */
  fetchVersion?(peer: MemberId, options: { signal: AbortSignal }): Promise<string>;
  /** Monotonic ms since when the peer has been connected without a break; undefined when it is not. */
  activeSince(peer: MemberId): number | undefined;
  /** Whether some other member is of an earlier release, which may get a proposal into the log in a later term than the one it was made in. Without it: none is. */
  takesLateProposals?(): boolean;
  /**
   * The member list of a running cluster, as whoever has applied most tells it; undefined when nobody runs. Callable before `start`. A transport without it stands on
   * HTTP, where anybody can ask.
   */
  fetchMembers?(): FetchedCluster | undefined;
  /** Ends everything; idempotent, also before and during `start`. */
  close(): Promise<void>;
}

export interface PeerAddress {
  readonly id: MemberId;
  readonly urls: readonly string[];
}

export type PeerKind = "holdfast" | "etcd";

/** Bodies and answers are the protobuf messages of the client API, but for "progress-reset", which is between our own members. */
export type PeerRequestKind = "lease-renew" | "lease-time-to-live" | "member-promote" | "hash-kv" | "status" | "progress-reset";

export interface PeerRequestOptions {
  /** The same as `signal` for whoever only listens. */
  readonly ending?: LightEnding | undefined;
  readonly signal: AbortSignal;
  /** The token of the client for whom it is asked. Etcd members judge a promotion by it. */
  readonly token?: string | undefined;
}

export interface PeerHandlers {
  readonly clusterId: ClusterId;
  readonly memberId: MemberId;
  /**
   * What this member states about its history to that peer: short ASCII text, opaque to the
   * transport. The receiver's handlers get it as `stamp` with each message, snapshot and request,
   * never older than these. Between etcd or an earlier release and this one it is undefined.
   */
  stampFor?(peer: MemberId): string;
  /** The stamp of a peer that has just connected, or whose stamp has changed. */
  onStamp?(from: MemberId, stamp: string | undefined): void;
  /** A peer with this cluster's id expected another member at this address, and was rejected. */
  onMisaddressed?(from: MemberId, stamp: string | undefined): void;
  /** A peer has found that another process answers at this member's address. */
  onDuplicate?(finding: string): void;
  onMessage(message: Message, stamp?: string): void;
  /** An incoming state snapshot, of the format that `info` tells. Consume `chunks`, verify, store; resolve when raft has been given the message. `have` of a partial one is asked first, to resume. */
  onSnapshot(message: SnapshotRequest, chunks: AsyncIterable<Uint8Array>, info: SnapshotInfo, stamp?: string): Promise<void>;
  /** Bytes of that snapshot (by its digest id) already stored here; 0 for none. */
  snapshotBytesHeld(info: SnapshotInfo): Promise<number>;
  /**
   * Rejections with an EtcdError, and what it throws, arrive at the caller as the same EtcdError (reason, code, message). Who needs no signal does not look at it: it is
   * made then.
   */
  onRequest(
    from: MemberId,
    kind: PeerRequestKind,
    body: Uint8Array,
    options: PeerRequestOptions,
    stamp?: string,
  ): Uint8Array | Promise<Uint8Array>;
  /** For GET /downgrade/enabled, which a joining etcd member asks. Without it no downgrade is. */
  isDowngradeEnabled?(options: { signal: AbortSignal }): Promise<boolean>;
  onUnreachable(peer: MemberId): void;
  /** It was connected, and now nobody listens at its addresses: its process has ended, and others learn that as well. */
  onEnded(peer: MemberId): void;
  /** An etcd member could not take the entry at `index`, so that neither it nor anything behind it was sent. Its state can be. */
  onUnsendable?(peer: MemberId, index: LogIndex): void;
  /** True when that id was removed from the cluster: its connections are refused with that reason. */
  isRemoved(peer: MemberId): boolean;
  /** This member learns from a peer that it has been removed. Called at most once for each. */
  onRemoved(by: MemberId): void;
  /**
   * A member of another cluster dialled this address and was rejected. It can be reached at
   * `peerUrls`.
   */
  onOtherCluster?(peerUrls: readonly string[]): void;
  /** For GET /members on the peer port (joiners ask), and /version. Sent as they are. */
  membersJson(): string;
  /** Goes with `membersJson`: whose list is newer. */
  appliedIndex(): LogIndex;
  versionJson(): string;
}

export interface SnapshotInfo {
  /** Names the content, so that a resumed stream continues the same bytes. */
  readonly id: string;
  /** 0 for what an etcd member sends: it does not tell before. */
  readonly sizeBytes: number;
  /** "bolt": the bytes are etcd's database file, as of the index of the message, with no digest behind it. Without it: our own state. */
  readonly format?: "bolt" | undefined;
}

export interface SnapshotSource {
  readonly info: SnapshotInfo;
  /** Beside the format "bolt": the members as JSON of etcd's old store, without which an etcd 3.5 or 3.6 that receives the snapshot ends itself. */
  readonly oldStore?: Uint8Array | undefined;
  /** Bytes from `offset` on, in chunks whose memory is not used again. */
  read(offset: number): AsyncIterable<Uint8Array>;
  close(): Promise<void>;
}

/** Handles the messages and requests that other members send to the peer port. */

import * as api from "../../api/index.ts";
import { memberJson } from "../../api/member-change.ts";
import { rpcError } from "../../api/rpc-errors.ts";
import { signalOf } from "../../base/async/abort-listeners.ts";
import { utf8Bytes } from "../../base/bytes/bytes.ts";
import { type ClusterId, hexId, type LogIndex, type MemberId, NO_MEMBER } from "../../base/ids.ts";
import { NO_BACKUP } from "../../base/no-backup.ts";
import type { PeerHandlers, PeerRequestKind, PeerRequestOptions } from "../../net/peer/index.ts";
import type { Message } from "../../raft/index.ts";
import { withEtcdRules } from "../../storage/etcd-compat/raft/index.ts";
import { hasMoved } from "../config/advertised-urls.ts";
import type { RaftDriver } from "../consensus/raft-driver.ts";
import { encodeRaftRequest, raftRequest } from "../consensus/raft-request.ts";
import { ComparedReads } from "../consensus/read-comparison.ts";
import { encodeAdmission, type Healer, HealingError, HealRejectedError } from "../healing/healer.ts";
import { type HistoryGuard, OtherHistoryError } from "../history-identity/history-guard.ts";
import type { SecondClusterDetector } from "../history-identity/second-cluster.ts";
import type { SparedMembers } from "../history-identity/spared-members.ts";
import { MEMBER_PROMOTE } from "../services/cluster.ts";
import type { ServiceCore } from "../services/core.ts";
import { handleAsLeader } from "../services/forward-to-leader.ts";
import { keepAliveForPeer, LEASE_TIME_TO_LIVE } from "../services/lease.ts";
import { hashKvHere, statusHere } from "../services/maintenance.ts";
import type { Snapshots } from "../snapshots/snapshots.ts";
import type { Membership } from "../state/membership.ts";
import { reportedVersions } from "../state/reported-versions.ts";

export interface PeerHandlerOptions {
  core(): ServiceCore;
  readonly clusterId: ClusterId;
  readonly memberId: MemberId;
  readonly driver: RaftDriver;
  readonly snapshots: Snapshots;
  readonly guard: HistoryGuard;
  readonly secondCluster: SecondClusterDetector;
  readonly spared: SparedMembers;
  membership(): Membership;
  onRemoved(by: MemberId): void;
  onDuplicate(finding: string): void;
  /** False while the member neither votes nor follows, as during the checks at the start. */
  takesPart(): boolean;
  /** The mark for new log entries, or 0 if they cannot reach etcd members. */
  etcdMark(): LogIndex;
  /** Present while this member itself is being healed. */
  healer(): Healer | undefined;
  /** Undefined without the add-on that serves it. */
  onProbe(from: MemberId, body: Uint8Array): Uint8Array | undefined;
  onJoinRequest(body: Uint8Array): Uint8Array;
}

export function createPeerHandlers(options: PeerHandlerOptions): PeerHandlers {
  const { driver, snapshots, guard } = options;
  const comparedReads = new ComparedReads();

  function onRequest(
    from: MemberId,
    kind: PeerRequestKind,
    body: Uint8Array,
    request: PeerRequestOptions,
    stamp?: string,
  ): Uint8Array | Promise<Uint8Array> {
    if (!guard.admitsPeer(from, stamp)) throw new OtherHistoryError();
    const core = options.core();
    core.requireServing({}, { learnerMay: true, fencedMay: true });
    return kind === "lease-renew" ? keepAliveForPeer(core, body, signalOf(request)) : handle(core, from, kind, body, request);
  }

  async function handle(
    core: ServiceCore,
    from: MemberId,
    kind: Exclude<PeerRequestKind, "lease-renew">,
    body: Uint8Array,
    { signal, token }: PeerRequestOptions,
  ): Promise<Uint8Array> {
    switch (kind) {
      case "lease-time-to-live":
        if (!core.isLeader) throw rpcError("not-leader");
        return handleAsLeader(core, LEASE_TIME_TO_LIVE, body, signal);
      case "member-promote":
        // An etcd member forwards the client's token. A holdfast member has already checked
        // permissions.
        if (from === NO_MEMBER) await core.access.requireRoot({ signal, token });
        return handleAsLeader(core, MEMBER_PROMOTE, body, signal);
      case "hash-kv": {
        const request = api.HashKVRequest.decode(body);
        const { result, revision } = await hashKvHere(core, request, signal);
        return api.HashKVResponse.encode(api.HashKVResponse.create({ header: core.header(revision), ...result }));
      }
      case "status":
        if (body.length > 0 && !(await comparedReads.read(core.state.backend, body))) throw rpcError("too-many-requests");
        return api.StatusResponse.encode(statusHere(core));
      case "vitals":
        return utf8Bytes(JSON.stringify(await core.vitals()));
      case "progress-reset":
        return resetPeerProgress(from);
      case "join":
        return options.onJoinRequest(body);
      case "autopilot":
        return options.onProbe(from, body) ?? Promise.reject(rpcError("unknown-method"));
      default:
        return kind satisfies never;
    }
  }

  /** Resets the progress of a member that lost its log. The fence is a no-op entry. */
  function resetPeerProgress(from: MemberId): Uint8Array {
    const core = options.core();
    const request = raftRequest("lease-checkpoint", api.LeaseCheckpointRequest.create({ checkpoints: [] }));
    request.id = core.ids.next();
    request.etcdMark = options.etcdMark();
    const outcome = driver.resetProgress(from, encodeRaftRequest(request));
    if (outcome === "not-leader") throw rpcError("not-leader");
    if (typeof outcome === "string") throw new HealRejectedError(outcome);
    // A new member has lost nothing.
    if (options.membership().get(from)?.name === "") return encodeAdmission(outcome);
    core.logger.warn(
      { "member-id": hexId(from), "healed-at-index": outcome.fence },
      "a member has lost its data; it does not count toward a quorum until it is healed",
    );
    return encodeAdmission(outcome);
  }

  return {
    clusterId: options.clusterId,
    memberId: options.memberId,
    stampFor: (peer) => guard.stampFor(peer),
    onStamp: (from, stamp) => void guard.admitsPeer(from, stamp),
    onMisaddressed: (from, stamp) => guard.onMisaddressed(from, stamp),
    onOtherCluster: (peer, stamp) => options.secondCluster.onOtherCluster(peer, stamp),
    dialsBack: () => hasMoved(options.core().config, options.membership().get(options.memberId)?.peerUrls),
    onMessage: (received, stamp) => {
      const message = options.takesPart() ? guard.admit(received, stamp) : undefined;
      if (message === undefined) return;
      options.healer()?.onMessage(message);
      driver.step(message.type === "propose" ? forAll(message, options.etcdMark()) : message);
      guard.onStepped(message);
    },
    onSnapshot: async (message, chunks, info, stamp) => {
      if (!options.takesPart()) throw rpcError("too-many-requests");
      const check = (): void => {
        if (guard.admit(message, stamp) === undefined) throw new OtherHistoryError();
      };
      check();
      options.healer()?.onMessage(message);
      // Receiving a snapshot is expensive, so reject it early if Raft would ignore it.
      if (!driver.hears(message)) throw new HealingError();
      // This member's history may become known during the transfer.
      await snapshots.receive(message, checkedAtEnd(chunks, check), info);
      guard.onStepped(message);
    },
    snapshotBytesHeld: (info) => snapshots.bytesHeld(info),
    onRequest,
    onUnreachable: (peer) => driver.reportUnreachable(peer),
    onEnded: (peer) => driver.reportEnded(peer),
    onUnsendable: (peer, index) => driver.reportUnsendable(peer, index),
    isRemoved: (peer) => options.membership().isRemoved(peer),
    isSpared: (peer) => options.spared.onContact(peer),
    onRemoved: (by, stamp) => {
      if (guard.admitsRemoval(by, stamp)) options.onRemoved(by);
    },
    onDuplicate: options.onDuplicate,
    membersJson: () => `[${options.membership().list().map(memberJson).join(",")}]\n`,
    appliedIndex: () => options.core().state.appliedIndex,
    hasBackup: () => ![undefined, NO_BACKUP].includes(options.core().config.backupUrl),
    versionJson: () => JSON.stringify(reportedVersions(options.core().state)),
  };
}

async function* checkedAtEnd(chunks: AsyncIterable<Uint8Array>, check: () => void): AsyncIterable<Uint8Array> {
  yield* chunks;
  check();
}

/**
 * Marks a forwarded proposal with etcd's rules. Its sender may not know of the etcd members yet.
 */
function forAll(message: Message & { readonly type: "propose" }, mark: LogIndex): Message {
  if (mark === 0) return message;
  const entries = message.entries.map((one) => (one.type === "normal" ? { ...one, data: withEtcdRules(one.data, mark) } : one));
  return { ...message, entries };
}

/**
 * Builds Raft, its driver, and the components that propose, read and track leadership through it.
 */

import { EtcdError, GrpcCode } from "../../base/errors.ts";
import { hexId, NO_MEMBER, type Term } from "../../base/ids.ts";
import { RawNode, type SoftState } from "../../raft/index.ts";
import { DiskWatchdog } from "../consensus/disk-watchdog.ts";
import { Leadership } from "../consensus/leadership.ts";
import { OwnRemoval } from "../consensus/own-removal.ts";
import { Proposals } from "../consensus/proposals.ts";
import { RaftDriver } from "../consensus/raft-driver.ts";
import { ReadBarrier } from "../consensus/read-barrier.ts";
import { WriteWindow } from "../consensus/write-window.ts";
import { ServerFailedError } from "../failures/server-failed.ts";
import { HistoryGuard } from "../history-identity/history-guard.ts";
import { SecondClusterDetector } from "../history-identity/second-cluster.ts";
import { SparedMembers } from "../history-identity/spared-members.ts";
import type { Consensus } from "../member/parts.ts";
import type { Assembled, Built, Member } from "./member.ts";

type Earlier = Built<"shutdown" | "installer" | "snapshots">;

const APPEND_BYTES_MAX = 1024 * 1024;
const INFLIGHT_MESSAGES_MAX = 512;
const INFLIGHT_BYTES_MAX = 16 * 1024 * 1024;
const UNCOMMITTED_BYTES_MAX = 64 * 1024 * 1024;
const COMMITTED_BYTES_MAX = 4 * 1024 * 1024;
const PENDING_PROPOSALS_MAX = 100_000;
const PENDING_READS_MAX = 100_000;

export function createConsensus(member: Earlier, assembled: Assembled): Consensus {
  const { config, deps, booted, transport, observer, requestTimeoutMs, electionTicks } = member;
  const { clock, logger } = deps;
  const realMs = deps.realMs ?? (() => clock.monotonicMs());
  const raft = createRaft(member);
  const driver = createDriver(member, assembled, raft);
  const guard = new HistoryGuard({
    clock,
    random: deps.random,
    logger,
    memberId: booted.memberId,
    electionMs: config.electionMs,
    raft,
    historyIdentity: booted.historyIdentity,
    save: (history) => booted.identity?.setHistoryIdentity(history),
    saveFork: (finding) => booted.identity?.setFork(finding),
    isLeader: () => driver.isLeader,
    isLeaving: () => ownRemoval.isLeaving,
    state: () => member.state,
    onStateLost: (reason) => assembled().quarantine.enter(reason),
    onFatal: (error) => member.shutdown.fail(error),
    onError: (error) => member.shutdown.onError(error),
  });
  const secondCluster = new SecondClusterDetector({
    clusterId: booted.clusterId,
    logger,
    state: () => member.state,
    onFatal: (error) => member.shutdown.fail(error),
  });
  const spared = new SparedMembers(clock, booted.spared);
  const leadership = new Leadership({
    clock,
    logger,
    memberId: booted.memberId,
    driver,
    transport,
    heartbeatMs: config.heartbeatMs,
    electionMs: config.electionMs,
    requestTimeoutMs,
    voters: () => member.state.membership.voters(),
    stopped: () => member.shutdown.stopped,
  });
  const watchdog = new DiskWatchdog({
    clock,
    realMs,
    logger,
    driver,
    leadership,
    transport,
    heartbeatMs: config.heartbeatMs,
    electionTicks,
    voterCount: () => member.state.confState.voters.length,
    appliedIndex: () => member.state.appliedIndex,
    appliesLongRequest: () => assembled().applyLoop.appliesLongRequest && member.state.backend.isWaitingForDisk?.() !== true,
    applierLoad: () => member.state.store.applierLoad(assembled().applyLoop.appliesLongRequest),
    tickReads: () => member.state.backend.tickReads?.() ?? 0,
    onHungRead: (problem) => {
      // The clients of a single-node cluster would come back, and might find their history compacted.
      if (member.state.confState.voters.every((id) => id === member.memberId)) return;
      assembled().requests.services.endWatchesOnDisk(new EtcdError("slow-disk", GrpcCode.Unavailable, problem));
    },
    onSlowDisk: (slow) => observer.onSlowDisk?.(slow),
    onTransfer: () => observer.onSlowDiskTransfer?.(),
  });
  const ownRemoval = new OwnRemoval({
    clock,
    timers: member.timers,
    logger,
    electionMs: config.electionMs,
    leave: () => leaveCluster(assembled()),
  });
  const proposals = new Proposals({
    clock,
    ids: member.ids,
    requestTimeoutMs,
    requestBytesMax: config.maxRequestBytes,
    pendingMax: PENDING_PROPOSALS_MAX,
    window: new WriteWindow({
      clock,
      scheduler: member.scheduler,
      scannedKeys: (request) => member.state.store.estimates.scannedKeys(request),
    }),
    propose: (data, proposal) => driver.propose(data, proposal),
    term: () => driver.proposalTerm,
    isLeader: () => driver.isLeader,
    etcdMark: () => assembled().peers.etcdMark,
    applyLag: () => driver.commit - member.state.appliedIndex,
    isRemoved: () => member.state.membership.isRemoved(member.memberId),
    timeoutError: (startedMs) => leadership.timeoutError(startedMs),
    onFailed: () => observer.onProposalFailed?.(),
  });
  const barrier = new ReadBarrier({
    clock,
    ids: member.ids,
    requestTimeoutMs,
    waitersMax: PENDING_READS_MAX,
    requestReadIndex: (context) => driver.readIndex(context),
    appliedIndex: () => member.state.appliedIndex,
    onSlow: () => observer.onSlowRead?.(),
    onFailed: () => observer.onReadFailed?.(),
  });
  return { driver, log: raft.log, guard, secondCluster, spared, leadership, watchdog, ownRemoval, proposals, barrier };
}

function leaveCluster({ deps, shutdown, manager }: Member): void {
  const stop = (): void => {
    deps.logger.warn({}, "data-dir used by this member must be removed");
    shutdown.fail(new ServerFailedError("removed", "the member has been permanently removed from the cluster"));
  };
  if (manager?.onRemoved === undefined) stop();
  else manager.onRemoved(stop);
}

function createRaft({ config, deps, booted, electionTicks }: Earlier): RawNode {
  const limits = config.limits ?? {};
  return new RawNode(
    {
      id: booted.memberId,
      electionTimeoutTicks: electionTicks,
      heartbeatTicks: 1,
      preVote: config.preVote,
      checkQuorum: true,
      appendBytesMax: limits.appendBytesMax ?? APPEND_BYTES_MAX,
      inflightMessagesMax: limits.inflightMessagesMax ?? INFLIGHT_MESSAGES_MAX,
      inflightBytesMax: limits.inflightBytesMax ?? INFLIGHT_BYTES_MAX,
      uncommittedBytesMax: limits.uncommittedBytesMax ?? UNCOMMITTED_BYTES_MAX,
      committedBytesMax: limits.committedBytesMax ?? COMMITTED_BYTES_MAX,
      applied: booted.state.appliedIndex,
      quarantined: booted.healing !== undefined,
      // A forced start has removed the other voters.
      surveysAtStart: booted.soleMemberFrom === 0,
    },
    booted.storage,
    deps.random,
  );
}

function createDriver(member: Earlier, assembled: Assembled, raft: RawNode): RaftDriver {
  const { config, deps, booted, transport, electionTicks } = member;
  return new RaftDriver({
    unappliedBytesMax: config.limits?.unappliedBytesMax,
    raft,
    storage: booted.storage,
    wal: booted.wal,
    transport,
    clock: deps.clock,
    defer: deps.defer,
    heartbeatMs: config.heartbeatMs,
    electionTicks,
    hooks: {
      onAppend: (entries) => assembled().background.leases.onAppend(entries),
      onCommitted: (entries) => assembled().applyLoop.push(entries),
      onSoftState: (state, term) => onSoftState(assembled(), state, term),
      onReadStates: (states) => assembled().consensus.barrier.onReadStates(states),
      decideSnapshot: (snapshot) => member.snapshots.decide(snapshot.metadata.index),
      installSnapshot: (snapshot) => member.installer.install(snapshot.metadata.index),
      sendSnapshot: (message) => member.snapshots.send(message),
      onFatal: (error) => member.shutdown.onError(error),
      onLateHeartbeat: () => member.observer.onLateHeartbeat?.(),
      onTick: () => {
        // An idle member must also notice a lost lock, because a single-node cluster serves reads
        // locally.
        booted.lock.confirm();
        assembled().background.leases.tick();
        assembled().background.formatRaiser.tick();
        assembled().consensus.guard.tick();
        assembled().consensus.watchdog.tick();
        assembled().peers.tick();
        member.state.store.caches.age();
      },
    },
  });
}

function onSoftState(member: Member, state: SoftState, term: Term): void {
  const { leadership, barrier, proposals } = member.consensus;
  const before = leadership.leader;
  const changed = leadership.follow(state.leader);
  if (changed) {
    if (state.leader !== NO_MEMBER) member.observer.onLeaderChange?.(state.leader);
    if (before !== NO_MEMBER) barrier.onLeaderChanged();
    member.deps.logger.info({ leader: hexId(state.leader), term }, state.leader === NO_MEMBER ? "lost leader" : "elected leader");
  }
  if (state.role !== "leader") member.background.leases.demote();
  if (changed && state.leader !== NO_MEMBER) {
    proposals.retryWaiting();
    leadership.notifyListeners();
  }
}

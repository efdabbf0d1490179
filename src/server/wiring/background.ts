/** Builds the tasks that run without a request: lease expiry, compaction and integrity checks. */

import type { Vitals } from "../../api/diagnostics.contract.ts";
import * as api from "../../api/index.ts";
import { EMPTY_BYTES, utf8Text } from "../../base/bytes/bytes.ts";
import { NO_MEMBER } from "../../base/ids.ts";
import { type CheckpointPolicy, clearedCheckpoints, idleCheckpoints, periodicCheckpoints } from "../../lease/index.ts";
import { AutoCompactor } from "../background/auto-compactor.ts";
import { CompactionRunner } from "../background/compactor.ts";
import { CorruptionChecker } from "../background/corruption-checker.ts";
import { DeletedFiles } from "../background/deleted-files.ts";
import { FormatRaiser, type VitalsOf } from "../background/format-raiser.ts";
import { IndexSaver } from "../background/index-saver.ts";
import { LeaseKeeper } from "../background/lease-keeper.ts";
import { QuorumClock } from "../background/quorum-clock.ts";
import { RevisionAges } from "../background/revision-ages.ts";
import { Scrubber } from "../background/scrubber.ts";
import { staggerMsOf } from "../background/upkeep-throttle.ts";
import { indexPlace, memberDirectory } from "../config/directories.ts";
import { raftRequest } from "../consensus/raft-request.ts";
import { realWallMs } from "../member/parts.ts";
import { hashKvHere } from "../services/maintenance.ts";
import { keptForLimitsMs } from "../space/prefix-compactor.ts";
import { SpaceGuard } from "../space/space-guard.ts";
import type { Assembled, Background, Built } from "./member.ts";

type Earlier = Built<"shutdown" | "installer" | "consensus" | "watches" | "publisher" | "peers">;

export function createBackground(member: Earlier, assembled: Assembled): Background {
  const { config, deps, observer } = member;
  const { clock, logger } = deps;
  const { driver, proposals } = member.consensus;
  const vitalsOf: VitalsOf = async (id, deadline) =>
    JSON.parse(utf8Text(await assembled().requests.core.requestPeer(id, "vitals", EMPTY_BYTES, deadline))) as Vitals;
  const quorumClock = createQuorumClock(member, vitalsOf);
  const leases = createLeaseKeeper(member, assembled, quorumClock);
  const staggerMs = (): number => staggerMsOf(member.memberId, member.state.confState.voters);
  const index = new IndexSaver({
    clock,
    logger,
    place: indexPlace(config, deps),
    staggerMs,
    keysMin: config.limits?.savedIndexKeysMin,
    state: () => member.state,
    onFatal: (error) => member.shutdown.onError(error),
  });
  const scrubber = new Scrubber({
    clock,
    logger,
    state: () => member.state,
    onDamage: (error) => member.shutdown.onError(error),
    onRead: (bytes) => observer.onScrubbed?.(bytes),
    onPassed: () => observer.onScrubPassed?.(),
  });
  const deletedFiles = new DeletedFiles(member, {
    async checkpointAt(at) {
      if (member.state.appliedIndex < at) await assembled().applyLoop.waitFor(at, config.electionMs, undefined);
      await assembled().snapshots.checkpointNow();
    },
    restart: (error) => member.shutdown.onError(error),
  });
  const compaction = new CompactionRunner({
    clock,
    logger,
    state: () => member.state,
    staggerMs,
    batchRevisions: config.compactionBatchLimit,
    sleepMs: config.compactionSleepMs,
    onFatal: (error) => member.shutdown.onError(error),
    onRemoved: (rows) => {
      observer.onCompacted?.(rows);
      space.check();
    },
    onTimed: (work, milliseconds) => observer.onTimed?.(work, milliseconds),
  });
  const ages = new RevisionAges({
    clock,
    logger,
    agesMs: [
      config.autoCompactionMode === "periodic" ? config.autoCompactionRetention : 0,
      config.autopilot === true ? (config.autopilotMinHistoryMs ?? 0) : 0,
      keptForLimitsMs(config) ?? 0,
    ],
    place: config.inMemory ? undefined : { disk: deps.disk, directory: memberDirectory(config) },
    revision: () => member.state.store.revision,
  });
  const space: SpaceGuard = new SpaceGuard(member, { ages, compaction });
  const autoCompactor = new AutoCompactor({
    clock,
    logger,
    mode: config.autoCompactionMode,
    retention: config.autoCompactionRetention,
    isLeader: () => driver.isLeader,
    ages,
    store: () => member.state.store,
    compact: (request) => proposals.submit(raftRequest("compaction", request), {}),
  });
  return {
    leases,
    quorumClock,
    formatRaiser: new FormatRaiser(member, vitalsOf),
    index,
    scrubber,
    deletedFiles,
    compaction,
    ages,
    autoCompactor,
    space,
    corruption: createCorruptionChecker(member, assembled),
  };
}

function createLeaseKeeper(member: Earlier, assembled: Assembled, quorumClock: QuorumClock): LeaseKeeper {
  const { config, deps, observer, requestTimeoutMs } = member;
  const { clock, logger } = deps;
  const { driver, proposals, barrier, leadership } = member.consensus;
  return new LeaseKeeper({
    clock,
    realMs: deps.realMs ?? (() => clock.monotonicMs()),
    logger,
    proposals,
    quorumClock,
    lessor: () => member.state.lessor,
    isLeader: () => driver.isLeader,
    hasLeader: () => leadership.leader !== NO_MEMBER,
    isFenced: () => member.whyFenced() !== undefined,
    term: () => driver.term,
    tenure: () => leadership.tenure,
    appliedIndex: () => member.state.appliedIndex,
    waitApplied: (index, signal) => assembled().applyLoop.waitFor(index, requestTimeoutMs, signal),
    leadsAlone: () => assembled().requests.reads.leadsAlone,
    confirmLeadership: (signal) => barrier.confirm(signal),
    revoker: () => {
      const { auth } = member.state;
      return auth.enabled && member.peers.amongEtcd ? { username: "root", authRevision: auth.revision } : { username: "", authRevision: 0 };
    },
    heartbeatMs: config.heartbeatMs,
    electionMs: config.electionMs,
    requestTimeoutMs,
    checkpointPolicy: () => checkpointPolicyOf(member),
    onExpired: (count) => observer.onLeaseExpired?.(count),
    onRenewed: () => observer.onLeaseRenewed?.(),
    onPaused: (milliseconds) => observer.onLeasesPaused?.(milliseconds),
  });
}

function checkpointPolicyOf({ config, peers }: Earlier): CheckpointPolicy | undefined {
  if (config.autopilot === true && !peers.amongEtcd) return idleCheckpoints;
  if (config.leaseCheckpoint) return periodicCheckpoints;
  return config.autopilot === true ? clearedCheckpoints : undefined;
}

function createQuorumClock(member: Earlier, vitalsOf: VitalsOf): QuorumClock {
  const { clock } = member.deps;
  return new QuorumClock({
    clock,
    wallMs: () => realWallMs(member),
    grantTimeoutMs: 2 * member.config.electionMs,
    expiryTimeoutMs: member.requestTimeoutMs,
    voters: () => member.state.confState.voters,
    wallMsOf: async (id, deadline) => (id === member.memberId ? realWallMs(member) : (await vitalsOf(id, deadline)).now),
  });
}

function createCorruptionChecker(member: Earlier, assembled: Assembled): CorruptionChecker {
  const { config, booted, requestTimeoutMs } = member;
  const { clock, logger } = member.deps;
  const { driver, barrier } = member.consensus;
  return new CorruptionChecker({
    clock,
    logger,
    memberId: booted.memberId,
    periodicMs: config.corruptCheckMs,
    compactionsMs: config.compactHashCheckMs,
    requestTimeoutMs,
    isLeader: () => driver.isLeader,
    peers: () => member.peers.ids(),
    hashAt: async (revision) => {
      const { result, revision: now } = await hashKvHere(assembled().requests.core, api.HashKVRequest.create({ revision }), undefined);
      return { ...result, revision: now };
    },
    storeBytes: () => member.state.sizeInUse,
    hasKeys: () => member.state.store.keyCount > 0,
    compactionHashes: () => member.state.store.compactionHashes,
    caughtUp: (signal) => barrier.wait(signal),
    requestHash: (to, body, signal) => member.transport.request(to, "hash-kv", body, { signal }),
    raiseAlarm: (id) => assembled().requests.writes.raiseCorrupt(id),
  });
}

/**
 * Assembles one member from the WAL, the Raft core, the state, the transport and the services. It
 * starts and stops them, and handles their failures.
 */

import * as api from "../api/index.ts";
import { type MemberChange, toMessage } from "../api/member-change.ts";
import { rpcError } from "../api/rpc-errors.ts";
import { CLUSTER_VERSION, SERVER_VERSION } from "../api/versions.ts";
import { type PasswordHasher, passwordWorker, SimpleTokens, type TokenProvider } from "../auth/index.ts";
import { InvariantError } from "../base/assert.ts";
import type { Ending } from "../base/async/abort-listeners.ts";
import { endingOf } from "../base/async/abort-listeners.ts";
import { Timers } from "../base/async/timers.ts";
import { EMPTY_BYTES } from "../base/bytes/bytes.ts";
import { EtcdError, GrpcCode } from "../base/errors.ts";
import { type ClusterId, hexId, type LeaseId, type LogIndex, type MemberId, NO_MEMBER, type Revision, type Term } from "../base/ids.ts";
import { MESSAGE_OVERHEAD_BYTES } from "../base/net/message-limits.ts";
import { minimumTtlSeconds } from "../lease/index.ts";
import type { MvccEvent, MvccStore } from "../mvcc/index.ts";
import type { PeerTransport } from "../peer/index.ts";
import { type ConfChange, type ConfState, RawNode, type SoftState } from "../raft/index.ts";
import { WatchHub } from "../watch/index.ts";
import { AutoCompactor, CompactionRunner } from "./background/compactor.ts";
import { CorruptionChecker } from "./background/corruption-checker.ts";
import { firstVersion } from "./background/first-version.ts";
import { IndexSaver } from "./background/index-saver.ts";
import { LeaseKeeper } from "./background/lease-keeper.ts";
import { Scrubber } from "./background/scrubber.ts";
import { WatchCatchUp } from "./background/watch-catch-up.ts";
import type { ServerConfig, ServerPorts } from "./config.ts";
import { DiskWatchdog } from "./consensus/disk-watchdog.ts";
import { Leadership } from "./consensus/leadership.ts";
import { OwnRemoval } from "./consensus/own-removal.ts";
import { createPeerHandlers } from "./consensus/peer-handlers.ts";
import { Proposals } from "./consensus/proposals.ts";
import { RaftDriver } from "./consensus/raft-driver.ts";
import { raftRequest } from "./consensus/raft-request.ts";
import { ReadBarrier } from "./consensus/read-barrier.ts";
import { RequestIdGenerator } from "./consensus/request-id.ts";
import type { ConsoleCertificates, ConsoleMemory, ConsoleService } from "./console/console.contract.ts";
import type { History } from "./history/history.ts";
import { HistoryGuard } from "./history/history-guard.ts";
import { isOnlyVoter, knownMembers, whyLossIsFinal } from "./history/lost-state.ts";
import type { ServerObserver } from "./observer.ts";
import { type FailureReason, ServerFailedError } from "./server-failed.ts";
import { Access } from "./services/access.ts";
import { CallDeadline } from "./services/call-deadline.ts";
import type { ServiceCore } from "./services/core.ts";
import { createServices, type ServerServices } from "./services/index.ts";
import { quotaBytes } from "./services/kv.ts";
import { alarmName, hashKvHere } from "./services/maintenance.ts";
import { Reads } from "./services/reads.ts";
import type { CallContext } from "./services/services.contract.ts";
import { Writes } from "./services/writes.ts";
import { Snapshots } from "./snapshots/snapshots.ts";
import { awaited } from "./start/awaited.ts";
import { type Booted, backendDirectory, beginHealingInPlace, bootstrap, finishHealing, indexPlace } from "./start/bootstrap.ts";
import { Healer, HealingError } from "./start/healer.ts";
import { Joining, REPLAY_MS } from "./start/joining.ts";
import type { AskMembers } from "./start/running-members.ts";
import { duplicateText } from "./start/start-checks.ts";
import { ApplyLoop } from "./state/apply-loop.ts";
import type { State, StateOptions } from "./state/state.ts";
import type { ApplySinks } from "./state/state-machine.ts";
import { StateMachine } from "./state/state-machine.ts";
import { shortageError, shortageIn } from "./storage-failure.ts";
import { damageIn, RestartingError, rememberDamage } from "./store-damage.ts";

export interface ServerOptions {
  readonly config: ServerConfig;
  readonly ports: ServerPorts;
  readonly transport: PeerTransport;
  readonly askMembers: AskMembers;
  /** Called only if there is no data yet. Default: the configuration lists the members. */
  readonly discoverCluster?: (() => Promise<ServerConfig["initialCluster"]>) | undefined;
  readonly observer?: ServerObserver | undefined;
  /** Called once, when the IDs are known and before any peer is contacted. */
  readonly onIdentity?: ((identity: { memberId: MemberId; clusterId: ClusterId }) => void) | undefined;
}

/** Interval between progress log lines while a large store is opened. */
const PROGRESS_MS = 1000;
const APPEND_BYTES_MAX = 1024 * 1024;
const INFLIGHT_MESSAGES_MAX = 512;
const INFLIGHT_BYTES_MAX = 16 * 1024 * 1024;
const UNCOMMITTED_BYTES_MAX = 64 * 1024 * 1024;
const COMMITTED_BYTES_MAX = 4 * 1024 * 1024;
const PENDING_PROPOSALS_MAX = 100_000;
const PENDING_READS_MAX = 100_000;
const WATCH_STREAM_BYTES_MAX = 16 * 1024 * 1024;
const WATCHERS_PER_STREAM_MAX = 1_000_000;
const CATCH_UP_REVISIONS_MAX = 1000;

export class Server {
  readonly config: ServerConfig;
  readonly services: ServerServices;
  readonly memberId: MemberId;
  readonly clusterId: ClusterId;
  /**
   * Resolves when the member has published itself through the log and can serve; rejects when it
   * ended before.
   */
  readonly ready: Promise<void>;
  /** Resolves with the reason when the member ended by itself; never on `close`. */
  readonly failed: Promise<ServerFailedError>;

  readonly #ports: ServerPorts;
  readonly #transport: PeerTransport;
  readonly #observer: ServerObserver;
  readonly #booted: Booted;
  readonly #driver: RaftDriver;
  readonly #applyLoop: ApplyLoop;
  readonly #proposals: Proposals;
  readonly #barrier: ReadBarrier;
  readonly #hub: WatchHub;
  readonly #leases: LeaseKeeper;
  readonly #compaction: CompactionRunner;
  readonly #index: IndexSaver;
  readonly #scrubber: Scrubber;
  readonly #autoCompactor: AutoCompactor;
  readonly #corruption: CorruptionChecker;
  readonly #snapshots: Snapshots;
  readonly #ids: RequestIdGenerator;
  readonly #passwords: PasswordHasher;
  readonly #tokens: TokenProvider<Ending>;
  readonly #access: Access;
  readonly #core: ServiceCore;
  readonly #requestTimeoutMs: number;
  readonly #timers: Timers;
  readonly #leadership: Leadership;
  readonly #watchdog: DiskWatchdog;
  readonly #ownRemoval: OwnRemoval;
  readonly #joining: Joining;
  readonly #guard: HistoryGuard;
  readonly #reads: Reads;
  readonly #writes: Writes;
  readonly #catchUp: WatchCatchUp;
  #state: State;
  #console: Promise<ConsoleService> | undefined;
  #stopped: EtcdError | undefined;
  #closing: Promise<void> | undefined;
  /** True during the initial corruption check. */
  #checking = false;
  /** Whether any peer runs etcd, as of the last tick. */
  #etcdPeers = false;
  /** True while a snapshot is being installed. */
  #replacing = false;
  #settleReady: { resolve: () => void; reject: (error: EtcdError) => void };
  #settleFailed: (error: ServerFailedError) => void = () => undefined;
  /** Never rejects. */
  #decidingVersion: Promise<void> | undefined;
  /** While this member is in quarantine. */
  #healer: Healer | undefined;
  /** The marker of a damaged store, or of a quarantine, is being written. Never rejects. */
  #marking: Promise<unknown> | undefined;

  /** Boots from disk and starts. Resolves before the member is ready: see {@link ready}. */
  static async start(options: ServerOptions): Promise<Server> {
    const { config, ports } = options;
    const late: { fail?: (error: Error) => void; isAlone?: () => boolean } = {};
    let toldMs = ports.clock.monotonicMs();
    const stateOptions: Omit<StateOptions, "backend"> = {
      valueCacheBytes: config.valueCacheBytes,
      rangeCacheBytes: config.rangeCacheBytes,
      onIndexRefused: (reason) => ports.logger.info({ reason }, "cannot use the saved key index; reading all rows"),
      learnersMax: config.maxLearners,
      pendingBytesMax: config.limits?.pendingBytesMax,
      yieldNow: () => new Promise<void>((resolve) => ports.defer(resolve)),
      nowMs: () => ports.clock.monotonicMs(),
      timer: (ms, fn) => ports.clock.timer(ms, fn),
      onProgress: (rows) => {
        const now = ports.clock.monotonicMs();
        if (now - toldMs < PROGRESS_MS) return;
        toldMs = now;
        ports.logger.info({ rows }, "restoring the key index");
      },
      onBackendFailed: (error) => late.fail?.(error),
      ...(options.observer?.onBackendCommit === undefined ? {} : { onCommitMs: (ms: number) => options.observer?.onBackendCommit?.(ms) }),
    };
    const booted = await bootstrap({
      config,
      ports,
      stateOptions,
      askMembers: options.askMembers,
      discoverCluster: options.discoverCluster,
      walHooks: {
        // In a cluster, a hung fsync must leave the event loop free to hand over and to forward
        // keep-alives.
        mayBlock: () => late.isAlone?.() ?? false,
        onSyncMs: (ms) => options.observer?.onWalSync?.(ms),
        ...(options.observer?.onTimed === undefined ? {} : { onWriteMs: (ms: number) => options.observer?.onTimed?.("wal-write", ms) }),
      },
    });
    options.onIdentity?.({ memberId: booted.memberId, clusterId: booted.clusterId });
    const server = new Server({ ...options, ports: booted.ports }, booted, {
      ...stateOptions,
      indexPlace: indexPlace(config, booted.ports),
    });
    late.fail = (error) => server.#failStorage(error);
    late.isAlone = () => server.#state.membership.size === 1;
    try {
      await server.#begin();
    } catch (error) {
      // The initial corruption check reads the store. Damage is handled as at any later time.
      if (damageIn(error) !== undefined) server.fail(error);
      if (damageIn(server.#stopped) !== undefined) return server;
      await server.close();
      throw error;
    }
    return server;
  }

  private constructor(options: ServerOptions, booted: Booted, stateOptions: Omit<StateOptions, "backend">) {
    const { config, ports } = options;
    const { clock } = ports;
    const limits = config.limits ?? {};
    const realMs = ports.realMs ?? (() => clock.monotonicMs());
    this.config = config;
    this.#ports = ports;
    this.#transport = options.transport;
    this.#observer = options.observer ?? {};
    this.#booted = booted;
    this.memberId = booted.memberId;
    this.clusterId = booted.clusterId;
    this.#state = booted.state;
    this.#requestTimeoutMs = 5000 + 2 * config.electionMs;
    this.#timers = new Timers(clock);
    this.#ids = new RequestIdGenerator(booted.memberId, ports.random);
    this.#settleReady = { resolve: () => undefined, reject: () => undefined };
    this.ready = new Promise((resolve, reject) => {
      this.#settleReady = { resolve, reject };
    });
    // Avoid an unhandled rejection if no caller awaits `ready`.
    this.ready.catch(() => undefined);
    this.failed = new Promise((resolve) => {
      this.#settleFailed = resolve;
    });

    const electionTicks = Math.max(1, Math.floor(config.electionMs / config.heartbeatMs));
    this.#snapshots = new Snapshots({
      config,
      ports,
      wal: booted.wal,
      clusterId: booted.clusterId,
      state: () => this.#state,
      reading: (signal, read) => this.#reading(signal, read),
      transport: options.transport,
      storage: booted.storage,
      driver: () => this.#driver,
      onFatal: (error) => this.#failStorage(error),
      onTimed: (work, milliseconds) => this.#observer.onTimed?.(work, milliseconds),
    });
    booted.storage.setSnapshotSource((from) => this.#snapshots.offer(from));
    const raft = new RawNode(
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
      },
      booted.storage,
      ports.random,
    );
    this.#driver = new RaftDriver({
      raft,
      storage: booted.storage,
      wal: booted.wal,
      transport: options.transport,
      clock,
      defer: ports.defer,
      heartbeatMs: config.heartbeatMs,
      electionTicks,
      hooks: {
        onAppend: (entries) => this.#leases.onAppend(entries),
        onCommitted: (entries) => this.#applyLoop.push(entries),
        onSoftState: (state, term) => this.#onSoftState(state, term),
        onReadStates: (states) => this.#barrier.onReadStates(states),
        decideSnapshot: (snapshot) => this.#snapshots.decide(snapshot.metadata.index),
        installSnapshot: (snapshot) => this.#installSnapshot(snapshot.metadata.index, stateOptions),
        sendSnapshot: (message) => this.#snapshots.send(message),
        onFatal: (error) => this.#failStorage(error),
        onLateHeartbeat: () => this.#observer.onLateHeartbeat?.(),
        onTick: () => {
          // An idle member must also notice a lost lock, because a single-node cluster serves reads
          // locally.
          booted.lock.confirm();
          this.#leases.tick();
          this.#guard.tick();
          this.#watchdog.tick();
          if (options.transport.kindOf !== undefined)
            this.#etcdPeers = this.#peerIds().some((id) => options.transport.kindOf?.(id) === "etcd");
        },
      },
    });
    this.#guard = new HistoryGuard({
      clock,
      random: ports.random,
      logger: ports.logger,
      memberId: booted.memberId,
      raft,
      history: booted.history,
      save: (history) => booted.identity?.setHistory(history),
      rememberFork: (finding) => booted.identity?.setFork(finding),
      isLeader: () => this.#driver.isLeader,
      state: () => this.#state,
      onStateLost: (reason) => this.#onStateLost(reason),
      onFatal: (error) => this.#fail(error),
    });
    this.#leadership = new Leadership({
      clock,
      logger: ports.logger,
      memberId: booted.memberId,
      driver: this.#driver,
      transport: options.transport,
      heartbeatMs: config.heartbeatMs,
      electionMs: config.electionMs,
      requestTimeoutMs: this.#requestTimeoutMs,
      voters: () => this.#state.membership.voters(),
      stopped: () => this.#stopped,
    });
    this.#watchdog = new DiskWatchdog({
      clock,
      realMs,
      logger: ports.logger,
      driver: this.#driver,
      leadership: this.#leadership,
      transport: options.transport,
      heartbeatMs: config.heartbeatMs,
      electionTicks,
      voterCount: () => this.#state.confState.voters.length,
      appliedIndex: () => this.#state.appliedIndex,
      appliesLongRequest: () => this.#applyLoop.appliesLongRequest,
      onSlowDisk: (slow) => this.#observer.onSlowDisk?.(slow),
      onTransfer: () => this.#observer.onSlowDiskTransfer?.(),
    });
    this.#ownRemoval = new OwnRemoval({
      clock,
      timers: this.#timers,
      logger: ports.logger,
      electionMs: config.electionMs,
      leave: () => this.#fail(new ServerFailedError("removed", "the member has been permanently removed from the cluster")),
    });
    this.#proposals = new Proposals({
      clock,
      ids: this.#ids,
      requestTimeoutMs: this.#requestTimeoutMs,
      requestBytesMax: config.maxRequestBytes,
      pendingMax: PENDING_PROPOSALS_MAX,
      propose: (data, proposal) => this.#driver.propose(data, proposal),
      term: () => this.#driver.proposalTerm,
      isLeader: () => this.#driver.isLeader,
      byEtcdRules: () => this.#amongEtcd,
      applyLag: () => this.#driver.commit - this.#state.appliedIndex,
      isRemoved: () => this.#state.membership.isRemoved(this.memberId),
      timeoutError: (startedMs) => this.#leadership.timeoutError(startedMs),
      onFailed: () => this.#observer.onProposalFailed?.(),
    });
    this.#barrier = new ReadBarrier({
      clock,
      ids: this.#ids,
      requestTimeoutMs: this.#requestTimeoutMs,
      waitersMax: PENDING_READS_MAX,
      requestReadIndex: (context) => this.#driver.readIndex(context),
      appliedIndex: () => this.#state.appliedIndex,
      onSlow: () => this.#observer.onSlowRead?.(),
      onFailed: () => this.#observer.onReadFailed?.(),
    });
    this.#hub = new WatchHub({
      source: this.#state.store,
      streamBytesMax: limits.watchStreamBytesMax ?? WATCH_STREAM_BYTES_MAX,
      fragmentBytes: config.maxRequestBytes + MESSAGE_OVERHEAD_BYTES,
      catchUpRevisionsMax: limits.catchUpRevisionsMax ?? CATCH_UP_REVISIONS_MAX,
      watchersPerStreamMax: WATCHERS_PER_STREAM_MAX,
      yieldNow: stateOptions.yieldNow,
      onLagging: () => ports.defer(() => this.#catchUp.kick()),
    });
    this.#catchUp = new WatchCatchUp({
      timers: this.#timers,
      hub: () => this.#hub,
      store: () => this.#state.store,
      mayRun: () => !this.#replacing && this.#stopped === undefined,
      onFatal: (error) => this.fail(error),
    });
    this.#leases = new LeaseKeeper({
      clock,
      realMs,
      logger: ports.logger,
      proposals: this.#proposals,
      lessor: () => this.#state.lessor,
      isLeader: () => this.#driver.isLeader,
      term: () => this.#driver.term,
      tenure: () => this.#leadership.tenure,
      appliedIndex: () => this.#state.appliedIndex,
      waitApplied: (index, signal) => this.#applyLoop.waitFor(index, this.#requestTimeoutMs, signal),
      leadsAlone: () => this.#reads.leadsAlone,
      confirmLeadership: (signal) => this.#barrier.confirm(signal),
      authority: () => {
        const { auth } = this.#state;
        return auth.enabled && this.#amongEtcd ? { username: "root", authRevision: auth.revision } : { username: "", authRevision: 0 };
      },
      heartbeatMs: config.heartbeatMs,
      electionMs: config.electionMs,
      requestTimeoutMs: this.#requestTimeoutMs,
      checkpoint: config.leaseCheckpoint,
      onExpired: (count) => this.#observer.onLeaseExpired?.(count),
      onRenewed: () => this.#observer.onLeaseRenewed?.(),
      onPaused: (milliseconds) => this.#observer.onLeasesPaused?.(milliseconds),
    });
    this.#index = new IndexSaver({
      clock,
      logger: ports.logger,
      place: indexPlace(config, booted.ports),
      keysMin: limits.savedIndexKeysMin,
      state: () => this.#state,
      onFatal: (error) => this.#failStorage(error),
    });
    this.#scrubber = new Scrubber({
      clock,
      logger: ports.logger,
      state: () => this.#state,
      onDamage: (error) => this.fail(error),
      onRead: (bytes) => this.#observer.onScrubbed?.(bytes),
      onPassed: () => this.#observer.onScrubPassed?.(),
    });
    this.#compaction = new CompactionRunner({
      clock,
      logger: ports.logger,
      state: () => this.#state,
      batchRevisions: config.compactionBatchLimit,
      sleepMs: config.compactionSleepMs,
      onFatal: (error) => this.#failStorage(error),
      onFinished: () => this.#index.consider(),
      onRemoved: (rows) => this.#observer.onCompacted?.(rows),
      onTimed: (work, milliseconds) => this.#observer.onTimed?.(work, milliseconds),
    });
    this.#autoCompactor = new AutoCompactor({
      clock,
      logger: ports.logger,
      mode: config.autoCompactionMode,
      retention: config.autoCompactionRetention,
      isLeader: () => this.#driver.isLeader,
      revision: () => this.#state.store.revision,
      compact: (request) => this.#proposals.submit(raftRequest("compaction", request), {}),
    });
    this.#corruption = new CorruptionChecker({
      clock,
      logger: ports.logger,
      memberId: booted.memberId,
      periodicMs: config.corruptCheckMs,
      compactionsMs: config.compactHashCheckMs,
      requestTimeoutMs: this.#requestTimeoutMs,
      isLeader: () => this.#driver.isLeader,
      peers: () => this.#peerIds(),
      hashAt: async (revision) => {
        const { result, revision: now } = await hashKvHere(this.#core, api.HashKVRequest.create({ revision }), undefined);
        return { ...result, revision: now };
      },
      hasKeys: () => this.#state.store.keyCount > 0,
      compactionHashes: () => this.#state.store.compactionHashes,
      caughtUp: (signal) => this.#barrier.wait(signal),
      ask: (to, body, signal) => this.#transport.request(to, "hash-kv", body, { signal }),
      raiseAlarm: (member) => this.#writes.raiseCorrupt(member),
    });
    const stateMachine = new StateMachine({
      sinks: this.#sinks(),
      nowMs: () => clock.monotonicMs(),
      leaseNowMs: () => this.#leases.nowMs(),
      quotaBytes: quotaBytes(config.quotaBackendBytes),
      leaseTtlMin: minimumTtlSeconds(electionTicks, config.heartbeatMs),
      ...(this.#observer.onEntry === undefined ? {} : { onEntry: (entry, state) => this.#observer.onEntry?.(entry, state) }),
      ...(this.#observer.onApplied === undefined
        ? {}
        : {
            onApplied: (kind, ok, applyMs, requestMs) => this.#observer.onApplied?.(kind, ok, applyMs, requestMs),
            onOperations: (counts) => this.#observer.onOperations?.(counts),
            onLeaseGranted: (ttlSeconds) => this.#observer.onLeaseGranted?.(ttlSeconds),
          }),
    });
    this.#applyLoop = new ApplyLoop({
      stateMachine,
      state: () => this.#state,
      clock,
      defer: ports.defer,
      logger: ports.logger,
      warningMs: config.warningApplyMs,
      onApplied: (index) => this.#onApplied(index),
      settled: () => this.#hub.settled,
      onSlow: () => this.#observer.onSlowApply?.(),
      onFatal: (error) => this.#failStorage(error),
    });
    this.#joining = new Joining({
      config,
      clock,
      logger: ports.logger,
      defer: ports.defer,
      timers: this.#timers,
      memberId: booted.memberId,
      booted,
      driver: this.#driver,
      applyLoop: this.#applyLoop,
      proposals: this.#proposals,
      transport: options.transport,
      state: () => this.#state,
      leader: () => this.#leadership.leader,
      stopped: () => this.#stopped,
    });
    this.#reads = new Reads({
      clock,
      driver: this.#driver,
      barrier: this.#barrier,
      applyLoop: this.#applyLoop,
      requestTimeoutMs: this.#requestTimeoutMs,
      state: () => this.#state,
      stopped: () => this.#stopped,
    });
    this.#passwords = ports.passwords ?? passwordWorker();
    this.#tokens =
      ports.tokens ??
      new SimpleTokens({
        nowMs: () => clock.monotonicMs(),
        random: ports.random,
        ttlMs: config.authTokenTtlMs,
        revision: () => this.#state.auth.revision,
        // Among etcd members a token names the entry before its login.
        appliedIndex: () => this.#state.appliedIndex - (this.#amongEtcd ? 1 : 0),
        waitApplied: (index, signal) => this.#reads.waitForToken(index + (this.#amongEtcd ? 1 : 0), signal),
      });
    this.#access = new Access({ auth: () => this.#state.auth, tokens: this.#tokens, clientCertAuth: config.clientCertAuth });
    this.#writes = new Writes({
      config,
      logger: ports.logger,
      memberId: booted.memberId,
      proposals: this.#proposals,
      driver: this.#driver,
      access: this.#access,
      state: () => this.#state,
    });
    this.#core = this.#makeCore();
    this.services = createServices(this.#core, {
      progressJitter: () => ports.random.below(1000) / 1000,
      backup: (signal) => this.#snapshots.backup(signal),
      linearizableProbe: (options) => this.#probe(options),
      areAllOurs: () => this.#transport.kindOf === undefined || this.#peerIds().every((id) => this.#transport.kindOf?.(id) === "holdfast"),
      reachesAll: async () => (await Promise.allSettled(this.#reportedVersions())).every(({ status }) => status === "fulfilled"),
      onDefragment: (running) => this.#observer.onDefragment?.(running),
      auth: { passwords: this.#passwords, tokens: this.#tokens, random: ports.random, bcryptCost: config.bcryptCost },
      versions: () => ({
        server: SERVER_VERSION,
        cluster: this.#state.clusterVersion ?? "not_decided",
        storage: this.#state.clusterVersion ?? "unknown",
      }),
    });
  }

  // -- accessors for the embedder and the transports --

  get state(): State {
    return this.#state;
  }

  get store(): MvccStore {
    return this.#state.store;
  }

  get hub(): WatchHub {
    return this.#hub;
  }

  /** NO_MEMBER when none is known. */
  get leader(): MemberId {
    return this.#leadership.leader;
  }

  get isLeader(): boolean {
    return this.#driver.isLeader;
  }

  get term(): Term {
    return this.#driver.term;
  }

  get commitIndex(): LogIndex {
    return this.#driver.commit;
  }

  get appliedIndex(): LogIndex {
    return this.#state.appliedIndex;
  }

  /** Why this running member cannot serve clients. Undefined if it can. */
  get outage(): string | undefined {
    return this.#healer === undefined ? undefined : new HealingError().message;
  }

  /** Undefined while it is unknown (docs/internals/adr/0006-history-identity.md). */
  get history(): History | undefined {
    return this.#guard.history;
  }

  get isLearner(): boolean {
    return this.#state.membership.get(this.memberId)?.isLearner === true;
  }

  get walBytesWritten(): number {
    return this.#booted.wal.bytesWritten;
  }

  get pendingProposals(): number {
    return this.#proposals.pending;
  }

  raftStatus(): ReturnType<RaftDriver["status"]> {
    return this.#driver.status();
  }

  /** The console's service, loaded on first use. The arguments of the first call are kept. */
  console(memory?: () => ConsoleMemory | undefined, certificates?: ConsoleCertificates): Promise<ConsoleService> {
    this.#console ??= import("./console/index.ts").then(({ createConsole }) =>
      createConsole({ member: this.#core, services: this.services, memory, certificates }),
    );
    return this.#console;
  }

  /**
   * Calls `listener` with each new leader, but not when the leader is lost. Returns an unsubscribe
   * function.
   */
  onLeaderChanged(listener: (leader: MemberId) => void): () => void {
    return this.#leadership.onChanged(listener);
  }

  /** Hands leadership over when this member leads others, then stops. Idempotent, in any state. */
  async close(options: { transfer?: boolean } = {}): Promise<void> {
    this.#closing ??= this.#shutDown(options.transfer ?? true);
    await this.#closing;
  }

  /** Stops the member because of a fatal error in a higher layer. */
  fail(error: unknown): void {
    this.#failStorage(error instanceof Error ? error : new Error(String(error)));
  }

  // -- startup and shutdown --

  async #begin(): Promise<void> {
    await this.#snapshots.start();
    const { soleMemberFrom } = this.#booted;
    if (soleMemberFrom > 0) {
      // The other members may still be running. Start the transport only after their removal is
      // applied.
      this.#driver.start();
      await this.#applyLoop.waitFor(soleMemberFrom, REPLAY_MS, undefined);
    }
    const { healing } = this.#booted;
    const healer = healing === undefined ? undefined : this.#makeHealer(healing);
    this.#healer = healer;
    this.#observer.onMembers?.([this.memberId, ...this.#booted.peers.map((peer) => peer.id)]);
    this.#transport.setPeers(this.#booted.peers);
    await this.#transport.start(
      createPeerHandlers({
        core: () => this.#core,
        clusterId: this.clusterId,
        memberId: this.memberId,
        driver: this.#driver,
        snapshots: this.#snapshots,
        guard: this.#guard,
        onDuplicate: (finding) => this.#fail(new ServerFailedError("duplicate", duplicateText(finding, this.memberId))),
        membership: () => this.#state.membership,
        onRemoved: (by) => {
          const { membership, confState } = this.#state;
          // A learner that knows is no help to the voters.
          this.#ownRemoval.heard(!membership.isRemoved(this.memberId) || confState.voters.includes(by));
        },
        takesPart: () => !this.#checking,
        byEtcdRules: () => this.#amongEtcd,
        healer: () => this.#healer,
      }),
    );
    await this.#checkBeforeServing();
    if (soleMemberFrom === 0) this.#driver.start();
    this.#corruption.start();
    this.#leases.start();
    this.#autoCompactor.start();
    this.#scrubber.start();
    this.#compaction.kick();
    this.#index.resume();
    if (healer === undefined) this.#join();
    else healer.start();
  }

  /** @throws InconsistentDataError */
  async #checkBeforeServing(): Promise<void> {
    const { fresh, peers, soleMemberFrom } = this.#booted;
    if (!this.config.initialCorruptCheck || fresh || peers.length === 0 || soleMemberFrom > 0 || this.#healer !== undefined) return;
    this.#checking = true;
    await this.#corruption.checkBeforeServing();
    this.#checking = false;
  }

  /** What it waits for before it is ready; undefined once it is. */
  get awaited(): string | undefined {
    if (this.#joining.published) return undefined;
    return awaited({
      memberId: this.memberId,
      leader: this.#leadership.leader,
      healing: this.#healer !== undefined,
      members: this.#state.membership.list(),
      peers: this.#booted.peers,
      initialCluster: this.config.initialCluster,
      transport: this.#transport,
    });
  }

  #join(): void {
    this.#joining.join().then(
      async () => {
        // Decide the cluster version before the first client is served, unless that requires
        // querying the peers.
        if (!this.#amongEtcd) await this.#decidingVersion;
        // A member that entered quarantine meanwhile comes here again when it is healed.
        if (this.#healer === undefined) this.#settleReady.resolve();
      },
      (error: unknown) => this.#settleReady.reject(EtcdError.is(error) ? error : rpcError("server-stopped", { cause: error })),
    );
  }

  #onStateLost(reason: string): void {
    if (this.#stopped !== undefined) return;
    const { memberId, clusterId } = this;
    const members = knownMembers(memberId, this.#state.membership.list(), this.#booted.peers);
    const refusal = whyLossIsFinal(memberId, members, this.#transport);
    if (refusal !== undefined) {
      if (isOnlyVoter(memberId, members)) this.#booted.identity?.setFork(reason);
      this.#fail(new ServerFailedError("state-lost", `this member has lost data or was rolled back: ${reason}. ${refusal}`));
      return;
    }
    this.#ports.logger.error({ reason }, "this member has lost data or was rolled back; it neither votes nor serves until it is healed");
    this.#driver.enterQuarantine();
    const healer = this.#makeHealer(reason);
    this.#healer = healer;
    const identity = { memberId, clusterId, members, history: this.#guard.history };
    this.#marking = beginHealingInPlace(this.config, this.#ports, identity, reason).then(
      () => healer.start(),
      (error: unknown) => this.fail(error),
    );
  }

  #makeHealer(reason: string): Healer {
    return new Healer({
      clock: this.#ports.clock,
      logger: this.#ports.logger,
      reason,
      electionMs: this.config.electionMs,
      driver: this.#driver,
      peers: () => [...new Set([...this.#booted.peers.map((peer) => peer.id), ...this.#peerIds()])],
      ask: (to, signal) => this.#transport.request(to, "progress-reset", EMPTY_BYTES, { signal }),
      finish: () => finishHealing(this.config, this.#ports),
      onHealed: () => {
        this.#healer = undefined;
        this.#join();
      },
      onFatal: (error) => this.#failStorage(error),
    });
  }

  async #shutDown(transfer: boolean): Promise<void> {
    const isOrderly = this.#stopped === undefined;
    if (transfer && this.#stopped === undefined) await this.#leadership.handOver();
    this.#stop(rpcError("server-stopped"));
    this.#driver.stop();
    await this.#transport.close();
    await this.#scrubber.close();
    await this.#marking;
    await this.#snapshots.close();
    await this.#applyLoop.close();
    await this.#index.close(isOrderly);
    this.#hub.close();
    await this.#passwords.close();
    await this.#booted.wal.close();
    await this.#state.close();
    await this.#booted.identity?.settled();
    await this.#booted.lock.close();
  }

  /** Stops all work and rejects pending requests, whose outcome may be unknown. */
  #stop(error: EtcdError): void {
    if (this.#stopped !== undefined) return;
    this.#stopped = error;
    this.#leadership.forget();
    this.#healer?.stop();
    this.#timers.cancel();
    this.#autoCompactor.stop();
    this.#corruption.stop();
    this.#scrubber.stop();
    this.#compaction.stop();
    this.#leases.stop();
    this.#proposals.stop(error);
    this.#barrier.stop(error);
    this.services.stop(error);
    this.#hub.taps.close();
    this.#settleReady.reject(error);
  }

  #failStorage(error: Error): void {
    const reason: FailureReason = error instanceof InvariantError ? "invariant" : (shortageIn(error) ?? "storage");
    this.#fail(new ServerFailedError(reason, error.message, { cause: error }));
  }

  /**
   * Fail-stop: the member can no longer uphold its guarantees, so it immediately stops sending and
   * responding.
   */
  #fail(error: ServerFailedError): void {
    if (this.#stopped !== undefined) return;
    this.#ports.logger.error(
      { error: error.message, reason: error.failure, stack: error.cause instanceof Error ? error.cause.stack : undefined },
      "server error",
    );
    this.#driver.stop();
    const { failure } = error;
    const passes = failure === "space" || failure === "descriptors";
    const damage = this.config.inMemory ? undefined : damageIn(error);
    if (damage !== undefined) this.#stopForRepair(damage);
    else this.#stop(passes ? shortageError(failure, { cause: error }) : rpcError("server-stopped", { cause: error }));
    this.#settleFailed(error);
  }

  #stopForRepair(damage: EtcdError): void {
    const { disk, logger } = this.#ports;
    this.#observer.onDamage?.();
    const marking = rememberDamage(disk, backendDirectory(this.config), damage).catch((error: unknown) => {
      // The next start checks the store anyway.
      logger.warn({ error: String(error) }, "failed to mark the store as damaged");
    });
    this.#marking = Promise.all([this.#marking, marking]);
    this.#stop(new RestartingError({ cause: damage }));
  }

  /** True if new proposals may be replicated to etcd members. */
  get #amongEtcd(): boolean {
    return this.#state.etcdRules || this.#etcdPeers;
  }

  // -- Raft callbacks --

  #onSoftState(state: SoftState, term: Term): void {
    const before = this.#leadership.leader;
    const changed = this.#leadership.follow(state.leader);
    if (changed) {
      if (state.leader !== NO_MEMBER) this.#observer.onLeaderChange?.(state.leader);
      if (before !== NO_MEMBER) this.#barrier.onLeaderChanged();
      this.#ports.logger.info({ leader: hexId(state.leader), term }, state.leader === NO_MEMBER ? "lost leader" : "elected leader");
    }
    if (state.role !== "leader") this.#leases.demote();
    if (changed && state.leader !== NO_MEMBER) {
      this.#proposals.retryWaiting();
      this.#leadership.tellListeners();
    }
  }

  #onApplied(index: LogIndex): void {
    this.#driver.applied(index);
    this.#guard.onApplied(index);
    this.#joining.onApplied();
    this.#barrier.onApplied();
    this.#snapshots.onApplied(index);
    this.#index.consider();
  }

  #sinks(): ApplySinks {
    return {
      takeWaiter: (id) => this.#proposals.take(id),
      isAwaited: (id) => this.#proposals.has(id),
      onEvents: (revision: Revision, events: readonly MvccEvent[]) => this.#hub.notify(revision, events),
      onManyEvents: (revision, events) => this.#hub.notifyMany(revision, events),
      onConfChange: (change: ConfChange | undefined): ConfState => this.#driver.applyConfChange(change),
      onMembersChanged: (change) => this.#onMembersChanged(change),
      onTermStart: (term) => this.#onTermStart(term),
      onCompacted: () => this.#compaction.kick(),
      onLeaseRevoked: (id: LeaseId) => this.#leases.onRevoked(id),
      onAlarmsChanged: (change) => {
        for (const one of change.alarms) this.#observer.onAlarm?.({ action: change.action, alarm: alarmName(one.alarm) });
      },
      onClusterVersion: (version) => this.#ports.logger.info({ "cluster-version": version }, "set cluster version"),
      onQuotaExceeded: () => this.#writes.raiseNoSpace(),
      onLogin: (grant) => this.#tokens.remember(grant),
      onTokensVoid: (username) => (username === undefined ? this.#tokens.forgetAll() : this.#tokens.forgetUser(username)),
      onMemberAttributes: (id, request) => {
        if (id !== this.memberId || this.#joining.published) return;
        this.#ports.logger.info({ "local-member-id": hexId(id) }, "published local member to cluster through raft");
        this.#joining.onAttributes(request);
      },
    };
  }

  /** Updates the peer connections, the metrics and the identity file to the current membership. */
  #followMembers(): void {
    const members = this.#state.membership.list();
    this.#booted.identity?.update(members);
    this.#observer.onMembers?.(members.map((member) => member.id));
    this.#transport.setPeers(
      members.filter((member) => member.id !== this.memberId).map((member) => ({ id: member.id, urls: member.peerUrls })),
    );
  }

  #onMembersChanged(change: MemberChange): void {
    this.#followMembers();
    this.#ports.logger.info({ action: change.action, "member-id": hexId(change.member.id) }, "applied a configuration change through raft");
    if (change.action !== "remove" || change.member.id !== this.memberId) return;
    const { leader } = this.#driver;
    // Without another leader, this member may know of the removal only from replaying its own log.
    this.#ownRemoval.heard(leader !== NO_MEMBER && leader !== this.memberId);
  }

  /**
   * Called when a term's empty entry is applied. If this member leads that term, it takes over
   * lease expiry.
   */
  #onTermStart(term: Term): void {
    this.#proposals.proposeLostAgain(term, this.#amongEtcd || this.#transport.takesLateProposals?.());
    // ReadIndex requests could not be confirmed before this point.
    this.#barrier.retryNow();
    if (!this.#driver.isLeader || this.#driver.term !== term) return;
    this.#leases.promote();
    if (this.#state.clusterVersion === undefined) {
      this.#decidingVersion = this.#decideVersion().catch((error: unknown) => {
        // The next leader decides it.
        this.#ports.logger.debug({ error: String(error) }, "failed to set cluster version");
      });
    }
  }

  async #decideVersion(): Promise<void> {
    const ver = this.#amongEtcd ? await firstVersion(this.#reportedVersions()) : CLUSTER_VERSION;
    if (this.#state.clusterVersion !== undefined) return;
    await this.#proposals.submit(raftRequest("cluster-version-set", api.ClusterVersionSetRequest.create({ ver })), {});
  }

  #reportedVersions(): readonly Promise<string>[] {
    const deadline = new CallDeadline(this.#ports.clock, this.#requestTimeoutMs, undefined);
    const answers = this.#peerIds().map(async (id) => (await this.#transport.fetchVersion?.(id, { signal: deadline.signal })) ?? "{}");
    void Promise.allSettled(answers).then(() => deadline.done());
    return answers;
  }

  async #installSnapshot(index: LogIndex, stateOptions: Omit<StateOptions, "backend">): Promise<void> {
    this.#replacing = true;
    this.#observer.onInstall?.(true);
    await this.#applyLoop.pauseAt(index);
    await this.#compaction.pause();
    await this.#index.pause();
    const primary = this.#state.lessor.primary;
    const state = await this.#snapshots.install(index, stateOptions);
    this.#state = state;
    this.#replacing = false;
    this.#proposals.skippedTo(state.appliedTerm);
    this.#observer.onInstall?.(false);
    if (primary) this.#leases.demote();
    this.#hub.restore(state.store);
    this.#followMembers();
    this.#applyLoop.resume();
    this.#joining.onApplied();
    this.#barrier.onApplied();
    this.#compaction.resume();
    this.#index.resume();
    if (this.#hub.lagging) this.#catchUp.kick();
  }

  // -- support for the services --

  /** Works even before any entry is applied. */
  #peerIds(): readonly MemberId[] {
    const members = this.#state.membership.list();
    const ids = (members.length > 0 ? members : this.#booted.peers).map((member) => member.id);
    return ids.filter((id) => id !== this.memberId);
  }

  /** A read that finds damage stops the member. Its client may retry at another one. */
  #reading<Result>(signal: Ending | undefined, read: (state: State) => Promise<Result>): Promise<Result> {
    return this.#reads.reading(signal, read).catch((error: unknown) => {
      if (damageIn(error) === undefined) throw error;
      this.fail(error);
      throw this.#stopped;
    });
  }

  async #probe(options: { serializable: boolean; signal?: AbortSignal }): Promise<void> {
    this.#admit({}, true, false);
    if (!options.serializable) {
      const { problem } = this.#watchdog;
      if (problem !== undefined) throw new EtcdError("slow-disk", GrpcCode.Unavailable, problem);
      const barrier = this.#reads.linearizable(options.signal);
      if (barrier !== undefined) await barrier;
    }
    const started = this.#ports.clock.monotonicMs();
    const request = api.RangeRequest.create({ key: new Uint8Array(1), limit: 1, keysOnly: true });
    if (this.#state.store.rangeNow(request) === undefined) await this.#reading(options.signal, ({ store }) => store.range(request));
    this.#observer.onRead?.("Range", true, this.#ports.clock.monotonicMs() - started);
  }

  #admit(context: CallContext, learnerMay: boolean, healingMay: boolean): void {
    if (this.#stopped !== undefined) throw this.#stopped;
    if (this.#healer !== undefined && !healingMay) throw new HealingError();
    if (!learnerMay && this.isLearner) throw rpcError("not-supported-for-learner");
    if (context.requireLeader === true && this.#leadership.leader === NO_MEMBER) throw rpcError("no-leader");
  }

  #makeCore(): ServiceCore {
    const server = this;
    // V8 keeps an object literal with getters as a hash table, in which every call would look up
    // all that it uses.
    class Present {
      get state() {
        return server.#state;
      }
      get byEtcdRules() {
        return server.#amongEtcd;
      }
      get term() {
        return server.#driver.term;
      }
      get tenure() {
        return server.#leadership.tenure;
      }
      get diskProblem() {
        return server.#watchdog.problem;
      }
      get leader() {
        return server.#leadership.leader;
      }
      get isLeader() {
        return server.#driver.isLeader;
      }
      get isLearner() {
        return server.isLearner;
      }
      get outage() {
        return server.outage;
      }
      get commitIndex() {
        return server.#driver.commit;
      }
    }
    const fixed: Omit<ServiceCore, keyof Present> = {
      config: this.config,
      clock: this.#ports.clock,
      logger: this.#ports.logger,
      clusterId: this.clusterId,
      memberId: this.memberId,
      ids: this.#ids,
      hub: this.#hub,
      leases: this.#leases,
      compaction: this.#compaction,
      access: this.#access,
      requestTimeoutMs: this.#requestTimeoutMs,
      raftStatus: () => this.#driver.status(),
      admit: (context, options) => this.#admit(context, options?.learnerMay ?? false, options?.healingMay ?? false),
      linearizable: (signal) => this.#reads.linearizable(signal),
      propose: (request, context) => this.#writes.propose(request, context),
      proposeMemberChange: (change, context) => this.#writes.proposeMemberChange(change, context),
      askPeer: (to, kind, body, options) =>
        this.#transport.request(
          to,
          kind,
          body,
          this.#transport.takesEnding === true ? options : { signal: options.signal, token: options.token },
        ),
      activeSince: (member) => (member === this.memberId ? 0 : this.#transport.activeSince(member)),
      transferLeader: (to, { signal }) => this.#leadership.transfer(to, { signal }),
      deadline: (context) => new CallDeadline(this.#ports.clock, this.#requestTimeoutMs, endingOf(context), context.token),
      caughtUp: (signal) => this.#reads.caughtUp(signal),
      reading: (signal, read) => this.#reading(signal, read),
      header: (revision) => ({ clusterId: this.clusterId, memberId: this.memberId, revision, raftTerm: this.#driver.term }),
      raiseNoSpace: () => this.#writes.raiseNoSpace(),
      yieldNow: () => new Promise<void>((resolve) => this.#ports.defer(resolve)),
      onRead: (kind, ok, milliseconds) => this.#observer.onRead?.(kind, ok, milliseconds),
      onTimed: (work, milliseconds) => this.#observer.onTimed?.(work, milliseconds),
      onPromotion: (refusal) => this.#observer.onPromotion?.(refusal),
    };
    return Object.setPrototypeOf(fixed, Present.prototype) as typeof fixed & Present;
  }

  /** For GET /members on the peer port. */
  membersMessage(): api.Member[] {
    return this.#state.membership.list().map(toMessage);
  }
}

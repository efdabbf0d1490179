/**
 * Assembles one member from the WAL, the Raft core, the state, the transport and the services.
 * `member.ts` lists its components, `wiring/` builds them, `start/startup.ts` starts them and
 * `shutdown.ts` stops them.
 */

import { Timers } from "../base/async/timers.ts";
import type { ClusterId, LogIndex, MemberId, Term } from "../base/ids.ts";
import type { MvccStore } from "../mvcc/index.ts";
import type { PeerTransport } from "../peer/index.ts";
import type { RaftStatus } from "../raft/index.ts";
import type { WatchHub } from "../watch/index.ts";
import { AutopilotActions } from "./autopilot/actions.ts";
import { Autopilot } from "./autopilot/autopilot.ts";
import { ClusterVersionDecider } from "./background/cluster-version.ts";
import type { BackupRestorer, BackupStatus, ContinuousBackup } from "./backup.contract.ts";
import type { ServerConfig, ServerDependencies } from "./config.ts";
import { Peers } from "./consensus/peers.ts";
import { RequestIdGenerator } from "./consensus/request-id.ts";
import { JobCensus } from "./diagnostics/job-census.ts";
import type { HistoryIdentity } from "./history-identity/history-identity.ts";
import { JoinClient } from "./joining/join-client.ts";
import { JoinLoop } from "./joining/join-loop.ts";
import type { Intent, JoinNetwork } from "./joining/protocol.ts";
import type { Assembled, Built, Member } from "./member.ts";
import type { ServerObserver } from "./observer.ts";
import { isLearner, type MemberBase } from "./parts.ts";
import type { ServerFailedError } from "./server-failed.ts";
import type { ServiceCore } from "./services/core.ts";
import type { ServerServices } from "./services/index.ts";
import { Shutdown } from "./shutdown.ts";
import { SnapshotInstaller } from "./snapshots/installer.ts";
import type { Pressure } from "./space/pressure.ts";
import type { Booted } from "./start/booted.ts";
import { bootstrap } from "./start/bootstrap.ts";
import { indexPlace } from "./start/directories.ts";
import { Quarantine } from "./start/quarantine.ts";
import type { FetchMembers } from "./start/running-members.ts";
import { Startup } from "./start/startup.ts";
import type { State, StateOptions } from "./state/state.ts";
import { damageIn } from "./store-damage.ts";
import { createApplyLoop } from "./wiring/apply.ts";
import { createBackground } from "./wiring/background.ts";
import { createConsensus } from "./wiring/consensus.ts";
import { createJoining } from "./wiring/joining.ts";
import { createRequests } from "./wiring/requests.ts";
import { createSnapshots, stateOptionsOf } from "./wiring/storage.ts";
import { createWatches } from "./wiring/watches.ts";

export interface ServerOptions {
  readonly config: ServerConfig;
  readonly deps: ServerDependencies;
  readonly transport: PeerTransport;
  readonly fetchMembers: FetchMembers;
  /** Without it, this member cannot request to join a cluster. */
  readonly joinNetwork?: JoinNetwork | undefined;
  /** Called only if there is no data yet. Default: the configuration lists the members. */
  readonly discoverCluster?: (() => Promise<ServerConfig["initialCluster"]>) | undefined;
  readonly observer?: ServerObserver | undefined;
  /** Default: there is no continuous backup. */
  readonly createBackup?:
    | ((member: Built<"startup" | "shutdown" | "consensus" | "joining" | "background">) => ContinuousBackup)
    | undefined;
  /** Default: a new cluster starts empty. */
  readonly restorer?: BackupRestorer | undefined;
  /** Failed reads have stopped this member repeatedly, so the start looks for a bad sector. */
  readonly suspectsDisk?: boolean | undefined;
  /** Called once, when the IDs are known and before any peer is contacted. */
  readonly onIdentity?: ((identity: { memberId: MemberId; clusterId: ClusterId }) => void) | undefined;
}

type WholeMember = Member & { readonly startup: Startup; readonly shutdown: Shutdown };

/** Adds components to the one object that all share, and to its type. */
function add<Earlier extends object, More>(member: Earlier, more: More): asserts member is Earlier & More {
  // With Object.assign, V8 would turn the member into a hash table.
  Object.defineProperties(member, Object.getOwnPropertyDescriptors(more));
}

/** A component that is built before one that it needs does not compile. */
function assemble(
  options: ServerOptions,
  booted: Booted,
  stateOptions: Omit<StateOptions, "backend">,
  joinClient: JoinClient,
): WholeMember {
  const { config, transport, observer = {} } = options;
  const { deps, memberId, clusterId } = booted;
  const assembled: Assembled = () => whole;
  const member: MemberBase = {
    config,
    deps,
    transport,
    observer,
    booted,
    memberId,
    clusterId,
    requestTimeoutMs: 5000 + 2 * config.electionMs,
    electionTicks: Math.max(1, Math.floor(config.electionMs / config.heartbeatMs)),
    timers: new Timers(deps.clock),
    ids: new RequestIdGenerator(memberId, deps.random),
    state: booted.state,
    autopilotActions: new AutopilotActions({ ...deps, onAction: (kind) => observer.onAutopilotAction?.(kind) }),
  };
  add(member, { startup: new Startup(assembled), shutdown: new Shutdown(assembled) });
  add(member, { installer: new SnapshotInstaller(assembled, { ...stateOptions, indexPlace: indexPlace(config, deps) }) });
  add(member, { snapshots: createSnapshots(member, assembled) });
  add(member, { consensus: createConsensus(member, assembled), watches: createWatches(member) });
  add(member, { joining: createJoining(member, assembled) });
  add(member, { peers: new Peers(member) });
  add(member, { quarantine: new Quarantine(member), clusterVersion: new ClusterVersionDecider(member) });
  add(member, { background: createBackground(member, assembled) });
  add(member, { backup: options.createBackup?.(member) });
  add(member, { applyLoop: createApplyLoop(member, assembled) });
  add(member, { requests: createRequests(member, assembled) });
  const isManaged = config.autopilot === true || config.replica !== undefined;
  add(member, { joinLoop: isManaged ? new JoinLoop(member, joinClient, () => assembled().autopilot?.admissions) : undefined });
  add(member, { autopilot: isManaged ? new Autopilot(member) : undefined });
  const whole: WholeMember = member;
  return whole;
}

/** One server instance, as the embedder, the transports and the tests use it. */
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

  readonly #member: WholeMember;
  #jobs: JobCensus | undefined;

  /** Boots from disk and starts. Resolves before the member is ready: see {@link ready}. */
  static async start(options: ServerOptions): Promise<Server> {
    const { config, deps } = options;
    // The store and the WAL are opened first, and call back once the member exists.
    let member: WholeMember | undefined;
    const stateOptions = stateOptionsOf(config, deps, options.observer, (error) => member?.shutdown.onError(error));
    const onWaiting = (reason: string | undefined): void => options.observer?.onWaiting?.(reason);
    const joinClient = new JoinClient({ config, deps, network: options.joinNetwork, onWaiting });
    const booted = await bootstrap({
      config,
      deps,
      stateOptions,
      fetchMembers: options.fetchMembers,
      joinClient,
      transport: options.transport,
      restorer: options.restorer,
      suspectsDisk: options.suspectsDisk,
      discoverCluster: options.discoverCluster,
      walHooks: {
        // In a cluster, a hung fsync must leave the event loop free to hand over and to forward
        // keep-alives.
        mayBlock: () => member?.state.membership.size === 1,
        onSyncMs: (ms) => options.observer?.onWalSync?.(ms),
        ...(options.observer?.onTimed === undefined ? {} : { onWriteMs: (ms: number) => options.observer?.onTimed?.("wal-write", ms) }),
      },
    });
    options.onIdentity?.({ memberId: booted.memberId, clusterId: booted.clusterId });
    member = assemble(options, booted, stateOptions, joinClient);
    const server = new Server(member);
    try {
      await member.startup.run();
    } catch (error) {
      // The initial corruption check reads the store. Damage is handled as at any later time.
      if (damageIn(error) !== undefined) server.fail(error);
      if (damageIn(member.shutdown.stopped) !== undefined) return server;
      await server.close();
      throw error;
    }
    return server;
  }

  private constructor(member: WholeMember) {
    this.#member = member;
    this.config = member.config;
    this.services = member.requests.services;
    this.memberId = member.memberId;
    this.clusterId = member.clusterId;
    this.ready = member.startup.ready;
    this.failed = member.shutdown.failed;
  }

  get state(): State {
    return this.#member.state;
  }

  get store(): MvccStore {
    return this.#member.state.store;
  }

  get hub(): WatchHub {
    return this.#member.watches.hub;
  }

  /** NO_MEMBER when none is known. */
  get leader(): MemberId {
    return this.#member.consensus.leadership.leader;
  }

  get isLeader(): boolean {
    return this.#member.consensus.driver.isLeader;
  }

  get term(): Term {
    return this.#member.consensus.driver.term;
  }

  get commitIndex(): LogIndex {
    return this.#member.consensus.driver.commit;
  }

  get appliedIndex(): LogIndex {
    return this.#member.state.appliedIndex;
  }

  /** Why this running member cannot serve clients. Undefined if it can. */
  get outage(): string | undefined {
    return this.#member.quarantine.outage;
  }

  /** Undefined while it is unknown (docs/internals/adr/0006-history-identity.md). */
  get historyIdentity(): HistoryIdentity | undefined {
    return this.#member.consensus.guard.historyIdentity;
  }

  /** Undefined without a continuous backup. */
  get backupStatus(): BackupStatus | undefined {
    return this.#member.backup?.status;
  }

  get isLearner(): boolean {
    return isLearner(this.#member);
  }

  /** How close the member is to its space quota and its memory limit. */
  get pressure(): Pressure {
    return this.#member.background.space.pressure;
  }

  get walBytesWritten(): number {
    return this.#member.booted.wal.bytesWritten;
  }

  get pendingProposals(): number {
    return this.#member.consensus.proposals.pending;
  }

  /** What the member is waiting for before it is ready. Undefined once it is ready. */
  get notReadyReason(): string | undefined {
    return this.#member.startup.notReadyReason;
  }

  raftStatus(): RaftStatus {
    return this.#member.consensus.driver.status();
  }

  /** @internal */
  get jobs(): JobCensus {
    this.#jobs ??= new JobCensus(this.#member.requests.core);
    return this.#jobs;
  }

  /** @internal For services outside the server, such as the console's. */
  get serviceCore(): ServiceCore {
    return this.#member.requests.core;
  }

  /**
   * Calls `listener` with each new leader, but not when the leader is lost. Returns an unsubscribe
   * function.
   */
  onLeaderChanged(listener: (leader: MemberId) => void): () => void {
    return this.#member.consensus.leadership.onChanged(listener);
  }

  /**
   * Call it on a replica before `close`. It waits until the quorum does not depend on this member,
   * for at most `withinMs`. Resolves to true if the member has left the cluster.
   */
  async handOver(intent: Intent, withinMs: number): Promise<boolean> {
    return (await this.#member.joinLoop?.handOver(intent, withinMs)) ?? false;
  }

  /** Hands leadership over when this member leads others, then stops. Idempotent, in any state. */
  async close(options: { transfer?: boolean } = {}): Promise<void> {
    await this.#member.shutdown.close(options.transfer ?? true);
  }

  /** Stops the member because of a fatal error in a higher layer. */
  fail(error: unknown): void {
    this.#member.shutdown.onError(error);
  }
}

/** One member. `start/` opens its data, and `wiring/` builds, starts and stops its components. */

import type { BytePool } from "../base/async/byte-pool.ts";
import type { ClusterId, LogIndex, MemberId, Term } from "../base/ids.ts";
import type { Scheduler } from "../base/scheduler/scheduler.ts";
import type { MvccStore } from "../mvcc/index.ts";
import type { PeerTransport } from "../net/peer/index.ts";
import type { RaftStatus } from "../raft/index.ts";
import type { WatchHub } from "../watch/index.ts";
import type { ServerConfig, ServerDependencies } from "./config/config.ts";
import { damageIn } from "./failures/damage.ts";
import type { ServerFailedError } from "./failures/server-failed.ts";
import type { HistoryIdentity } from "./history-identity/history-identity.ts";
import type { BackupStatus, Intent } from "./member/add-ons.contract.ts";
import type { ServerObserver } from "./member/observer.ts";
import { isLearner } from "./member/parts.ts";
import { WaitReporter } from "./member/wait-reporter.ts";
import type { ServiceCore } from "./services/core.ts";
import type { ServerServices } from "./services/index.ts";
import { footprintOf } from "./space/footprint.ts";
import type { Limit } from "./space/limit.ts";
import type { Pressure } from "./space/pressure.ts";
import { bootstrap } from "./start/bootstrap.ts";
import type { FetchMembers } from "./start/running-members.ts";
import type { State } from "./state/state.ts";
import type { AddOns } from "./wiring/add-ons.ts";
import { assemble, type WholeMember } from "./wiring/assemble.ts";
import { stateOptionsOf } from "./wiring/storage.ts";

export interface ServerOptions {
  readonly config: ServerConfig;
  readonly deps: ServerDependencies;
  readonly transport: PeerTransport;
  readonly fetchMembers: FetchMembers;
  /** Called only if there is no data yet. Default: the configuration lists the members. */
  readonly discoverCluster?: (() => Promise<ServerConfig["initialCluster"]>) | undefined;
  readonly observer?: ServerObserver | undefined;
  /** Default: none. The member then does what etcd does. */
  readonly addOns?: AddOns | undefined;
  /** Failed reads have stopped this member repeatedly, so the start looks for a bad sector. */
  readonly suspectsDisk?: boolean | undefined;
  /** Called once, when the IDs are known and before any peer is contacted. */
  readonly onIdentity?: ((identity: { memberId: MemberId; clusterId: ClusterId }) => void) | undefined;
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

  /** Boots from disk and starts. Resolves before the member is ready: see {@link ready}. */
  static async start(options: ServerOptions): Promise<Server> {
    const { config, deps, transport, observer = {}, addOns = {} } = options;
    // The store and the WAL are opened first, and call back once the member exists.
    let member: WholeMember | undefined;
    const stateOptions = stateOptionsOf(config, deps, observer, (error) => member?.shutdown.onError(error));
    const waiting = new WaitReporter(deps, (reason) => observer.onWaiting?.(reason));
    const joining = addOns.createJoining?.({ config, deps, transport, waiting });
    const booted = await bootstrap({
      config,
      deps,
      stateOptions,
      waiting,
      fetchMembers: options.fetchMembers,
      discoverCluster: options.discoverCluster,
      suspectsDisk: options.suspectsDisk,
      applicant: joining && ((locked) => joining.applicant(locked)),
      foundingGate: addOns.foundingGate,
      takeover: addOns.takeover,
      walHooks: {
        // In a cluster, a hung fsync must leave the event loop free to hand over and to forward
        // keep-alives.
        mayBlock: () => member?.state.membership.size === 1,
        onSyncMs: (ms) => observer.onWalSync?.(ms),
        ...(observer.onTimed === undefined ? {} : { onWriteMs: (ms: number) => observer.onTimed?.("wal-write", ms) }),
      },
    });
    options.onIdentity?.({ memberId: booted.memberId, clusterId: booted.clusterId });
    member = assemble({ config, transport, observer, addOns, joining, fetchMembers: options.fetchMembers }, booted, stateOptions);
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

  /** The limited prefixes with their usage, in key order. */
  get prefixLimits(): readonly Limit[] {
    return this.#member.background.space.limits.all;
  }

  get pool(): BytePool {
    return this.#member.pool;
  }

  /** @internal */
  get scheduler(): Scheduler {
    return this.#member.scheduler;
  }

  /** The heap that the stored data takes, by the member's own count. */
  get heapBytes(): number {
    return footprintOf(this.#member).stored.heapBytes;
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
    return (await this.#member.manager?.handOver?.(intent, withinMs)) ?? false;
  }

  /**
   * Call it if running reads delay `close`. It hands leadership over, and rejects the reads that
   * cannot begin because they wait for a quorum.
   */
  prepareClose(): Promise<void> {
    return this.#member.shutdown.prepare();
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

/**
 * Runs the failover tasks of a running member: the fence, which stops it from serving in a replaced
 * cluster, the recoverer, which replaces a cluster without a quorum, and the takeover in a pair.
 */

import type { KeptWrites, RecoveryState } from "../../../api/diagnostics.contract.ts";
import { rpcError } from "../../../api/index.ts";
import { InvariantError } from "../../../base/assert.ts";
import { addAbortListener } from "../../../base/async/abort-listeners.ts";
import { pause, settlesWithin } from "../../../base/async/waiting.ts";
import type { MemberId, Term } from "../../../base/ids.ts";
import type { CallContext } from "../../../server/calls/services.contract.ts";
import { SupersededError } from "../../../server/failures/server-failed.ts";
import type { ServingMember } from "../../../server/wiring/add-ons.ts";
import type { MemberRecovery, MemberView } from "../../joining/recovery.contract.ts";
import { replaces } from "../protocol/generation.ts";
import { quorumLossAdvice } from "../protocol/recovery-step.ts";
import type { ReplicaStatus } from "../protocol/status.ts";
import { type RecoveryContext, reasonOf } from "../replica/context.ts";
import { judgeKeptData, keptWritesOf, noteKeptData } from "../replica/kept-writes.ts";
import { writeNotes } from "../replica/notes.ts";
import { CHECKING, Fence } from "./fence.ts";
import type { Stop } from "./heartbeat.ts";
import { keepInSync, stallOf } from "./in-sync.ts";
import type { LeaseReport } from "./peer-reports.ts";
import { Readiness } from "./readiness.ts";
import type { Recoverer } from "./recoverer.ts";
import { StoppedPeers } from "./stopped-peers.ts";
import { Takeover } from "./takeover.ts";

const TICK_MS = 1000;
/** How long a closing replica tries to write its stop into the record. */
const STOP_MS = 1500;
/** The same for a stop that lets others restore. The bucket has just worked, and may be slow. */
const RELEASING_STOP_MS = 4000;
const STOP_ATTEMPTS = 4;
/** In ticks. Most programs pass no logger, so a lasting problem becomes a process warning. */
const WARN_AFTER = 60;

export class RecoveringMember implements MemberRecovery {
  /** Why no recovery has begun, or how far it is. */
  progress: string | undefined;
  /** Resolves after the context's signal, when the member no longer uses the directory. */
  stopped: Promise<unknown> = Promise.resolve();
  readonly #context: RecoveryContext;
  readonly #member: ServingMember;
  readonly #view: MemberView;
  readonly #recoverer: Recoverer;
  readonly #fence: Fence;
  readonly #readiness: Readiness | undefined;
  readonly #stoppedPeers: StoppedPeers;
  readonly #takeover: Takeover | undefined;
  readonly #lastBeat = new AbortController();
  #beating: Promise<void> | undefined;
  #troubledTicks = 0;
  #isStalled = false;
  /** The last term in which this member was the leader. */
  #ledTerm: Term | undefined;

  constructor(context: RecoveryContext, member: ServingMember, view: MemberView, recoverer: Recoverer) {
    this.#context = context;
    this.#member = member;
    this.#view = view;
    this.#recoverer = recoverer;
    this.#fence = new Fence(context, member, view);
    this.#readiness = context.record && new Readiness(context, context.record, member);
    this.#stoppedPeers = new StoppedPeers(member);
    this.#takeover = this.#fence.heartbeat && new Takeover(context, member, view, this.#fence.heartbeat);
  }

  start(): void {
    const { signal } = this.#context;
    const untilAborted = (work: Promise<void>, by: AbortSignal): Promise<void> =>
      work.catch((error: unknown) => (by.aborted && !(error instanceof InvariantError) ? undefined : this.#member.shutdown.onError(error)));
    const beats = AbortSignal.any([signal, this.#lastBeat.signal]);
    this.#beating = untilAborted(this.#fence.run(beats), beats);
    const { heartbeat } = this.#fence;
    if (heartbeat !== undefined) void untilAborted(keepInSync(this.#context, this.#member, heartbeat), signal);
    if (this.#takeover !== undefined) void untilAborted(this.#takeover.run(), signal);
    addAbortListener(signal, () => heartbeat?.permit.wake());
    this.stopped = untilAborted(this.#watch(), signal);
    this.#member.consensus.leadership.onChanged(() => this.#noteLeadership());
    this.#noteLeadership();
    this.#tick();
  }

  get isSuperseded(): boolean {
    return this.#context.local.successor !== undefined;
  }

  get advice(): string | undefined {
    const { whyClosed, heartbeat } = this.#fence;
    // It gets its lease when it has caught up.
    if (this.#view.hasLeader && !this.#member.publisher.published) return undefined;
    const foreign = this.isSuperseded ? undefined : this.#member.backup?.owner?.advice;
    if (this.#view.hasLeader && foreign !== undefined) return foreign;
    const parts = this.#view.hasLeader ? [whyClosed, whyClosed && heartbeat?.problem] : [this.isSuperseded && whyClosed, this.progress];
    return parts.filter(Boolean).join("; ").replace("holdfast: ", "") || undefined;
  }

  get leads(): readonly string[] {
    return this.#context.record?.store.view?.record?.peerUrls ?? [];
  }

  whyFenced(): string | undefined {
    return this.#fence.whyClosed;
  }

  whyUnready(): string | undefined {
    const { heartbeat, mayCloseSoon } = this.#fence;
    const needsBucket = heartbeat?.failsOver === true && this.#member.state.membership.size > 1;
    const obstacle = needsBucket ? this.#readiness?.whyUnready(heartbeat.lease) : undefined;
    if (mayCloseSoon) return obstacle ?? "the heartbeat is overdue, so this replica is checking the bucket and its peers";
    return obstacle;
  }

  untilWritable(context: CallContext): Promise<boolean> | undefined {
    const { heartbeat } = this.#fence;
    return heartbeat?.failsOver === true ? heartbeat.permit.untilWritable(context) : undefined;
  }

  recoveryState(): RecoveryState | undefined {
    const { heartbeat } = this.#fence;
    const generation = this.#context.local.generation?.number ?? 1;
    return heartbeat && { generation, ...heartbeat.state, stall: stallOf(this.#member, heartbeat), pair: this.#takeover?.state };
  }

  keptWrites(): Promise<readonly KeptWrites[]> {
    return keptWritesOf(this.#context);
  }

  onProbe(from: MemberId, body: Uint8Array): LeaseReport | undefined {
    const { heartbeat } = this.#fence;
    this.#stoppedPeers.onProbe(from, body);
    return heartbeat && { ...heartbeat.report, promises: !this.isSuperseded && this.#context.local.observer.promise() };
  }

  onMemberStarted(id: MemberId): void {
    this.#stoppedPeers.onStarted(id);
    this.#fence.heartbeat?.onMemberStarted();
  }

  async onStopped(): Promise<void> {
    const { heartbeat } = this.#fence;
    if (heartbeat === undefined) return;
    const { state, consensus, backup } = this.#member;
    this.#lastBeat.abort();
    heartbeat.permit.wake();
    if (state.confState.voters.some((id) => id !== this.#member.memberId)) await this.#release();
    await this.#stoppedPeers.announce();
    const isSaved = state.appliedIndex >= consensus.driver.commit && backup?.isBehind === false;
    if (!heartbeat.failsOver || !this.#stoppedPeers.areAll || !isSaved || this.#ledTerm !== consensus.driver.term) return;
    // The context's signal is aborted by now.
    const abandon = new AbortController();
    await this.#awaitNote(heartbeat.release(abandon.signal));
    abandon.abort();
  }

  onRequest({ generation, successor }: ReplicaStatus): void {
    const own = this.#context.local.generation;
    if (own === undefined || this.isSuperseded || this.#context.signal.aborted) return;
    if ([generation, successor].some((one) => one !== undefined && replaces(one, own.cluster))) void this.#fence.onSuspicion();
  }

  async onConsent(isSaved: boolean | undefined): Promise<void> {
    const { file, policy } = this.#context;
    if (isSaved !== undefined) await this.#recordStop({ isSaved });
    else await this.#awaitNote(Promise.all([this.#release(), policy.failover && writeNotes(file, { closedEarly: true })]));
    if (isSaved === true && policy.failover) await this.#stoppedPeers.waitForConnected();
  }

  async onLeaderlessClose(isSaved: boolean): Promise<void> {
    const { term } = this.#member.consensus.driver;
    // The last leader has all acknowledged writes, unless the others have continued without it.
    const isKnown = isSaved ? this.#stoppedPeers.leftNoLaterWrites : this.#ledTerm === term;
    if (isKnown) await this.#recordStop({ isSaved, leaderlessTerm: term });
  }

  #recordStop(stop: Stop): Promise<void> {
    const { ephemeral, failover } = this.#context.policy;
    return this.#awaitNote(this.#writeStop(stop), stop.isSaved && (ephemeral || failover) ? RELEASING_STOP_MS : STOP_MS);
  }

  async #writeStop(stop: Stop): Promise<void> {
    // A later heartbeat would overwrite the stop.
    this.#lastBeat.abort();
    await this.#beating;
    if (stop.isSaved && !(await this.#release())) return;
    // Without the clean stop, the next replicas would wait for an operator.
    for (let attempt = 1; attempt < STOP_ATTEMPTS && stop.isSaved; attempt += 1) {
      const [result] = await Promise.allSettled([this.#fence.heartbeat?.writeStop(stop)]);
      if (result.status === "fulfilled" && result.value !== false) return;
    }
    await this.#fence.heartbeat?.writeStop(stop);
  }

  /** The clean stop of an ephemeral cluster lets others restore, so it must not resume unchecked. */
  async #release(): Promise<boolean> {
    return !this.#context.policy.ephemeral || (await this.#member.backup?.owner?.release()) !== false;
  }

  async #awaitNote(writing: Promise<unknown>, withinMs = STOP_MS): Promise<void> {
    const { clock, logger } = this.#context.deps;
    const noting = writing.catch((error: unknown) => logger.warn({ error: reasonOf(error) }, "failed to record the graceful shutdown"));
    await settlesWithin(clock, withinMs, noting);
  }

  #noteLeadership(): void {
    const { isLeader, term } = this.#member.consensus.driver;
    if (isLeader) this.#ledTerm = term;
    const { heartbeat } = this.#fence;
    if (heartbeat !== undefined) this.#context.local.observer.follow(this.#view.hasLeader, heartbeat.lease.isValid);
  }

  #tick(): void {
    const { timers, shutdown, requests } = this.#member;
    if (shutdown.stopped !== undefined) return;
    timers.after(TICK_MS, () => this.#tick());
    this.#fence.tick();
    this.#noteLeadership();
    // A watcher would otherwise take a replaced cluster's silence for current.
    if ((this.whyFenced() ?? CHECKING) !== CHECKING) requests.services.stop(rpcError("no-leader"));
    const { problem, failover, isUnsupported, stall, pair } = this.recoveryState() ?? {};
    if (stall !== undefined && !this.#isStalled) this.#warn("HOLDFAST_WRITES_STALLED", "writes have stopped", stall);
    this.#isStalled = stall !== undefined;
    this.#member.observer.onWritesStalled?.(this.#isStalled);
    this.#member.observer.onPairUnprotected?.(pair?.risk !== undefined);
    const isTroubled =
      problem !== undefined && this.#view.hasLeader && !(isUnsupported === true && failover === "off" && !this.#context.policy.ephemeral);
    this.#troubledTicks = isTroubled ? this.#troubledTicks + 1 : 0;
    if (this.#troubledTicks !== WARN_AFTER) return;
    const what = failover === "inactive" ? "failover is not active" : "the cluster has no heartbeat in its bucket";
    this.#warn("HOLDFAST_CLUSTER_RECORD", what, problem);
  }

  #warn(code: string, what: string, reason: string | undefined): void {
    this.#member.deps.logger.warn({ reason }, what);
    this.#member.observer.onWarning?.(code, `${what}: ${reason}`);
  }

  async #checkKeptData(): Promise<void> {
    const { generation, isServing } = this.#context.local;
    // It may have applied more of its log since it learned of the successor.
    if (this.isSuperseded && generation !== undefined) await noteKeptData(this.#context, this.#member, generation.cluster);
    for (const { summary, command } of isServing ? await judgeKeptData(this.#context, this.#member) : [])
      this.#warn("HOLDFAST_KEPT_WRITES", `${summary}; to read them, run`, command);
  }

  async #watch(): Promise<void> {
    const { deps, signal, local, policy } = this.#context;
    const { shutdown } = this.#member;
    for (;;) {
      await local.readRow();
      await pause(deps.clock, TICK_MS, signal);
      if (this.#view.isClosing || shutdown.stopped !== undefined) return;
      await this.#checkKeptData();
      const verdict = await this.#recoverer.step(!this.#view.hasLeader, []);
      if (verdict.outcome === "recover") return shutdown.fail(new SupersededError("this replica restarts to recover the cluster"));
      this.progress = verdict.outcome === "wait" ? verdict.reason : quorumLossAdvice(policy);
    }
  }
}

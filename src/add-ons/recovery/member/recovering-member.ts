/** Runs the fence and the recoverer beside a member. */

import type { RecoveryState } from "../../../api/diagnostics.contract.ts";
import { rpcError } from "../../../api/index.ts";
import { InvariantError } from "../../../base/assert.ts";
import { pause, settlesWithin } from "../../../base/async/waiting.ts";
import type { Term } from "../../../base/ids.ts";
import { SupersededError } from "../../../server/failures/server-failed.ts";
import type { ServingMember } from "../../../server/wiring/add-ons.ts";
import type { MemberRecovery, MemberView } from "../../joining/recovery.contract.ts";
import { replaces } from "../protocol/generation.ts";
import { quorumLossAdvice } from "../protocol/recovery-step.ts";
import type { ReplicaStatus } from "../protocol/status.ts";
import { type RecoveryContext, reasonOf } from "../replica/context.ts";
import { writeNotes } from "../replica/notes.ts";
import { CHECKING, Fence } from "./fence.ts";
import type { LeaseReport, Stop } from "./heartbeat.ts";
import type { Recoverer } from "./recoverer.ts";

const TICK_MS = 1000;
/** How long a closing replica tries to write its stop into the record. */
const STOP_MS = 1500;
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
  readonly #lastBeat = new AbortController();
  #beating: Promise<void> | undefined;
  #troubledTicks = 0;
  /** The last term in which this member was the leader. */
  #ledTerm: Term | undefined;

  constructor(context: RecoveryContext, member: ServingMember, view: MemberView, recoverer: Recoverer) {
    this.#context = context;
    this.#member = member;
    this.#view = view;
    this.#recoverer = recoverer;
    this.#fence = new Fence(context, member, view);
  }

  start(): void {
    const { signal } = this.#context;
    const untilAborted = (work: Promise<void>, by: AbortSignal): Promise<void> =>
      work.catch((error: unknown) => (by.aborted && !(error instanceof InvariantError) ? undefined : this.#member.shutdown.onError(error)));
    const beats = AbortSignal.any([signal, this.#lastBeat.signal]);
    this.#beating = untilAborted(this.#fence.run(beats), beats);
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
    const parts = this.#view.hasLeader ? [whyClosed, whyClosed && heartbeat?.problem] : [this.isSuperseded && whyClosed, this.progress];
    return parts.filter(Boolean).join("; ").replace("holdfast: ", "") || undefined;
  }

  get leads(): readonly string[] {
    return this.#context.record?.store.view?.record?.peerUrls ?? [];
  }

  whyFenced(): string | undefined {
    return this.#fence.whyClosed;
  }

  recoveryState(): RecoveryState | undefined {
    const { heartbeat } = this.#fence;
    return heartbeat && { generation: this.#context.local.generation?.number ?? 1, ...heartbeat.state };
  }

  leaseReport(): LeaseReport | undefined {
    const { heartbeat } = this.#fence;
    return heartbeat && { enforces: heartbeat.enforces, beat: heartbeat.lease.beat, recordId: heartbeat.recordId };
  }

  onRequest({ generation, successor }: ReplicaStatus): void {
    const own = this.#context.local.generation;
    if (own === undefined || this.isSuperseded || this.#context.signal.aborted) return;
    if ([generation, successor].some((one) => one !== undefined && replaces(one, own.cluster))) void this.#fence.onSuspicion();
  }

  async onConsent(isSaved: boolean | undefined): Promise<void> {
    const { file, policy } = this.#context;
    if (isSaved !== undefined) await this.#awaitNote(this.#writeStop({ isSaved }));
    else if (policy.failover) await this.#awaitNote(writeNotes(file, { closedEarly: true }));
  }

  async onUnsavedClose(): Promise<void> {
    const ledTerm = this.#ledTerm;
    // Only the last leader is sure to have all acknowledged writes.
    if (ledTerm === this.#member.consensus.driver.term) await this.#awaitNote(this.#writeStop({ isSaved: false, ledTerm }));
  }

  async #writeStop(stop: Stop): Promise<void> {
    // A later heartbeat would overwrite the stop.
    this.#lastBeat.abort();
    await this.#beating;
    await this.#fence.heartbeat?.writeStop(stop);
  }

  async #awaitNote(writing: Promise<void>): Promise<void> {
    const { clock, logger } = this.#context.deps;
    const noting = writing.catch((error: unknown) => logger.warn({ error: reasonOf(error) }, "failed to record the graceful shutdown"));
    await settlesWithin(clock, STOP_MS, noting);
  }

  #noteLeadership(): void {
    const { isLeader, term } = this.#member.consensus.driver;
    if (isLeader) this.#ledTerm = term;
  }

  #tick(): void {
    const { timers, shutdown, requests, observer, deps } = this.#member;
    if (shutdown.stopped !== undefined) return;
    timers.after(TICK_MS, () => this.#tick());
    this.#fence.tick();
    // A watcher would otherwise take a replaced cluster's silence for current.
    if ((this.whyFenced() ?? CHECKING) !== CHECKING) requests.services.stop(rpcError("no-leader"));
    const { problem, failover, isUnsupported } = this.#fence.heartbeat?.state ?? {};
    const isTroubled = problem !== undefined && this.#view.hasLeader && !(isUnsupported === true && failover === "off");
    this.#troubledTicks = isTroubled ? this.#troubledTicks + 1 : 0;
    if (this.#troubledTicks !== WARN_AFTER) return;
    const what = failover === "inactive" ? "failover is not active" : "the cluster has no heartbeat in its bucket";
    deps.logger.warn({ reason: problem }, what);
    observer.onWarning?.("HOLDFAST_CLUSTER_RECORD", `${what}: ${problem}`);
  }

  async #watch(): Promise<void> {
    const { deps, signal, local, policy } = this.#context;
    const { shutdown } = this.#member;
    for (;;) {
      await local.readRow();
      await pause(deps.clock, TICK_MS, signal);
      if (this.#view.isClosing || shutdown.stopped !== undefined) return;
      const verdict = await this.#recoverer.step(!this.#view.hasLeader, []);
      if (verdict.outcome === "recover") return shutdown.fail(new SupersededError("this replica restarts to recover the cluster"));
      this.progress = verdict.outcome === "wait" ? verdict.reason : quorumLossAdvice(policy);
    }
  }
}

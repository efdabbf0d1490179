/**
 * Decides whether a member may serve, and runs its heartbeat.
 *
 * Invariant: a superseded member never serves. With failover, any other one serves only within its
 * lease. Without failover, or on the promises of the in-sync replicas, it also serves after it has
 * tried the bucket and its peers in vain, since its start and since its last long pause. An attempt
 * that ends with an overdue heartbeat is in vain too: the bucket is too slow to keep the lease valid.
 *
 * A member compares its generation with the record and with its peers at a start, after a pause of
 * 7 s, and when a request names a successor. It serves nothing during that check. A superseded
 * member records its successor, ignores Raft messages, and applies to the new cluster. Until it is
 * admitted, it remains a survivor.
 */
import { pause, settlesWithin } from "../../../base/async/waiting.ts";
import { NEW_MEMBER } from "../../../server/directory/heal-marker.ts";
import type { ServingMember } from "../../../server/wiring/add-ons.ts";
import type { MemberView } from "../../joining/recovery.contract.ts";
import { type RecoveryContext, readRecord } from "../replica/context.ts";
import { RECORD_TIMEOUT_MS } from "../replica/record-store.ts";
import { takeSurvey } from "../replica/survey.ts";
import { CONFLICT, Heartbeat } from "./heartbeat.ts";
import { Stopwatch } from "./lease.ts";

// Clients and probes get these texts, and `doctor` recognizes them.
const SUPERSEDED = "holdfast: a recovery replaced this member's cluster; it joins the new one";
const NO_LEASE = "holdfast: the cluster is paused, because it has no lease on the cluster record";
export const CHECKING = "holdfast: this member is checking whether a recovery replaced its cluster";

/** No lease can end unnoticed in a shorter pause. */
const PAUSE_MS = 7000;
/** Without a record, a start waits only for the peers that respond immediately. */
const QUICK_SURVEY_MS = 250;
/** If the bucket was down before a pause, the check ends well within a client's default timeout. */
const RECHECK_MS = 1500;
/** In intervals: when a hanging renewal counts as failed, so that even a short lease outlasts it. */
const HUNG_AFTER = 3;
const TICKS_PER_INTERVAL = 10;
const TICK_MS_MAX = 500;
/** With failover, the leader may have a removal to record. */
const LEADER_TICK_MS = 50;
const STARTING_TICK_MS = 25;
/** After a failure, each member asks all others, so a larger cluster retries less often. */
const RETRY_MS_PER_MEMBER = 100;

interface Attempts {
  haveFailed: boolean;
  /** The last one has left the heartbeat overdue, even if it has succeeded. */
  areTooSlow: boolean;
}

const noAttempts = (): Attempts => ({ haveFailed: false, areTooSlow: false });

export class Fence {
  readonly heartbeat: Heartbeat | undefined;
  readonly #context: RecoveryContext;
  readonly #member: ServingMember;
  readonly #view: MemberView;
  #sinceTick: Stopwatch;
  #surveys = 0;
  #hasRenewed = false;
  /** A request has named a successor, which no response has confirmed yet. */
  #isSuspected = false;
  /** Replaced whenever earlier attempts stop counting. */
  #attempts = noAttempts();

  constructor(context: RecoveryContext, member: ServingMember, view: MemberView) {
    this.#context = context;
    this.#member = member;
    this.#view = view;
    this.#sinceTick = new Stopwatch(member);
    this.heartbeat = context.record && new Heartbeat(context, context.record, member);
  }

  get whyClosed(): string | undefined {
    const { heartbeat } = this;
    if (this.#context.local.successor !== undefined) return SUPERSEDED;
    if (this.#isSuspected) return CHECKING;
    if (heartbeat === undefined || heartbeat.isUnsupported) return this.#surveys > 0 ? CHECKING : undefined;
    if (heartbeat.lease.isValid) return undefined;
    if (heartbeat.enforces) return NO_LEASE;
    if (this.#sinceTick.elapsedMs > PAUSE_MS) this.tick();
    // As in etcd, a member without a leader serves serializable reads.
    return this.#surveys > 0 || (this.#view.hasLeader && !this.#hasTriedInVain) ? CHECKING : undefined;
  }

  /**
   * A starting member can get an almost expired lease from a peer while its own attempts still hang.
   * It must not become ready then, or a deploy could leave all members closed when the lease ends.
   */
  get mayCloseSoon(): boolean {
    const { heartbeat } = this;
    if (heartbeat === undefined || heartbeat.isUnsupported || heartbeat.enforces || !heartbeat.lease.isValid) return false;
    return heartbeat.isOverdue && !this.#hasRenewed && (this.#surveys > 0 || !this.#hasTriedInVain);
  }

  get #hasTriedInVain(): boolean {
    return this.#attempts.haveFailed || this.#attempts.areTooSlow;
  }

  /** To be called about once a second. */
  tick(): void {
    const wasPaused = this.#sinceTick.elapsedMs > PAUSE_MS;
    this.#sinceTick = new Stopwatch(this.#member);
    if (!wasPaused || this.heartbeat === undefined || this.heartbeat.lease.isValid) return;
    const { record } = this.#context;
    // A bucket that is only slow can still show a successor, so it gets the full time.
    if (this.#attempts.haveFailed && record !== undefined) void this.#survey(RECHECK_MS, readRecord(this.#context, record));
    else {
      this.#attempts = noAttempts();
      void this.#survey(RECORD_TIMEOUT_MS);
    }
  }

  /** Any process can send a request, so the member confirms it at the addresses that it knows. */
  async onSuspicion(): Promise<void> {
    if (this.#isSuspected) return;
    this.#isSuspected = true;
    await this.#survey(RECORD_TIMEOUT_MS);
    this.#isSuspected = false;
  }

  /** Runs until `signal` is aborted. */
  async run(signal: AbortSignal): Promise<void> {
    const { heartbeat } = this;
    const { booted, deps, publisher, quarantine } = this.#member;
    if (booted.healing !== NEW_MEMBER && !booted.fresh) void this.#survey(heartbeat === undefined ? QUICK_SURVEY_MS : RECORD_TIMEOUT_MS);
    while (heartbeat !== undefined && !heartbeat.isUnsupported) {
      let pauseMs = Math.min(TICK_MS_MAX, heartbeat.intervalMs / TICKS_PER_INTERVAL);
      if (heartbeat.failsOver && heartbeat.problem === undefined && this.#member.consensus.driver.isLeader) pauseMs = LEADER_TICK_MS;
      if (!this.#view.hasLeader) {
        // Another replica may claim the record just as the quorum returns.
        if (this.#context.record?.store.problem === undefined) this.#attempts = noAttempts();
      } else if (publisher.published && quarantine.healer === undefined && heartbeat.isDue) {
        await this.#renew(heartbeat, signal);
        if (heartbeat.problem !== undefined) pauseMs += RETRY_MS_PER_MEMBER * this.#member.state.membership.size;
      }
      await pause(deps.clock, publisher.published ? pauseMs : STARTING_TICK_MS, signal);
    }
  }

  async #renew(heartbeat: Heartbeat, signal: AbortSignal): Promise<void> {
    const attempts = this.#attempts;
    await this.#context.local.readRow();
    // An attempt that begins within the lease may give up early, because no successor exists yet.
    const withinMs = heartbeat.lease.isValid ? Math.min(RECORD_TIMEOUT_MS, HUNG_AFTER * heartbeat.intervalMs) : RECORD_TIMEOUT_MS;
    const renewing = heartbeat.renew(signal);
    if (!(await settlesWithin(this.#member.deps.clock, withinMs, renewing))) attempts.haveFailed = true;
    await renewing;
    this.#hasRenewed ||= heartbeat.problem === undefined;
    // After a conflict, the next read may show a successor.
    if (heartbeat.problem !== CONFLICT) attempts.haveFailed = heartbeat.problem !== undefined;
    // Within the lease, a conflict is with a peer's heartbeat.
    if (heartbeat.problem !== CONFLICT || heartbeat.lease.isValid) attempts.areTooSlow = heartbeat.isOverdue;
  }

  async #survey(withinMs: number, reading?: Promise<unknown>): Promise<void> {
    this.#surveys += 1;
    await settlesWithin(this.#member.deps.clock, withinMs, Promise.allSettled([takeSurvey(this.#context), reading]));
    this.#surveys -= 1;
  }
}

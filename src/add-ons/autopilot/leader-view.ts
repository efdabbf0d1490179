/**
 * Collects the leader's observations of the other members during one term, for autopilot's
 * decisions.
 */

import type { MemberRecord } from "../../api/member-change.ts";
import type { LogIndex, MemberId, Term } from "../../base/ids.ts";
import type { Peers } from "../../server/member/peers.ts";
import type { Health, ObservedMember, Presence } from "../joining/leader/observation.ts";
import type { JoinLoop } from "../joining/member/join-loop.ts";
import type { Cooldowns } from "./cooldowns.ts";
import { HealthTracker } from "./health.ts";
import type { ProbeParts } from "./probe.ts";
import { type ProbeResult, probe, reportOf } from "./probe.ts";

interface ViewParts extends ProbeParts {
  readonly peers: Peers;
}

// In rounds.
const PROBE_TIMEOUT = 2;
const ABSENT_AFTER = 2;
/** Replicas that are stopped together close within about this time. */
const TOGETHER_MS = 400;

export class LeaderView {
  readonly term: Term;
  readonly #member: ViewParts;
  readonly #joinLoop: JoinLoop;
  readonly #cooldowns: Cooldowns;
  readonly #health: HealthTracker;
  readonly #results = new Map<MemberId, { readonly result: ProbeResult; readonly connection: number | undefined }>();
  readonly #probing = new Set<MemberId>();
  /** The process of each member that has requested to stop. */
  readonly #closing = new Map<MemberId, { readonly instance: string; readonly sinceMs: number; mayStop: boolean }>();

  constructor(member: ViewParts, joinLoop: JoinLoop, cooldowns: Cooldowns) {
    this.#joinLoop = joinLoop;
    const { driver } = member.consensus;
    this.#member = member;
    this.#cooldowns = cooldowns;
    this.term = driver.term;
    this.#health = new HealthTracker(member.config.electionMs, driver.appendedIndex);
  }

  endRound(): void {
    const { consensus, memberId, state } = this.#member;
    const { driver } = consensus;
    const peers = driver.status().progress.filter(({ id }) => id !== memberId);
    this.#health.endRound(peers, driver.appendedIndex);
    this.#probing.clear();
    for (const map of [this.#results, this.#closing]) for (const id of map.keys()) if (state.membership.isRemoved(id)) map.delete(id);
  }

  /** Skips the members that have not responded to a probe of this round. */
  probeAll(onResult?: () => void): void {
    for (const id of this.#member.peers.ids().filter((one) => !this.#probing.has(one))) {
      this.#probing.add(id);
      void probe(this.#member, id, PROBE_TIMEOUT * this.#member.config.electionMs).then((result) => {
        this.#probing.delete(id);
        if (result === undefined) return;
        this.#results.set(id, { result, connection: this.#member.transport.activeSince(id) });
        this.#health.onProbed(id, result);
        onResult?.();
      });
    }
  }

  /**
   * Notes a request to stop. Setting `mayStop` in the result is the leader's consent. Undefined until
   * the member's own report confirms the request, which a copy of the member could have sent.
   */
  closing(id: MemberId, instance: string): { readonly sinceMs: number; mayStop: boolean } | undefined {
    const result = this.#resultOf(id);
    if (typeof result !== "object" || result.replica?.instance !== instance || result.replica.intent === undefined) return undefined;
    const sinceMs = this.#member.deps.clock.monotonicMs();
    if (this.#closing.get(id)?.instance !== instance) this.#closing.set(id, { instance, sinceMs, mayStop: false });
    return this.#closing.get(id);
  }

  members(): ObservedMember[] {
    const { state, consensus } = this.#member;
    const matches = new Map(consensus.driver.status().progress.map(({ id, match }) => [id, match]));
    return state.membership.list().map((record) => this.#observe(record, matches.get(record.id) ?? 0));
  }

  #resultOf(id: MemberId): ProbeResult | undefined {
    if (id === this.#member.memberId) return reportOf(this.#member, this.#joinLoop);
    const last = this.#results.get(id);
    const connection = this.#member.transport.activeSince(id);
    // After a reconnection, the report may be that of an earlier process.
    return connection === undefined || connection === last?.connection ? last?.result : undefined;
  }

  #observe(record: MemberRecord, match: LogIndex): ObservedMember {
    const { memberId, config, peers, state, deps } = this.#member;
    const { id } = record;
    const own: Health = { deadMs: 0, workingMs: Infinity, readyMs: Infinity, runsAutopilot: true, priority: config.leaderPriority ?? 0 };
    const health = id === memberId ? own : this.#health.of(id);
    const result = this.#resultOf(id);
    const report = typeof result === "object" ? result : undefined;
    const replica = report?.replica;
    const closing = this.#closing.get(id)?.instance === replica?.instance ? this.#closing.get(id) : undefined;
    const isConnected = peers.isConnected(id);
    const isHealing = result === "healing" && isConnected;
    const hasLog = match >= this.#health.recentIndex;
    const isDown = health.deadMs >= ABSENT_AFTER * config.electionMs && !this.#health.isBack(id, match);

    let presence: Presence = "up";
    if (isDown || replica?.isStopping === true || closing?.mayStop === true) presence = "absent";
    else if (!isConnected) presence = record.name === "" ? "pending" : "lost";
    // After a report of an earlier term, the consent of that term's leader may still arrive.
    else if (result === undefined || isHealing || !hasLog || (replica !== undefined && replica.term !== this.term)) presence = "pending";

    const hasMoved = presence === "up" && replica?.peerUrls?.join() !== record.peerUrls.join();
    return {
      id,
      name: record.name,
      peerUrls: record.peerUrls,
      isLearner: record.isLearner,
      deadMs: health.deadMs,
      workingMs: health.workingMs,
      readyMs: health.readyMs,
      runsAutopilot: health.runsAutopilot,
      priority: health.priority,
      presence,
      isHealing,
      isCoolingDown: this.#cooldowns.has(id, deps.clock.monotonicMs()),
      isReady: presence === "up" && (report === undefined || (report.canServe && report.appliedIndex >= this.#health.recentIndex)),
      isReplica: replica !== undefined && !(replica.isStandby && record.isLearner),
      isDemoted: state.membership.isDemoted(id),
      keepsVoters: replica?.keepsVoters,
      intent: replica?.intent,
      isOverdue: closing !== undefined && deps.clock.monotonicMs() - closing.sinceMs >= TOGETHER_MS,
      movedTo: hasMoved ? replica?.peerUrls : undefined,
    };
  }
}

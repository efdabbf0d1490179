/**
 * Watches the other replica of a pair, and takes over when it is lost. protocol/pair-step.ts has
 * the rules. The times here only decide when a replica tries: a takeover is safe at any moment.
 */
import type { PairState } from "../../../api/diagnostics.contract.ts";
import * as api from "../../../api/index.ts";
import { pause } from "../../../base/async/waiting.ts";
import { hexId, type LogIndex, type MemberId, NO_MEMBER, type Term } from "../../../base/ids.ts";
import { forceDemotion, isInEveryQuorum } from "../../../server/consensus/forced-demotion.ts";
import type { ServingMember } from "../../../server/wiring/add-ons.ts";
import type { MemberView } from "../../joining/recovery.contract.ts";
import { whyNoTakeover, withClaim } from "../protocol/pair-step.ts";
import type { ClusterRecord } from "../protocol/record.ts";
import { type RecordAccess, type RecoveryContext, readRecord, reasonOf } from "../replica/context.ts";
import type { Heartbeat } from "./heartbeat.ts";

// The waits count ticks, so that this member's own pause does not look like the other's silence.
const TICKS_PER_ELECTION = 10;
const PROBE_AFTER_TICKS = 3;
/** Raft has noticed the loss by then. A shorter stall costs only an election. */
const SILENT_TICKS = 20;
/** For a peer that may be starting too, or that responds but elects no leader. */
const LEADERLESS_TICKS = 60;
const RETRY_MS = 500;
const APPLY_POLL_MS = 10;

export class Takeover {
  readonly #context: RecoveryContext;
  readonly #member: ServingMember;
  readonly #view: MemberView;
  readonly #heartbeat: Heartbeat;
  #silentTicks = 0;
  #leaderlessTicks = 0;
  #hasHadLeader = false;

  constructor(context: RecoveryContext, member: ServingMember, view: MemberView, heartbeat: Heartbeat) {
    this.#context = context;
    this.#member = member;
    this.#view = view;
    this.#heartbeat = heartbeat;
    heartbeat.reports.listen(() => {
      this.#silentTicks = 0;
    });
  }

  /** Undefined unless this replica is one of a pair. */
  get state(): PairState | undefined {
    const peer = this.#peer;
    if (peer !== undefined) return { risk: this.#riskWith(peer) };
    const { state, peers, memberId } = this.#member;
    const absent = state.membership.list().filter(({ id, isLearner }) => isLearner && id !== memberId && !peers.isConnected(id));
    const [replaced] = absent;
    if (!this.#heartbeat.takesOver || replaced === undefined || state.membership.size - absent.length !== 2) return undefined;
    const id = hexId(replaced.id);
    return { risk: `the absent ${replaced.name || id} is still a member; if it was replaced, run holdfastctl member remove ${id}` };
  }

  /** Runs until the context's signal is aborted. */
  async run(): Promise<void> {
    const { deps, config } = this.#member;
    const { signal, local } = this.#context;
    while (this.#heartbeat.takesOver && local.successor === undefined) {
      await pause(deps.clock, config.electionMs / (this.#peer === undefined ? 1 : TICKS_PER_ELECTION), signal);
      const peer = this.#peer;
      this.#count(peer);
      if (peer === undefined) continue;
      this.#voidUnusedClaim(peer);
      if (this.#isPeerLost && this.#isFit && !(await this.#attempt(peer))) await pause(deps.clock, RETRY_MS, signal);
    }
  }

  get #peer(): MemberId | undefined {
    const { state, memberId } = this.#member;
    if (!this.#heartbeat.takesOver || state.membership.size !== 2 || state.membership.get(memberId) === undefined) return undefined;
    return state.membership.list().find(({ id }) => id !== memberId)?.id;
  }

  get #isPeerLost(): boolean {
    const isSilent = this.#hasHadLeader && this.#leaderlessTicks > 0 && this.#silentTicks >= SILENT_TICKS;
    return isSilent || this.#leaderlessTicks >= LEADERLESS_TICKS;
  }

  /** A claim blocks the other replica, so only a member that can serve makes one. */
  get #isFit(): boolean {
    const { consensus, state, quarantine, shutdown, memberId } = this.#member;
    const isCorrupt = state.alarms.list(api.AlarmType.CORRUPT).some((alarm) => alarm.memberId === memberId);
    const trouble = shutdown.stopped ?? quarantine.healer ?? consensus.watchdog.problem ?? consensus.driver.missingCommit;
    if (isCorrupt || trouble !== undefined || this.#view.isClosing || this.#context.local.successor !== undefined) return false;
    return consensus.driver.leader === NO_MEMBER && isInEveryQuorum(this.#member);
  }

  #count(peer: MemberId | undefined): void {
    const hasLeader = this.#member.consensus.driver.leader !== NO_MEMBER;
    this.#hasHadLeader ||= hasLeader;
    this.#leaderlessTicks = hasLeader || peer === undefined ? 0 : this.#leaderlessTicks + 1;
    this.#silentTicks = peer === undefined ? 0 : this.#silentTicks + 1;
    if (peer !== undefined && this.#silentTicks >= PROBE_AFTER_TICKS) void this.#heartbeat.reports.request([peer]);
  }

  /** Returns true if it has demoted the peer. */
  async #attempt(peer: MemberId): Promise<boolean> {
    const member = this.#member;
    const { driver, log } = member.consensus;
    // If a failed write has taken effect, the next attempt finds its own claim.
    const claimed = await this.#claim(peer).catch((error: unknown) => {
      member.deps.logger.debug({ error: reasonOf(error) }, "failed to claim the takeover");
      return undefined;
    });
    if (claimed?.term !== driver.proposalTerm || claimed.index !== log.last || !this.#isFit) return false;
    const index = forceDemotion(member, peer);
    // A follower with a backlog drops appends.
    if (log.last < index) return false;
    member.deps.logger.warn({ "remote-peer-id": hexId(peer), term: driver.proposalTerm }, "the other replica is lost; continuing alone");
    while (member.state.appliedIndex < index) await pause(member.deps.clock, APPLY_POLL_MS, this.#context.signal);
    driver.campaign();
    return true;
  }

  /** Returns the term and the last index for which it has won. @throws if the bucket fails */
  async #claim(peer: MemberId): Promise<{ readonly term: Term; readonly index: LogIndex } | undefined> {
    const { consensus, memberId, deps } = this.#member;
    const access = this.#context.record as RecordAccess;
    const view = await readRecord(this.#context, access);
    const [self, cluster] = [hexId(memberId), this.#context.local.generation?.cluster as string];
    const [term, last] = [consensus.driver.proposalTerm, { term: consensus.log.lastTerm, index: consensus.log.last }];
    if (!this.#isFit || whyNoTakeover({ record: view.record, cluster, self, peer: hexId(peer), last }) !== undefined) return undefined;
    // Without swaps, both replicas could win.
    if (!(await access.store.isSupported())) return undefined;
    const written = await access.store.swap(view, { ...withClaim(view.record as ClusterRecord, self, term), timeMs: deps.clock.wallMs() });
    if (written === undefined) return undefined;
    this.#heartbeat.onClaimed(written);
    return { term, index: last.index };
  }

  /** A claim that its replica has not used blocks the other one until the term changes. */
  #voidUnusedClaim(peer: MemberId): void {
    const { driver } = this.#member.consensus;
    const pair = this.#heartbeat.lease.beat?.pair;
    if (driver.isLeader && pair?.claimant !== undefined && pair.term > driver.term) driver.transferLeader(peer);
  }

  #riskWith(peer: MemberId): string | undefined {
    const { state, peers } = this.#member;
    const { lease, problem, isOverdue } = this.#heartbeat;
    const name = state.membership.get(peer)?.name || hexId(peer);
    if (!peers.isConnected(peer)) return `${name} is unreachable`;
    if (!this.#view.hasLeader) return "it has no leader";
    if (state.confState.voters.length < 2) return "only one replica votes";
    if (isOverdue) return problem ?? "the heartbeat is overdue";
    const pair = lease.beat?.pair;
    if (pair?.members.includes(hexId(peer)) !== true)
      return `${name} has not confirmed that it runs this release with failover, a lasting disk and the same cluster record`;
    if (state.inSync?.complete?.length !== 2) return "a replica has only just got its vote";
    return pair.claimant === undefined ? undefined : "a takeover is in progress";
  }
}

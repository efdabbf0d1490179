/**
 * Runs autopilot on the leader, in one round per election timeout. In each round the leader
 * assesses the members' health, takes at most one step (decide.ts) and probes them again. A deploy
 * waits for the steps for replicas, so those follow each other without a pause. See
 * docs/operations/autopilot.md.
 */

import type { MemberChange } from "../../api/member-change.ts";
import { hexId, type LogIndex, type MemberId, NO_MEMBER } from "../../base/ids.ts";
import type { Parts } from "../../server/member/parts.ts";
import type { Peers } from "../../server/member/peers.ts";
import type { Writes } from "../../server/services/writes.ts";
import { Admissions, REMOVED_BY_AUTOPILOT, type Steering } from "../joining/leader/admissions.ts";
import { describe, type Observation, type Policy, type Step } from "../joining/leader/observation.ts";
import { endsQuorumAfterAnother, whyNeeded, whyUnsettled } from "../joining/leader/votes.ts";
import type { JoinLoop } from "../joining/member/join-loop.ts";
import { type Decision, type JoinRequest, MAX_VOTERS_DEFAULT, MEMBERS_MAX, MOVE_TO_TLS } from "../joining/protocol.ts";
import { Cooldowns } from "./cooldowns.ts";
import { decide, hasReplicas } from "./decide.ts";
import type { FinishingJobs } from "./finishing-jobs.ts";
import { assertSafeConsent, assertSafeStep } from "./invariants.ts";
import { LeaderView } from "./leader-view.ts";
import type { ProbeParts } from "./probe.ts";

interface AutopilotParts extends ProbeParts, Parts<"startup" | "shutdown"> {
  readonly peers: Peers;
  readonly requests: { readonly writes: Writes };
}

const DEAD_AFTER_MS_DEFAULT = 300_000;
// In rounds.
const STABLE_AFTER = 10;
const FIRST_COOLDOWN = 60;
/** The shortest time between the probes that requests cause. */
const HURRY_MS = 40;
/**
 * Each probe of each member leads to a decision on all of them, so a large cluster hurries less.
 */
const HURRY_MS_PER_PAIR = 1;

export class Autopilot implements Steering {
  readonly admissions: Admissions;
  readonly #member: AutopilotParts;
  readonly #joinLoop: JoinLoop;
  readonly #policy: Policy;
  readonly #cooldowns: Cooldowns;
  readonly #jobs: FinishingJobs | undefined;
  #view: LeaderView | undefined;
  #lastLeader: MemberId = NO_MEMBER;
  #acting = false;
  /** After a failed step, the next one waits for the round. */
  #hasFailed = false;
  /** A change that has timed out may still be in the log up to this index. */
  #unconfirmedIndex: LogIndex = 0;
  #hurriedMs = Number.NEGATIVE_INFINITY;

  constructor(member: AutopilotParts, joinLoop: JoinLoop, jobs: FinishingJobs | undefined) {
    const { config } = member;
    const { replica } = joinLoop.client;
    this.#joinLoop = joinLoop;
    this.#member = member;
    this.#jobs = jobs;
    this.#policy = {
      autopilot: config.autopilot === true,
      deadAfterMs: config.autopilotDeadAfterMs ?? DEAD_AFTER_MS_DEFAULT,
      stableAfterMs: STABLE_AFTER * config.electionMs,
      minVoters: config.autopilotMinVoters ?? 0,
      impliesMinVoters: replica?.impliesMinVoters,
      keepsPair: replica?.failover === true && !replica.ephemeral,
      maxVoters: replica?.maxVoters ?? MAX_VOTERS_DEFAULT,
      maxLearners: config.maxLearners,
    };
    this.#cooldowns = new Cooldowns(FIRST_COOLDOWN * config.electionMs);
    this.admissions = new Admissions(member, replica, this);
    member.consensus.leadership.onChanged((leader) => this.#onLeader(leader));
  }

  start(): void {
    const { timers, config, shutdown } = this.#member;
    if (shutdown.stopped !== undefined) return;
    timers.after(config.electionMs, () => {
      this.start();
      this.#hasFailed = false;
      const view = this.#leading();
      view?.endRound();
      this.#act("round");
      view?.probeAll();
    });
  }

  hurry(): void {
    const nowMs = this.#member.deps.clock.monotonicMs();
    this.#act("news");
    if (nowMs - this.#hurriedMs < Math.max(HURRY_MS, HURRY_MS_PER_PAIR * this.#member.state.membership.size ** 2)) return;
    this.#hurriedMs = nowMs;
    this.#leading()?.probeAll(() => this.#act("news"));
  }

  decideOnMember(id: MemberId, { instance, peerUrls, member: request }: JoinRequest): Decision {
    const { peers, state, config } = this.#member;
    if (!peers.isConnected(id)) {
      const usesTls = (urls: readonly string[]): boolean => urls.some((url) => url.startsWith("https:"));
      const advice = usesTls(peerUrls) && !usesTls(config.initialAdvertisePeerUrls) ? `; ${MOVE_TO_TLS}` : "";
      return { outcome: "wait", reason: `the leader has no connection to this member at ${peerUrls}${advice}` };
    }
    const view = this.#leading();
    if (view === undefined || (request?.intent === undefined && request?.awaitsVote !== true)) return { outcome: "resume" };
    const closing = view.closing(id, instance);
    this.hurry();
    const observation = this.#observe(view);
    const member = observation.members.find((one) => one.id === id);
    if (member === undefined || this.#acting || state.appliedIndex < this.#unconfirmedIndex) {
      return { outcome: "wait", reason: "the leader is changing the members" };
    }
    if (request.intent === undefined) {
      const reason = whyUnsettled(member, observation, this.#policy);
      return reason === undefined ? { outcome: "resume" } : { outcome: "wait", reason };
    }
    if (closing === undefined) return { outcome: "wait", reason: "this member has not responded to the leader" };
    const reason = closing.mayStop ? undefined : whyNeeded(member, observation, this.#policy);
    if (reason !== undefined) return { outcome: "wait", reason };
    if (!closing.mayStop && endsQuorumAfterAnother(member, observation) && this.#jobs?.holdsBack(closing.sinceMs) === true)
      return { outcome: "wait", reason: "the jobs of another replica may need this member's vote" };
    if (!closing.mayStop && !this.#holds(() => assertSafeConsent(member, observation)))
      return { outcome: "wait", reason: "the leader has failed" };
    closing.mayStop = true;
    const isLast = observation.members.every((one) => one === member || one.intent !== undefined || !peers.isConnected(one.id));
    return { outcome: "stop", term: view.term, hasLeft: false, isLast: isLast && id === observation.leader };
  }

  #onLeader(leader: MemberId): void {
    const last = this.#lastLeader;
    this.#lastLeader = leader;
    this.#hasFailed = false;
    if (last !== NO_MEMBER && last !== leader) this.#cooldowns.start(last, this.#member.deps.clock.monotonicMs());
  }

  #leading(): LeaderView | undefined {
    const { consensus, shutdown } = this.#member;
    if (!consensus.driver.isLeader || shutdown.stopped !== undefined) return undefined;
    if (this.#view?.term !== consensus.driver.term) {
      this.#view = new LeaderView(this.#member, this.#joinLoop, this.#cooldowns);
      this.#unconfirmedIndex = 0;
    }
    return this.#view;
  }

  #act(cause: "round" | "news"): void {
    const view = this.#acting || this.#hasFailed ? undefined : this.#leading();
    if (view === undefined) return;
    const observation = this.#observe(view);
    const step = cause === "round" || hasReplicas(observation) ? this.#decide(observation) : undefined;
    if (step !== undefined) void this.#take(step);
  }

  #decide(observation: Observation): Step | undefined {
    const step = decide(observation, this.#policy);
    return step !== undefined && this.#holds(() => assertSafeStep(step, observation, this.#policy)) ? step : undefined;
  }

  /** Stops the member at a breach, which a request handler or a probe would otherwise swallow. */
  #holds(assertion: () => void): boolean {
    try {
      assertion();
      return true;
    } catch (error) {
      this.#member.shutdown.onError(error);
      return false;
    }
  }

  #observe(view: LeaderView): Observation {
    const { memberId, peers, transport } = this.#member;
    return {
      leader: memberId,
      members: view.members(),
      applicants: this.admissions.applicants(),
      canDemote: !peers.amongEtcd || peers.ids().every((id) => transport.kindOf?.(id) === "holdfast"),
    };
  }

  async #take(step: Step): Promise<void> {
    const { autopilotActions, deps, shutdown, consensus } = this.#member;
    const outdated = new AbortController();
    this.#acting = true;
    try {
      autopilotActions.record(step.kind, await this.#execute(step, outdated), step.reason, { "member-id": hexId(step.member.id) });
    } catch (error) {
      if (outdated.signal.aborted || shutdown.stopped !== undefined) return;
      this.#hasFailed = true;
      this.#unconfirmedIndex = consensus.log.last;
      const fields = { action: step.kind, member: step.member.name, reason: step.reason, error: String(error) };
      deps.logger.warn(fields, "autopilot action was not confirmed; it is retried if still needed");
    } finally {
      this.#acting = false;
    }
    this.#act("news");
  }

  /** Returns a summary. */
  async #execute(step: Step, outdated: AbortController): Promise<string> {
    const { id, peerUrls } = step.member;
    const who = describe(step.member);
    const role = step.member.isReplica ? "replica" : "standby";
    const bare = { id, name: "", peerUrls: [], clientUrls: [], isLearner: false };
    const propose = (change: Omit<MemberChange, "requestId">): Promise<unknown> => this.#propose(step, change, outdated);
    switch (step.kind) {
      case "add-standby":
        await propose({
          action: "add",
          member: { ...bare, peerUrls, isLearner: true },
          learnersMax: MEMBERS_MAX + this.#policy.maxLearners,
        });
        return `added ${who} as a ${role}`;
      case "promote":
        await propose({ action: "promote", member: bare });
        return `promoted the ${role} ${who}`;
      case "demote":
        await propose({ action: "update", member: { ...bare, peerUrls }, vote: false });
        return `took the vote of ${who}`;
      case "update":
        await propose({ action: "update", member: { ...bare, peerUrls: step.peerUrls } });
        return `changed the peer URLs of ${who} to ${step.peerUrls}`;
      case "remove":
        await propose({ action: "remove", member: { ...bare, name: REMOVED_BY_AUTOPILOT } });
        return `removed member ${who}`;
      case "transfer-leadership":
        await this.#transfer(id);
        return `transferred leadership to ${who}`;
      default:
        return step satisfies never;
    }
  }

  /**
   * Invariant: a change enters the log only if it is the decision for the configuration that it
   * will be applied to. Raft holds a change back while another one is pending, so the decision is
   * made again at every attempt. A former leader never forwards it.
   */
  #propose(step: Step, change: Omit<MemberChange, "requestId">, outdated: AbortController): Promise<unknown> {
    return this.#member.requests.writes.proposeMemberChange(change, { signal: outdated.signal }, () => {
      const view = this.#leading();
      const now = view && this.#decide(this.#observe(view));
      if (now?.kind !== step.kind || now.member.id !== step.member.id) outdated.abort();
      return !outdated.signal.aborted;
    });
  }

  async #transfer(to: MemberId): Promise<void> {
    try {
      await this.#member.consensus.leadership.transfer(to, { untilAborted: true });
    } catch (error) {
      // A transfer that fails blocks writes for an election timeout.
      this.#cooldowns.start(to, this.#member.deps.clock.monotonicMs());
      throw error;
    }
  }
}

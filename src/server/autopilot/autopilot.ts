/**
 * Runs autopilot's rounds, one per election timeout. In each round the leader judges the members,
 * takes at most one step (decide.ts) and probes them again. See docs/operations/autopilot.md.
 */
import type { MemberChange } from "../../api/member-change.ts";
import { hexId, type MemberId, NO_MEMBER, type Term } from "../../base/ids.ts";
import type { Member } from "../member.ts";
import { memberIdOf } from "../start/identity.ts";
import { Admissions, REMOVED_BY_AUTOPILOT } from "./admissions.ts";
import { Cooldowns } from "./cooldowns.ts";
import { decide, describe, type Observation, type Policy, type Step } from "./decide.ts";
import { type Health, HealthTracker } from "./health.ts";
import { probe } from "./probe.ts";
import { Rejoin } from "./rejoin.ts";
import type { PostStandby } from "./standby-request.ts";

const DEAD_AFTER_MS_DEFAULT = 300_000;
// In rounds.
const STABLE_AFTER = 10;
const FIRST_COOLDOWN = 60;
const PROBE_TIMEOUT = 2;

export class Autopilot {
  readonly admissions: Admissions;
  readonly #member: Member;
  readonly #policy: Policy;
  readonly #cooldowns: Cooldowns;
  readonly #rejoin: Rejoin | undefined;
  /** What this member has observed in the term that it leads. */
  #leading: { readonly term: Term; readonly health: HealthTracker } | undefined;
  #lastLeader: MemberId = NO_MEMBER;
  #acting = false;

  constructor(member: Member, post: PostStandby | undefined) {
    const { config } = member;
    this.#member = member;
    this.#policy = {
      deadAfterMs: config.autopilotDeadAfterMs ?? DEAD_AFTER_MS_DEFAULT,
      stableAfterMs: STABLE_AFTER * config.electionMs,
      minVoters: config.autopilotMinVoters ?? 0,
      maxLearners: config.maxLearners,
    };
    this.#cooldowns = new Cooldowns(FIRST_COOLDOWN * config.electionMs);
    this.admissions = new Admissions(member);
    // A member in memory has no place to keep its new id across the restart.
    this.#rejoin = post === undefined || config.inMemory ? undefined : new Rejoin(member, post);
    member.consensus.leadership.onChanged((leader) => this.#onLeader(leader));
  }

  start(): void {
    const { timers, config, shutdown } = this.#member;
    if (shutdown.stopped !== undefined) return;
    timers.after(config.electionMs, () => {
      this.start();
      this.#rejoin?.round();
      this.#round();
    });
  }

  /** This member was removed. It rejoins as a standby, or `stop` is called. */
  onRemoved(stop: () => void): void {
    if (this.#rejoin === undefined || this.admissions.isDismissed(this.#member.memberId)) stop();
    else this.#rejoin.onRemoved(stop);
  }

  #onLeader(leader: MemberId): void {
    const last = this.#lastLeader;
    this.#lastLeader = leader;
    if (last !== NO_MEMBER && last !== leader) this.#cooldowns.start(last, this.#member.deps.clock.monotonicMs());
  }

  #round(): void {
    const member = this.#member;
    const { driver } = member.consensus;
    const { electionMs } = member.config;
    if (!driver.isLeader) return;
    if (this.#leading?.term !== driver.term)
      this.#leading = { term: driver.term, health: new HealthTracker(electionMs, driver.appendedIndex) };
    const { health } = this.#leading;
    const peers = driver.status().progress.filter(({ id }) => id !== member.memberId);
    health.endRound(peers, driver.appendedIndex);
    const step = this.#acting ? undefined : this.#nextStep();
    if (step !== undefined) void this.#take(step);
    for (const { id } of peers) {
      void probe(member, id, PROBE_TIMEOUT * electionMs).then((result) => {
        if (result !== undefined) health.onProbed(id, result);
      });
    }
  }

  #nextStep(): Step | undefined {
    const { driver } = this.#member.consensus;
    if (!driver.isLeader || this.#leading?.term !== driver.term) return undefined;
    return decide(this.#observe(this.#leading.health), this.#policy);
  }

  #observe(health: HealthTracker): Observation {
    const { state, memberId, config, deps } = this.#member;
    const nowMs = deps.clock.monotonicMs();
    const own: Health = { deadMs: 0, workingMs: Infinity, readyMs: Infinity, runsAutopilot: true, priority: config.leaderPriority ?? 0 };
    const members = state.membership.list().map((member) => ({
      ...member,
      ...(member.id === memberId ? own : health.of(member.id)),
      isCoolingDown: this.#cooldowns.has(member.id, nowMs),
    }));
    return { leader: memberId, members, applicants: this.admissions.applicants() };
  }

  async #take(step: Step): Promise<void> {
    const { autopilotActions, deps, shutdown } = this.#member;
    this.#acting = true;
    try {
      const { id, summary } = await this.#execute(step);
      autopilotActions.record(step.kind, summary, step.reason, { "member-id": hexId(id) });
    } catch (error) {
      const fields = { action: step.kind, member: step.member.name, reason: step.reason, error: String(error) };
      if (shutdown.stopped === undefined) deps.logger.warn(fields, "autopilot action was not confirmed; it is retried if still needed");
    } finally {
      this.#acting = false;
    }
  }

  async #execute(step: Step): Promise<{ id: MemberId; summary: string }> {
    const { config, deps } = this.#member;
    const bare = { name: "", peerUrls: [], clientUrls: [], isLearner: false };
    if (step.kind === "add-standby") {
      const { name, peerUrls } = step.member;
      const id = memberIdOf(peerUrls, deps.random.bits64().toString(16));
      await this.#propose(step, { action: "add", member: { ...bare, id, peerUrls, isLearner: true }, learnersMax: config.maxLearners });
      return { id, summary: `added ${describe({ id, name })} as a standby` };
    }
    const { id } = step.member;
    const who = describe(step.member);
    switch (step.kind) {
      case "promote":
        await this.#propose(step, { action: "promote", member: { ...bare, id } });
        return { id, summary: `promoted the standby ${who}` };
      case "remove":
        await this.#propose(step, { action: "remove", member: { ...bare, id, name: REMOVED_BY_AUTOPILOT } });
        return { id, summary: `removed member ${who}` };
      case "transfer-leadership":
        await this.#transfer(id);
        return { id, summary: `transferred leadership to ${who}` };
      default:
        return step satisfies never;
    }
  }

  /**
   * Invariant: a change enters the log only if it is the decision for the configuration that it
   * will be applied to. Raft holds a change back while another one is pending, so the decision is
   * made again at every attempt. A former leader never forwards it.
   */
  #propose(step: Step, change: Omit<MemberChange, "requestId">): Promise<unknown> {
    return this.#member.requests.writes.proposeMemberChange(change, {}, () => {
      const now = this.#nextStep();
      return now?.kind === step.kind && subjectOf(now) === subjectOf(step);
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

function subjectOf(step: Step): MemberId | string {
  return step.kind === "add-standby" ? step.member.peerUrls.join() : step.member.id;
}

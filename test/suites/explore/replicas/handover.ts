/**
 * Replicas that start and stop gracefully, under a leader that runs the real `decide`, `whyNeeded`
 * and `whyUnsettled`. Reports and consents arrive at any later moment.
 *
 * - While a member stays, the running voters are a quorum.
 * - A voter that leaves does not stop with its vote while another member will return.
 * - The leader's steps end. By then each closing replica has stopped, each new one is ready, and
 *   three members vote if that many run. Only leaving voters may still wait for a stopped member.
 *
 * With `ephemeral: false`, a closing replica may end the quorum. Instead, the number of voters
 * stays until one leaves, and a replica ends the quorum only if no ready learner could take its vote.
 *
 * A membership change is one step here. The Raft explorer covers its parts.
 */
import { decide } from "../../../../src/add-ons/autopilot/decide.ts";
import type { Observation, ObservedMember, Policy, Step } from "../../../../src/add-ons/joining/leader/observation.ts";
import { whyNeeded, whyUnsettled } from "../../../../src/add-ons/joining/leader/votes.ts";
import {
  APPLICANT,
  type Budget,
  codeOf,
  DEAD_MS,
  isMember,
  type Node,
  observe,
  STABLE_MS,
  type State,
  UNOBSERVED,
} from "./handover-state.ts";
import { type Model, numbering, replaced, type Transition } from "./search.ts";

export interface HandoverBounds {
  /** One letter each: `v` votes, `l` is a learner, `o` votes and is no replica. The first leads. */
  readonly members: string;
  readonly maxVoters?: number;
  /** The positions of the members with `ephemeral: false`. Each quorum must have one. */
  readonly keeping?: readonly number[];
  readonly budget: Budget;
}

type Move = readonly [label: string, next: State];

const VOTERS_MIN = 3;
const GONE: Node = { ...APPLICANT, role: "removed", isRunning: false };

const stays = (node: Node): boolean => isMember(node) && node.isRunning && node.intent === undefined;
const isRunningVoter = ({ role, isRunning }: Node): boolean => role === "voter" && isRunning;
const isLeavingVoter = (node: Node): boolean => isRunningVoter(node) && node.intent === "leave";

export class Handover implements Model<State> {
  readonly initial: State;
  readonly #policy: Policy;
  readonly #keeping: readonly number[];
  readonly #numberOf = numbering();

  constructor({ members, maxVoters = 7, keeping = [], budget }: HandoverBounds) {
    this.#keeping = keeping;
    const nodes = [...members].map(
      (letter): Node => ({
        ...APPLICANT,
        role: letter === "l" ? "learner" : "voter",
        isReplica: letter !== "o",
        hasResumed: true,
        report: "stay",
      }),
    );
    this.initial = { nodes, leader: 0, budget };
    this.#policy = {
      autopilot: true,
      deadAfterMs: DEAD_MS.dead,
      stableAfterMs: STABLE_MS,
      minVoters: VOTERS_MIN,
      impliesMinVoters: true,
      maxVoters,
      maxLearners: 1,
    };
  }

  keyOf({ nodes, leader, budget }: State): string {
    return String.fromCharCode(leader ?? nodes.length, this.#numberOf(budget), ...nodes.map(codeOf));
  }

  transitions(state: State): Transition<State>[] {
    const checked = (moves: Iterable<Move>, isFair: boolean): Transition<State>[] =>
      [...moves].map(([label, next]) => ({ label, next, isFair, breach: this.#breach(state, next) }));
    // The closing members stop for lack of a leader.
    if (!hasQuorum(state)) return [];
    return [...checked(this.#protocol(state), true), ...checked(events(state), false)];
  }

  #breach(state: State, next: State): string | undefined {
    const takesVoteAlong = next.nodes.some((node) => isLeavingVoter(node) && node.closing === "released");
    if (takesVoteAlong && next.nodes.some((node) => this.#returns(node))) return "a voter leaves with its vote, although a member returns";
    const released = next.nodes.find(({ closing }, at) => closing === "released" && state.nodes[at]?.closing !== "released");
    if (released?.intent === "close" && isReportedFullStop(state) && state.nodes.some(isLeavingVoter))
      return "a member stops before the others have left";
    if (this.#keeping.length === 0)
      return next.nodes.some(stays) && !hasQuorum(next) ? "the quorum is lost while a member stays" : undefined;
    const hasLeft = (next.budget.leave ?? 0) < (this.initial.budget.leave ?? 0);
    if (!hasLeft && votersIn(next) < votersIn(this.initial)) return "the voters have shrunk, although no replica leaves";
    if (
      !hasQuorum(next) &&
      next.nodes.every(({ isRunning }, at) => isRunning === state.nodes[at]?.isRunning || next.nodes[at]?.role === "removed")
    )
      return "a step of the leader has ended the quorum";
    const remaining = next.nodes.filter((node) => isRunningVoter(node) && node.closing !== "released").length;
    const hasSpare = next.nodes.some((node) => node.role === "learner" && stays(node) && node.report === "stay");
    return released !== undefined && hasSpare && 2 * remaining <= votersIn(next)
      ? "a consent ends the quorum, although a learner could vote"
      : undefined;
  }

  /** Without `ephemeral: false`, a new leader cannot know that a stopped member has a volume. */
  #returns(node: Node): boolean {
    if (!isMember(node)) return false;
    return node.isRunning ? node.intent === "close" : node.report === "close" || (this.#keeping.length > 0 && node.report !== "leave");
  }

  whyUnfinished(state: State): string | undefined {
    const { nodes, leader } = state;
    // Without a leader in the model, an earlier release leads.
    if (!hasQuorum(state) || leader === undefined) return undefined;
    const running = nodes.filter(({ isRunning }) => isRunning);
    if (running.every(isLeavingVoter) && nodes.some((node) => this.#returns(node))) return undefined;
    if (running.some(({ intent }) => intent !== undefined)) return "a closing replica is never released";
    if (running.some(({ hasResumed }) => !hasResumed)) return "a new replica is never ready";
    const voters = running.filter(isRunningVoter).length;
    const isRight = voters >= Math.min(VOTERS_MIN, running.length) && voters <= this.#policy.maxVoters;
    return isRight ? undefined : `${voters} of ${running.length} running members vote`;
  }

  *#protocol(state: State): Iterable<Move> {
    for (const [at, node] of state.nodes.entries()) yield* deliveries(state, node, at);
    if (state.leader === undefined) return yield* elections(state);
    const observation = observe(state, this.#keeping);
    const step = decide(observation, this.#policy);
    if (step !== undefined) yield [`the leader: ${step.kind} ${step.member.name}, because ${step.reason}`, taken(state, step)];
    for (const member of observation.members) yield* this.#requests(state, member, observation);
  }

  /** Like `Autopilot.decideOnMember`. */
  *#requests(state: State, member: ObservedMember, observation: Observation): Iterable<Move> {
    const at = Number(member.id);
    const node = state.nodes[at] as Node;
    if (!node.isRunning || node.link === "lost") return;
    if (!node.hasResumed && whyUnsettled(member, observation, this.#policy) === undefined) {
      yield [`${at} is ready`, changed(state, at, { hasResumed: true })];
    }
    if (member.intent === undefined || node.closing === "released") return;
    if (node.closing === undefined) yield [`${at} is overdue`, changed(state, at, { closing: "overdue" })];
    if (whyNeeded(member, observation, this.#policy) !== undefined) return;
    yield [`the leader releases ${at}`, changed(state, at, { closing: "released", consent: node.consent ?? "current" })];
  }
}

function* deliveries(state: State, node: Node, at: number): Iterable<Move> {
  if (node.consent !== undefined) yield [`${at} stops`, stopped(state, at)];
  if (state.leader === undefined && node.intent !== undefined && state.nodes.some((one) => isRunningVoter(one) && !one.isReplica)) {
    yield [`${at} stops under a leader of an earlier release`, node.intent === "leave" ? changed(state, at, GONE) : stopped(state, at)];
  }
  if (state.leader === undefined || node.role === "removed") return;
  if (node.consent === "earlier") {
    yield [`${at} learns the term`, changed(state, at, { consent: node.closing === "released" ? "current" : undefined })];
  }
  if (node.isRunning && node.link === "lost") {
    yield [`the leader connects to ${at}`, changed(state, at, { link: "connected", ...UNOBSERVED })];
  } else if (node.isRunning) {
    const report = node.intent ?? "stay";
    const reportIsOf = node.consent === "earlier" ? "earlier-term" : "now";
    if (report === node.report && reportIsOf === node.reportIsOf) return;
    yield [`${at} reports "${report}"`, changed(state, at, { report, reportIsOf })];
  } else if (DEAD_MS[node.link] === 0) {
    const link = node.link === "connected" ? "lost" : "down";
    yield [`the leader finds ${at} ${link}`, changed(state, at, { link })];
  }
}

function* events(state: State): Iterable<Move> {
  const { nodes, budget, leader } = state;
  const may = (event: keyof Budget): boolean => (budget[event] ?? 0) > 0;
  const spend = (event: keyof Budget): State => ({ ...state, budget: { ...budget, [event]: (budget[event] ?? 0) - 1 } });
  if (may("start")) yield [`${nodes.length} starts`, { ...spend("start"), nodes: [...nodes, APPLICANT] }];
  if (may("election") && leader !== undefined) yield* elections(spend("election"));
  const hasSuccessor = nodes.filter((one) => stays(one) && one.hasResumed).length > nodes.filter(({ isReplica }) => !isReplica).length;
  for (const [at, node] of nodes.entries()) {
    if (stays(node) && node.isReplica) {
      if (may("disconnection") && leader !== undefined && at !== leader)
        yield [`the leader has no connection to ${at}`, changed(spend("disconnection"), at, { link: "lost" })];
      for (const intent of ["close", "leave"] as const) {
        if (may(intent))
          yield [
            `${at} begins to ${intent}`,
            changed(spend(intent), at, { intent, hasResumed: true, report: at === leader ? intent : node.report }),
          ];
      }
    } else if (stays(node)) {
      if (may("retirement") && hasSuccessor) yield [`${at} stops without notice`, stopped(spend("retirement"), at)];
    } else if (isMember(node) && !node.isRunning) {
      if (may("expiry") && node.link === "down") yield [`${at} stays away`, changed(spend("expiry"), at, { link: "dead" })];
      // After a full stop, the last voters must all return.
      // A restart counts from the moment at which the leader no longer finds the member absent.
      if (!may("restart") || !nodes.some((one) => stays(one) || isLeavingVoter(one))) continue;
      yield [`${at} restarts and connects`, changed(spend("restart"), at, { isRunning: true, link: "connected", ...UNOBSERVED })];
    }
  }
}

function* elections(state: State): Iterable<Move> {
  for (const [at, node] of state.nodes.entries()) if (isRunningVoter(node) && node.isReplica) yield [`${at} is elected`, ledBy(state, at)];
}

function taken(state: State, { kind, member }: Step): State {
  const at = Number(member.id);
  if (kind === "update") throw new Error("no member changes its address in this model");
  if (kind === "transfer-leadership") return state.nodes[at]?.isRunning === true ? ledBy(state, at) : state;
  if (kind === "add-standby") return changed(state, at, { role: "learner", report: undefined });
  if (kind === "promote") return changed(state, at, { role: "voter" });
  return withoutLeader(changed(state, at, kind === "demote" ? { role: "learner" } : GONE), at);
}

function stopped(state: State, at: number): State {
  // The leader treats a released member as absent, whatever its link.
  const link = state.nodes[at]?.closing === "released" ? "down" : "connected";
  return withoutLeader(changed(state, at, { isRunning: false, intent: undefined, consent: undefined, link }), at);
}

function withoutLeader(state: State, at: number): State {
  return state.leader === at ? ledBy(state, undefined) : state;
}

/** A new leader knows nothing of the earlier reports and consents. */
function ledBy({ nodes, budget }: State, leader: number | undefined): State {
  const forgotten = nodes.map((node, at): Node => {
    if (node.role === "removed") return node;
    if (at === leader) return { ...node, ...UNOBSERVED, link: "connected", consent: undefined, report: node.intent ?? "stay" };
    return { ...node, ...UNOBSERVED, link: node.isRunning ? "connected" : "lost", consent: node.consent && "earlier" };
  });
  return { nodes: forgotten, leader, budget };
}

function changed({ nodes, leader, budget }: State, at: number, change: Partial<Node>): State {
  return { nodes: replaced(nodes, at, { ...(nodes[at] as Node), ...change }), leader, budget };
}

function isReportedFullStop({ nodes }: State): boolean {
  return nodes.every(
    ({ isRunning, intent, report, reportIsOf }) => isRunning && intent !== undefined && report === intent && reportIsOf === "now",
  );
}

function votersIn({ nodes }: State): number {
  return nodes.filter(({ role }) => role === "voter").length;
}

function hasQuorum(state: State): boolean {
  return 2 * state.nodes.filter(isRunningVoter).length > votersIn(state);
}

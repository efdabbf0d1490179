/**
 * Every step that a cluster can take from a state.
 *
 * A state is a vector of numbers: the state of each member, the contents of each link, the events
 * that have happened, and the history.
 */
import type { Message } from "../../../../src/raft/index.ts";
import { checkRemoval, Histories } from "./history.ts";
import { Links } from "./links.ts";
import { type Action, type Input, type MemberState, MemberStates, type Transition } from "./member-states.ts";
import { EVENTS, type Event, type Scenario } from "./scenario.ts";

/** `next` is valid only during the call. */
export type Visit = (next: Int32Array) => void;

const BITS_PER_EVENT = 3;
const SHIFTS = Object.fromEntries(EVENTS.map((event, at) => [event, at * BITS_PER_EVENT])) as Record<Event, number>;

export class ClusterSteps {
  readonly width: number;
  /** The step that is being taken, for the report of a violation. */
  readonly current: { member: number; input: Input | undefined } = { member: 0, input: undefined };
  readonly #scenario: Scenario;
  readonly #budget: Readonly<Partial<Record<Event, number>>>;
  readonly #members: MemberStates;
  readonly #links: Links;
  readonly #histories = new Histories();
  readonly #inputs = new Map<string, Input>();
  readonly #eventsAt: number;
  readonly #historyAt: number;
  readonly #next: Int32Array;

  constructor(scenario: Scenario) {
    const { members } = scenario;
    this.#scenario = scenario;
    this.#budget = { ...scenario.budget, change: scenario.changes?.length ?? 0 };
    this.#members = new MemberStates(scenario);
    this.#links = new Links(scenario.reorder === true);
    this.#eventsAt = members * members;
    this.#historyAt = this.#eventsAt + 1;
    this.width = this.#historyAt + 1;
    this.#next = new Int32Array(this.width);
  }

  /** Member 1 wins an election, and all messages are delivered in order. */
  initial(): Int32Array {
    const state = this.#next.fill(0);
    for (let member = 1; member <= this.#scenario.members; member++) state[member - 1] = this.#members.initial(member).id;
    const queue: Input[] = [];
    const settle = (member: number, input: Input): void => {
      const { sent, next } = this.#take(member, input);
      queue.push(...sent);
      if (next.hasAppends) settle(member, this.#input({ type: "fsync" }));
      else if (next.hasCommitted) settle(member, this.#input({ type: "apply" }));
    };
    settle(1, this.#input({ type: "election" }));
    for (const message of queue) settle(Number(messageOf(message).to), message);
    return state.fill(0, this.#scenario.members, this.#eventsAt).slice();
  }

  /** @throws Violation, InvariantError */
  forEachStep(state: Int32Array, visit: Visit): void {
    for (let member = 1; member <= this.#scenario.members; member++) {
      const own = this.#stateOf(state, member);
      this.#deliveries(state, own, visit);
      this.#reads(state, own, visit);
      this.#faults(state, own, visit);
      if (own.hasAppends) this.#try(state, own, { type: "fsync" }, undefined, visit);
      if (own.hasCommitted) this.#try(state, own, { type: "apply" }, undefined, visit);
      if (own.leads) this.#leaderSteps(state, own, visit);
      else if (this.#may(state, "election")) this.#try(state, own, { type: "election" }, "election", visit);
    }
  }

  #deliveries(state: Int32Array, own: MemberState, visit: Visit): void {
    for (let from = 1; from <= this.#scenario.members; from++) {
      if (from === own.member) continue;
      const at = this.#linkAt(from, own.member);
      const link = state[at] as number;
      const messages = this.#links.messages(link);
      for (let position = 0; position < messages.length; position++) {
        const message = messages[position] as Input;
        if (!this.#hasEffect(own, message)) continue;
        this.#begin(state, undefined)[at] = this.#links.deliver(link, position);
        this.#take(own.member, message);
        this.#finish(visit);
        if (!this.#may(state, "duplicate")) continue;
        this.#begin(state, "duplicate");
        this.#take(own.member, message);
        this.#finish(visit);
      }
    }
  }

  #reads(state: Int32Array, own: MemberState, visit: Visit): void {
    if (!this.#may(state, "read") || this.#scenario.readers?.includes(own.member) === false) return;
    const number = this.#count(state, "read");
    const input = this.#input({ type: "read", number });
    if (!this.#hasEffect(own, input)) return;
    this.#begin(state, "read")[this.#historyAt] = this.#histories.withRead(state[this.#historyAt] as number, number);
    this.#take(own.member, input);
    this.#finish(visit);
  }

  #faults(state: Int32Array, own: MemberState, visit: Visit): void {
    if (this.#scenario.victims?.includes(own.member) === false) return;
    if (this.#may(state, "crash")) {
      this.#try(state, own, { type: "kill" }, "crash", visit);
      this.#try(state, own, { type: "power-loss" }, "crash", visit);
    }
    if (this.#may(state, "diskLoss")) this.#try(state, own, { type: "disk-loss" }, "diskLoss", visit);
  }

  #leaderSteps(state: Int32Array, own: MemberState, visit: Visit): void {
    if (this.#may(state, "write")) this.#try(state, own, { type: "write", number: this.#count(state, "write") }, "write", visit);
    if (this.#may(state, "heartbeat")) this.#try(state, own, { type: "heartbeat" }, "heartbeat", visit);
    const members = Array.from({ length: this.#scenario.members }, (_, at) => this.#stateOf(state, at + 1));
    const change = this.#scenario.changes?.[this.#count(state, "change")];
    if (change !== undefined) {
      const [kind, member] = change;
      const isAppended = this.#try(state, own, { type: "change", kind, member }, "change", visit);
      if (isAppended && kind === "remove") checkRemoval(own, member, members);
    }
    for (const other of members) {
      if (other === own) continue;
      if (this.#may(state, "transfer")) this.#try(state, own, { type: "transfer", member: other.member }, "transfer", visit);
      if (other.healing !== undefined && other.healing.term < own.term) this.#admit(state, own, other, visit);
    }
  }

  /** The healing member's request and the leader's response are one step. */
  #admit(state: Int32Array, leader: MemberState, healing: MemberState, visit: Visit): void {
    if (healing.term > leader.term) return;
    this.#begin(state, undefined);
    const { admission } = this.#take(leader.member, this.#input({ type: "fence", member: healing.member }));
    if (admission === undefined) return;
    this.#take(healing.member, this.#input({ type: "admit", leader: leader.member, ...admission }));
    this.#finish(visit);
  }

  /** False when the action has no effect. */
  #try(state: Int32Array, own: MemberState, action: Action, event: Event | undefined, visit: Visit): boolean {
    const input = this.#input(action);
    if (!this.#hasEffect(own, input)) return false;
    this.#begin(state, event);
    this.#take(own.member, input);
    this.#finish(visit);
    return true;
  }

  /** A step without effect only uses up a message or an event, so it cannot lead anywhere new. */
  #hasEffect(own: MemberState, input: Input): boolean {
    const { next, sent, readStates } = this.#transition(own, input);
    return next !== own || sent.length > 0 || readStates.length > 0;
  }

  #begin(state: Int32Array, event: Event | undefined): Int32Array {
    const next = this.#next;
    next.set(state);
    if (event !== undefined) next[this.#eventsAt] = (state[this.#eventsAt] as number) + (1 << SHIFTS[event]);
    return next;
  }

  #take(member: number, input: Input): Transition {
    const next = this.#next;
    const transition = this.#transition(this.#stateOf(next, member), input);
    next[member - 1] = transition.next.id;
    for (const message of transition.sent) {
      const at = this.#linkAt(member, Number(messageOf(message).to));
      next[at] = this.#links.send(next[at] as number, message);
    }
    next[this.#historyAt] = this.#histories.after(next[this.#historyAt] as number, transition);
    return transition;
  }

  #finish(visit: Visit): void {
    const next = this.#next;
    for (let member = 1; member <= this.#scenario.members; member++) {
      this.#histories.checkLocalRead(next[this.#historyAt] as number, this.#stateOf(next, member));
    }
    visit(next);
  }

  #transition(own: MemberState, input: Input): Transition {
    this.current.member = own.member;
    this.current.input = input;
    return this.#members.step(own, input);
  }

  /** For actions without a message. Cheaper than `MemberStates.input`. */
  #input(action: Action): Input {
    const key = Object.values(action).join();
    const input = this.#inputs.get(key) ?? this.#members.input(action);
    this.#inputs.set(key, input);
    return input;
  }

  #stateOf(state: Int32Array, member: number): MemberState {
    return this.#members.get(state[member - 1] as number);
  }

  #linkAt(from: number, to: number): number {
    const { members } = this.#scenario;
    return members + (from - 1) * (members - 1) + (to < from ? to - 1 : to - 2);
  }

  #count(state: Int32Array, event: Event): number {
    return ((state[this.#eventsAt] as number) >> SHIFTS[event]) & ((1 << BITS_PER_EVENT) - 1);
  }

  #may(state: Int32Array, event: Event): boolean {
    return this.#count(state, event) < (this.#budget[event] ?? 0);
  }
}

function messageOf({ action }: Input): Message {
  return (action as Action & { readonly type: "receive" }).message;
}

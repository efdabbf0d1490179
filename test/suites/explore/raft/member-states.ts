/**
 * The states of single members, and the transitions between them, computed by the real `RawNode`.
 *
 * A `RawNode` cannot be copied, but it is deterministic. Each state therefore remembers one
 * sequence of inputs that leads to it. A new transition replays that sequence on a fresh member.
 * The result is cached, so the search over whole clusters mostly looks up numbers.
 */
import { createHash } from "node:crypto";
import { EMPTY_BYTES, utf8Bytes } from "../../../../src/base/bytes/bytes.ts";
import type { LogIndex, MemberId, Term } from "../../../../src/base/ids.ts";
import type { Random } from "../../../../src/base/random.ts";
import { type ConfChangeKind, EMPTY_CONF, type Message, type RawNode, type ReadState } from "../../../../src/raft/index.ts";
import { SimulatedMember, snapshotStates } from "../../../modules/raft/simulated-member.ts";
import { fingerprint } from "./fingerprint.ts";
import type { Scenario } from "./scenario.ts";

export type Action =
  | { readonly type: "receive"; readonly message: Message }
  | { readonly type: "write" | "read"; readonly number: number }
  | { readonly type: "change"; readonly kind: ConfChangeKind; readonly member: number }
  | { readonly type: "transfer" | "fence"; readonly member: number }
  | { readonly type: "admit"; readonly leader: number; readonly term: Term; readonly fence: LogIndex }
  | { readonly type: "election" | "heartbeat" | "fsync" | "apply" | "kill" | "power-loss" | "disk-loss" };

/** An action with a number. Equal actions are the same object. */
export interface Input {
  readonly id: number;
  readonly action: Action;
}

export interface MemberState {
  readonly id: number;
  readonly member: number;
  /** The state and input from which this state was first reached. */
  readonly origin: { readonly state: MemberState; readonly input: Input } | undefined;
  readonly transitions: Map<Input, Transition>;
  readonly leads: boolean;
  readonly term: Term;
  readonly voters: readonly MemberId[];
  readonly applied: readonly string[];
  readonly readsLocally: boolean;
  readonly hasAppends: boolean;
  readonly hasCommitted: boolean;
  /** While the member is healing: the term and fence of its admission, or zeros before that. */
  readonly healing: Admission | undefined;
}

export interface Admission {
  readonly term: Term;
  readonly fence: LogIndex;
}

export interface Transition {
  readonly id: number;
  readonly next: MemberState;
  /** Each is an action of type "receive". */
  readonly sent: readonly Input[];
  readonly readStates: readonly ReadState[];
  /** The leader's response to "fence". */
  readonly admission: Admission | undefined;
}

/** The search starts elections itself, so the timeout only has to be long. */
const NO_JITTER: Random = { below: () => 0, chance: () => false, bits64: () => 0n };
const ELECTION_TICKS = 100;
const PLENTY = 1000;

export class MemberStates {
  readonly #scenario: Scenario;
  readonly #inputs = new Map<string, Input>();
  readonly #byContent = new Map<string, MemberState>();
  readonly #states: MemberState[] = [];
  #transitions = 0;

  constructor(scenario: Scenario) {
    this.#scenario = scenario;
  }

  get(id: number): MemberState {
    return this.#states[id] as MemberState;
  }

  initial(member: number): MemberState {
    return this.#intern(new RunningMember(this.#scenario, member), undefined);
  }

  input(action: Action): Input {
    const key = fingerprint([action, action.type === "receive" ? snapshotStates.get(action.message) : undefined]);
    const input = this.#inputs.get(key) ?? { id: this.#inputs.size, action };
    this.#inputs.set(key, input);
    return input;
  }

  /** @throws InvariantError when one of the core's own assertions fails */
  step(state: MemberState, input: Input): Transition {
    const known = state.transitions.get(input);
    if (known !== undefined) return known;
    const running = this.#replay(state);
    const { messages, readStates, admission } = running.take(input.action);
    const sent = messages.map((message) => this.input({ type: "receive", message }));
    const transition = { id: this.#transitions++, next: this.#intern(running, { state, input }), sent, readStates, admission };
    state.transitions.set(input, transition);
    return transition;
  }

  #replay({ origin, member }: MemberState): RunningMember {
    if (origin === undefined) return new RunningMember(this.#scenario, member);
    const running = this.#replay(origin.state);
    running.take(origin.input.action);
    return running;
  }

  #intern(running: RunningMember, origin: MemberState["origin"]): MemberState {
    const { member, node, healing } = running;
    const key = createHash("sha1")
      .update(fingerprint([member, healing]))
      .digest("base64");
    const known = this.#byContent.get(key);
    if (known !== undefined) return known;
    const state: MemberState = {
      id: this.#states.length,
      member: Number(member.id),
      origin,
      transitions: new Map(),
      leads: node.status().role === "leader",
      term: node.term,
      voters: node.confState().voters,
      applied: member.applied,
      readsLocally: node.readsLocally,
      hasAppends: member.pending.length > 0,
      hasCommitted: member.toApply.length > 0,
      healing,
    };
    this.#states.push(state);
    this.#byContent.set(key, state);
    return state;
  }
}

interface Output {
  readonly messages: Message[];
  readonly readStates: ReadState[];
  admission: Admission | undefined;
}

const NOT_ADMITTED: Admission = { term: 0, fence: 0 };

class RunningMember {
  readonly member: SimulatedMember;
  healing: Admission | undefined;
  readonly #scenario: Scenario;

  constructor(scenario: Scenario, number: number) {
    this.#scenario = scenario;
    const config = {
      id: idOf(number),
      electionTimeoutTicks: ELECTION_TICKS,
      heartbeatTicks: 1,
      preVote: scenario.preVote ?? false,
      // With it, members only ignore more vote requests.
      checkQuorum: false,
      appendBytesMax: PLENTY,
      inflightMessagesMax: PLENTY,
      inflightBytesMax: PLENTY,
      uncommittedBytesMax: PLENTY,
      committedBytesMax: PLENTY,
    };
    const confState = { ...EMPTY_CONF, voters: scenario.voters.map(idOf), learners: (scenario.learners ?? []).map(idOf) };
    this.member = new SimulatedMember(config, NO_JITTER, confState);
    this.member.start();
  }

  get node(): RawNode {
    return this.member.node as RawNode;
  }

  take(action: Action): Output {
    const output: Output = { messages: [], readStates: [], admission: undefined };
    this.#perform(action, output);
    this.#work(output);
    return output;
  }

  #perform(action: Action, output: Output): void {
    const { member, node } = this;
    switch (action.type) {
      case "receive": {
        const { message } = action;
        node.step(message);
        if (message.type === "snapshot" && node.pendingSnapshot === message.snapshot.metadata.index) {
          member.receivedState = snapshotStates.get(message);
        }
        return;
      }
      case "write":
        node.propose(utf8Bytes(`w${action.number}`));
        return;
      case "read":
        node.readIndex(BigInt(action.number));
        return;
      case "change":
        node.proposeConfChange({ steps: [{ kind: action.kind, memberId: idOf(action.member) }], context: EMPTY_BYTES });
        return;
      case "transfer":
        node.transferLeader(idOf(action.member));
        return;
      case "fence": {
        const outcome = node.resetProgress(idOf(action.member), EMPTY_BYTES);
        if (typeof outcome === "object") output.admission = outcome;
        return;
      }
      case "admit":
        if (node.admit(idOf(action.leader), action.term, action.fence)) this.healing = { term: action.term, fence: action.fence };
        return;
      case "election":
        node.campaign();
        return;
      case "heartbeat":
        node.tick();
        return;
      case "fsync":
        output.messages.push(...member.persist(1));
        return;
      case "apply":
        member.apply(1);
        return;
      case "kill":
        member.crash();
        this.#restart(member.applied.length);
        return;
      case "power-loss":
        member.crash({ loseCommit: true });
        this.#restart(member.restartAt);
        return;
      case "disk-loss":
        member.loseDisk();
        this.#restart(0);
        return;
      default:
        action satisfies never;
    }
  }

  #restart(applied: LogIndex): void {
    this.member.start(applied);
    this.healing = this.member.quarantined ? NOT_ADMITTED : undefined;
  }

  /** Does all the work that the scenario does not delay. */
  #work(output: Output): void {
    const { member } = this;
    const { slowDisk, slowApply, budget } = this.#scenario;
    for (let ready = member.take(); ready !== undefined; ready = member.take()) {
      output.messages.push(...ready.messages);
      output.readStates.push(...ready.readStates);
      if (slowDisk?.includes(Number(member.id)) !== true) output.messages.push(...member.persist());
      if (slowApply?.includes(Number(member.id)) !== true) member.apply();
      // A server can always send its applied state. Here only healing members need it.
      if (budget.diskLoss !== undefined) member.makeSnapshot();
    }
    if (member.leaveQuarantine()) this.healing = undefined;
  }
}

function idOf(member: number): MemberId {
  return BigInt(member) as MemberId;
}

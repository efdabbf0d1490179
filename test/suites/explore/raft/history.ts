/** What a cluster has done so far, as far as the invariants need to remember it. */
import type { MemberId } from "../../../../src/base/ids.ts";
import { Violation } from "../../../modules/raft/cluster.ts";
import type { MemberState, Transition } from "./member-states.ts";

interface Facts {
  /** The leader of each term. */
  readonly leaders: Readonly<Record<number, number>>;
  /** Every entry that any member has applied. A client may have seen each of them. */
  readonly log: readonly string[];
  /** For each read, the length of `log` when it began. */
  readonly reads: Readonly<Record<number, number>>;
}

/** Numbers the histories and checks each step against them. History 0 is the empty one. */
export class Histories {
  readonly #facts: Facts[] = [];
  readonly #ids = new Map<string, number>();
  /** For each history, the history after each transition. */
  readonly #after: Map<Transition, number>[] = [];

  constructor() {
    this.#intern({ leaders: {}, log: [], reads: {} });
  }

  /** @throws Violation */
  after(history: number, transition: Transition): number {
    const cache = this.#after[history] as Map<Transition, number>;
    const next = cache.get(transition) ?? this.#intern(judge(this.#facts[history] as Facts, transition));
    cache.set(transition, next);
    return next;
  }

  withRead(history: number, number: number): number {
    const facts = this.#facts[history] as Facts;
    return this.#intern({ ...facts, reads: { ...facts.reads, [number]: facts.log.length } });
  }

  /** Holds in every state, so it covers a read that arrives at any moment. @throws Violation */
  checkLocalRead(history: number, { member, readsLocally, applied }: MemberState): void {
    const { log } = this.#facts[history] as Facts;
    if (!readsLocally || applied.length >= log.length) return;
    throw new Violation("stale read", `${member} reads locally at index ${applied.length}, but index ${log.length} was applied`);
  }

  #intern(facts: Facts): number {
    const key = JSON.stringify(facts);
    const known = this.#ids.get(key);
    if (known !== undefined) return known;
    this.#ids.set(key, this.#facts.length);
    this.#after.push(new Map());
    return this.#facts.push(facts) - 1;
  }
}

function judge({ leaders, log, reads }: Facts, { next, readStates }: Transition): Facts {
  const { member, term, leads, applied } = next;
  const leader = leaders[term];
  if (leads && leader !== undefined && leader !== member) throw new Violation("two leaders", `${leader} and ${member} lead term ${term}`);
  for (const [at, entry] of applied.entries()) {
    if (at < log.length && log[at] !== entry) throw new Violation("diverged", `${member} applied "${entry}", another member "${log[at]}"`);
  }
  for (const { context, index } of readStates) {
    const required = reads[Number(context)] as number;
    if (index < required) throw new Violation("stale read", `${member} got read index ${index}, but index ${required} was applied before`);
  }
  return { leaders: leads ? { ...leaders, [term]: member } : leaders, log: applied.length > log.length ? applied : log, reads };
}

/**
 * A leader must not append a removal that leaves no quorum without the members that it is healing.
 * @throws Violation
 */
export function checkRemoval(leader: MemberState, removed: number, members: readonly MemberState[]): void {
  const remaining = leader.voters.filter((id) => Number(id) !== removed);
  const isHealing = (id: MemberId): boolean => members[Number(id) - 1]?.healing?.term === leader.term;
  const healing = remaining.filter(isHealing).length;
  if (healing > 0 && 2 * healing >= remaining.length) {
    throw new Violation(
      "no quorum",
      `${leader.member} removes ${removed}, and ${healing} of the ${remaining.length} other voters are healing`,
    );
  }
}

/** Breadth-first search over all states of a model, for safety and for liveness. */
import type { Exploration } from "../raft/explore.ts";

export interface Transition<State> {
  readonly label: string;
  readonly next: State;
  /** The protocol takes this step by itself. Any other is a fault or an orchestrator's action. */
  readonly isFair: boolean;
  /** The invariant that it breaks. */
  readonly breach?: string | undefined;
}

export interface Model<State> {
  readonly initial: State;
  keyOf(state: State): string;
  transitions(state: State): Iterable<Transition<State>>;
  /** Why the protocol must not come to rest in this state. */
  whyUnfinished(state: State): string | undefined;
}

const STATES_MAX = 2 ** 21;

/**
 * Liveness means that from every state, every sequence of fair steps ends, in a finished state.
 * @throws when the model has too many states: a partial search is no result.
 */
export function search<State>(model: Model<State>): Exploration {
  const found = [{ state: model.initial, parent: -1, label: "" }];
  const numbers = new Map([[model.keyOf(model.initial), 0]]);
  const fairSteps: number[][] = [];
  const traceTo = (number: number): string[] => {
    const { parent = -1, label = "" } = found[number] ?? {};
    return parent < 0 ? [] : [...traceTo(parent), label];
  };
  const failure = (message: string, trace: string[]): Exploration => ({ states: found.length, violation: { message, trace } });

  for (const [number, { state }] of found.entries()) {
    if (found.length > STATES_MAX) throw new Error(`the scenario has more than ${STATES_MAX} states; reduce its budget`);
    const targets: number[] = [];
    for (const { label, next, isFair, breach } of model.transitions(state)) {
      if (breach !== undefined) return failure(breach, [...traceTo(number), label]);
      const key = model.keyOf(next);
      const target = numbers.get(key) ?? found.length;
      if (target === found.length) numbers.set(key, found.push({ state: next, parent: number, label }) - 1);
      if (isFair && target !== number) targets.push(target);
    }
    fairSteps.push(targets);
    const unfinished = targets.length === 0 ? model.whyUnfinished(state) : undefined;
    if (unfinished !== undefined) return failure(unfinished, traceTo(number));
  }

  const cycle = cycleIn(fairSteps);
  if (cycle === undefined) return { states: found.length, violation: undefined };
  const repeated = cycle.map((number, at) => {
    const steps = [...model.transitions(found[number]?.state as State)];
    return `repeated: ${steps.find(({ next }) => numbers.get(model.keyOf(next)) === cycle[(at + 1) % cycle.length])?.label}`;
  });
  return failure("the steps never end", [...traceTo(cycle[0] as number), ...repeated]);
}

function cycleIn(edges: readonly (readonly number[])[]): readonly number[] | undefined {
  const isDone = new Uint8Array(edges.length);
  const path: number[] = [];
  function visit(numbers: Iterable<number>): readonly number[] | undefined {
    for (const number of numbers) {
      if (isDone[number] === 1) continue;
      if (path.includes(number)) return path.slice(path.indexOf(number));
      path.push(number);
      const cycle = visit(edges[number] ?? []);
      if (cycle !== undefined) return cycle;
      path.pop();
      isDone[number] = 1;
    }
    return undefined;
  }
  return visit(edges.keys());
}

export function replaced<T>(list: readonly T[], at: number, value: T): T[] {
  return list.map((one, position) => (position === at ? value : one));
}

/** Returns a function that gives equal immutable values the same number, which keeps keys short. */
export function numbering(): (value: object) => number {
  const byText = new Map<string, number>();
  const byIdentity = new Map<object, number>();
  return (value) => {
    let number = byIdentity.get(value);
    if (number !== undefined) return number;
    const text = JSON.stringify(value);
    number = byText.get(text) ?? byText.size;
    byText.set(text, number);
    // The successors of one state share most of their parts, so a small cache is enough.
    if (byIdentity.size > 1000) byIdentity.clear();
    byIdentity.set(value, number);
    return number;
  };
}

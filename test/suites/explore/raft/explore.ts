/**
 * Breadth-first search over all states of a scenario. The first violation found has a shortest
 * trace.
 */
import { InvariantError } from "../../../../src/base/assert.ts";
import { Violation } from "../../../modules/raft/cluster.ts";
import { describeMessage } from "../../../modules/raft/describe.ts";
import { ClusterSteps } from "./cluster-steps.ts";
import type { Input } from "./member-states.ts";
import type { Scenario } from "./scenario.ts";
import { StateSet } from "./state-set.ts";

export interface Exploration {
  readonly states: number;
  readonly violation: { readonly message: string; readonly trace: readonly string[] } | undefined;
}

/** The set then takes about 1 GB. */
const STATES_MAX = 2 ** 23;

/** @throws when the scenario has too many states: a partial search is no result. */
export function explore(scenario: Scenario): Exploration {
  const steps = new ClusterSteps(scenario);
  const states = new StateSet(steps.width);
  states.add(steps.initial(), -1);
  let number = 0;
  const visit = (next: Int32Array): void => states.add(next, number);
  try {
    for (; number < states.size; number++) {
      if (states.size > STATES_MAX) throw new Error(`"${scenario.name}" has more than ${STATES_MAX} states; reduce its budget`);
      steps.forEachStep(states.get(number), visit);
    }
  } catch (error) {
    if (!(error instanceof Violation || error instanceof InvariantError)) throw error;
    const last = describeCurrent(steps);
    return { states: states.size, violation: { message: error.message, trace: [...traceTo(number, states, steps), last] } };
  }
  return { states: states.size, violation: undefined };
}

function traceTo(number: number, states: StateSet, steps: ClusterSteps): readonly string[] {
  const parent = states.parentOf(number);
  if (parent < 0) return [];
  const wanted = states.get(number);
  let step = "";
  steps.forEachStep(states.get(parent), (next) => {
    if (next.every((value, at) => value === wanted[at])) step ||= describeCurrent(steps);
  });
  return [...traceTo(parent, states, steps), step];
}

function describeCurrent({ current: { member, input } }: ClusterSteps): string {
  const { action } = input as Input;
  return action.type === "receive" ? describeMessage(action.message) : `${member} ${Object.values(action).join(" ")}`;
}

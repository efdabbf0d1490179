/** The bounds of one exhaustive search. */
import type { ConfChangeKind } from "../../../../src/raft/index.ts";

/** Events that any member may have at any moment, each a limited number of times. */
export const EVENTS = ["write", "read", "election", "heartbeat", "transfer", "change", "crash", "diskLoss", "duplicate"] as const;
export type Event = (typeof EVENTS)[number];

/** Members are numbered from 1. The search begins when member 1 leads and all members are idle. */
export interface Scenario {
  readonly name: string;
  readonly members: 2 | 3;
  readonly voters: readonly number[];
  readonly learners?: readonly number[];
  /** How often each event may happen, at most 7 times. */
  readonly budget: Readonly<Partial<Record<Exclude<Event, "change">, number>>>;
  /** Membership changes, proposed in this order at any leader. */
  readonly changes?: readonly (readonly [ConfChangeKind, number])[];
  /** These members apply each committed entry at any later moment. The others apply immediately. */
  readonly slowApply?: readonly number[];
  /** These members complete each append at any later moment. The others do so immediately. */
  readonly slowDisk?: readonly number[];
  /** Only these members receive reads. Default: all. */
  readonly readers?: readonly number[];
  /** Only these members crash or lose their disk. Default: all. */
  readonly victims?: readonly number[];
  /**
   * Messages on one link may overtake each other. Any message may be lost or delayed regardless.
   */
  readonly reorder?: boolean;
  readonly preVote?: boolean;
  /** Deliberate faults (test/mutants) that this search must find. */
  readonly finds?: readonly string[];
}

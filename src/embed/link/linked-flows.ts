/**
 * Passes the identity of a call's client connection (its flow) to the scheduler in the member's
 * thread. Both sides keep the flows in a table, so that a call carries only a position in it.
 * Position 0 means that the call has no flow.
 */
import { Flow } from "../../base/scheduler/flow.ts";
import { RequestKind, ResponseKind } from "./frames.ts";
import type { Link } from "./link.ts";

/** A call's `target` has the number of its method in these bits, and the position above them. */
export const METHOD_BITS = 8;

type FlowFacts = readonly [address: string, user: string];

/** The caller's side. */
export class SentFlows {
  readonly #link: Link;
  readonly #positions = new WeakMap<Flow, number>();
  readonly #flows: (WeakRef<Flow> | undefined)[] = [undefined];
  readonly #free: number[] = [];
  /** A flow must keep its position while it lives, or its writes could overtake each other. */
  readonly #collected = new FinalizationRegistry<number>((position) => this.#free.push(position));

  constructor(link: Link) {
    this.#link = link;
  }

  positionOf(flow: Flow | undefined): number {
    return flow === undefined ? 0 : (this.#positions.get(flow) ?? this.#send(flow));
  }

  onUser(position: number, facts: string): void {
    const [address, user] = JSON.parse(facts) as FlowFacts;
    const flow = this.#flows[position]?.deref();
    if (flow?.address === address) flow.setUser(user);
  }

  #send(flow: Flow): number {
    const position = this.#free.pop() ?? this.#flows.length;
    this.#flows[position] = new WeakRef(flow);
    this.#positions.set(flow, position);
    this.#collected.register(flow, position);
    this.#link.send(RequestKind.flow, 0, position, undefined, factsOf(flow));
    return position;
  }
}

/** The member's side. */
export class ReceivedFlows {
  readonly #link: Link;
  readonly #entries: ({ readonly flow: Flow; knownAs: string } | undefined)[] = [undefined];

  constructor(link: Link) {
    this.#link = link;
  }

  onFlow(position: number, facts: string): void {
    const flow = new Flow(...(JSON.parse(facts) as FlowFacts));
    this.#entries[position] = { flow, knownAs: flow.client };
  }

  /** Also reports the user of the flow's earlier calls, because only the member can read tokens. */
  at(position: number): Flow | undefined {
    const entry = this.#entries[position];
    if (entry !== undefined && entry.knownAs !== entry.flow.client) {
      entry.knownAs = entry.flow.client;
      this.#link.send(ResponseKind.user, 0, 0, undefined, factsOf(entry.flow), position);
    }
    return entry?.flow;
  }
}

function factsOf({ address, user = "" }: Flow): string {
  return JSON.stringify([address, user] satisfies FlowFacts);
}

/**
 * Three members stop, checked against invariant 5 of in-sync-step.ts. Member 0 has led, and has
 * recorded a `saved` stop. The others may restart at any time. It mirrors stopped-peers.ts.
 *
 * A member that has stopped serving responds to no probe, so it passes no lease on.
 */
import { restoresNow } from "./in-sync-decisions.ts";
import { type Model, replaced, type Transition } from "./search.ts";

export interface ReleaseBounds {
  /** The last member ignores a notice from a later term, or from a process that has a successor. */
  readonly noticeChecks: readonly ("term" | "instance")[];
}

interface Peer {
  readonly process: "leased" | "started" | "stopped";
  /** The notice of its stop, in flight. */
  readonly notice: { readonly isOfLaterTerm: boolean; readonly isOvertaken: boolean } | undefined;
  readonly isKnownStopped: boolean;
}

interface State {
  readonly peers: readonly Peer[];
  readonly isLastServing: boolean;
  /** The peers have elected a leader, and member 0 has not heard of it. */
  readonly hasLaterTerm: boolean;
  readonly record: "saved" | "releasing" | "released" | "renewed" | "claimed";
}

type Move = readonly [label: string, changes: Partial<State>, isFair?: boolean];

const PEER: Peer = { process: "leased", notice: undefined, isKnownStopped: false };

export class Release implements Model<State> {
  readonly initial: State = { peers: [PEER, PEER], isLastServing: true, hasLaterTerm: false, record: "saved" };
  readonly #checks: ReleaseBounds["noticeChecks"];

  constructor({ noticeChecks }: ReleaseBounds) {
    this.#checks = noticeChecks;
  }

  keyOf(state: State): string {
    return JSON.stringify(state);
  }

  transitions(state: State): Transition<State>[] {
    return [...clusterMoves(state), ...state.peers.flatMap((peer, at) => [...this.#peerMoves(state, peer, at)])].map(
      ([label, changes, isFair = false]) => {
        const next = { ...state, ...changes };
        const isBreach = ["released", "claimed"].includes(next.record) && (next.isLastServing || next.peers.some(hasLease));
        return { label, next, isFair, breach: isBreach ? `a member holds a lease on a ${next.record} record` : undefined };
      },
    );
  }

  whyUnfinished({ record }: State): string | undefined {
    return record === "released" ? "a restore waits for a released lease" : undefined;
  }

  *#peerMoves({ peers, isLastServing, hasLaterTerm, record }: State, peer: Peer, at: number): Iterable<Move> {
    const { process, notice } = peer;
    const move = (label: string, changes: Partial<Peer>, more?: Partial<State>): Move => [
      `${at + 1} ${label}`,
      { peers: replaced(peers, at, { ...peer, ...changes }), ...more },
    ];
    if (notice !== undefined && isLastServing) {
      const isIgnored = this.#checks.some((check) => (check === "term" ? notice.isOfLaterTerm : notice.isOvertaken));
      yield move("has its notice delivered to 0", { notice: undefined, isKnownStopped: peer.isKnownStopped || !isIgnored });
    }
    if (process === "stopped") return yield move("restarts", { process: "started" });
    yield move("stops, and sends a notice", { process: "stopped", notice: { isOfLaterTerm: hasLaterTerm, isOvertaken: false } });
    // In the term of member 0, that member also sees the start of a peer that probes another one.
    if (isLastServing)
      yield move("copies the lease from 0", {
        process: "leased",
        isKnownStopped: false,
        notice: notice && { ...notice, isOvertaken: true },
      });
    if (hasLaterTerm && peers.some(hasLease)) yield move("copies the lease from its peer", { process: "leased" });
    if (record !== "claimed") yield move("writes a heartbeat", { process: "leased" }, { record: "renewed" });
  }
}

function* clusterMoves({ peers, isLastServing, record }: State): Iterable<Move> {
  const releases = record === "saved" && peers.every(({ isKnownStopped }) => isKnownStopped);
  if (isLastServing) yield ["0 stops", { isLastServing: false, record: releases ? "releasing" : record }, true];
  if (record === "releasing") yield ["the release takes effect", { record: "released" }, true];
  if (peers.every(({ process }) => process !== "stopped")) yield ["1 and 2 elect a leader without 0", { hasLaterTerm: true }];
  if (restoresNow({ stop: record === "renewed" ? undefined : "saved", isReleased: record === "released" }))
    yield ["replicas without data claim", { record: "claimed" }, true];
}

function hasLease({ process }: Peer): boolean {
  return process === "leased";
}

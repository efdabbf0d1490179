/**
 * What a member had promised before its disk was rolled back.
 *
 * Raft is safe only if members remember their term, their vote and the entries they acknowledged.
 * A rolled-back disk is intact, so the member learns of the loss only from a leader that still
 * knows what it acknowledged. Until then it can do what it would have rejected before, unless a
 * peer reports a later commit (reported-commits.ts). This class recognizes exactly those acts.
 * excuses.ts lists the violations that they explain.
 */
import type { Message } from "../../../src/raft/index.ts";
import type { Server } from "../../../src/server/server.ts";
import type { WalContents } from "../../../src/storage/wal/index.ts";

interface Position {
  readonly index: number;
  readonly term: number;
}

export class ForgottenPromises {
  readonly #term: number;
  readonly #last: Position;

  constructor({ hardState, entries, snapshot }: Pick<WalContents, "hardState" | "entries" | "snapshot">) {
    this.#term = hardState.term;
    this.#last = entries.at(-1) ?? snapshot;
  }

  /** True once the member has applied its former log, or entries that supersede it. */
  areKeptBy({ term, state }: Pick<Server, "term"> & { readonly state: Pick<Server["state"], "appliedIndex" | "appliedTerm"> }): boolean {
    return term >= this.#term && (state.appliedIndex >= this.#last.index || state.appliedTerm > this.#last.term);
  }

  /** Describes the promise that this message breaks, if it breaks one. */
  breachIn(message: Message, sender: Parameters<ForgottenPromises["areKeptBy"]>[0]): string | undefined {
    const isVote = (message.type === "vote-request" || (message.type === "vote-response" && message.granted)) && !message.pre;
    if (isVote && message.term <= this.#term) return `votes in term ${message.term}, in which it may have voted already,`;
    if (isVote && !this.areKeptBy(sender)) return `votes without entry ${this.#last.index}, which it had acknowledged,`;
    const follows = message.type === "heartbeat-response" || (message.type === "append-response" && !message.rejected);
    return follows && message.term < this.#term ? `follows the leader of term ${message.term}, which it had left,` : undefined;
  }
}

/**
 * Notices that this member has lost entries that it had acknowledged, for example because its disk
 * was rolled back to a snapshot.
 *
 * A heartbeat carries min(commit index, match index), and the leader resets the match index with
 * each term. So a heartbeat with commit index c > 0 says: "you acknowledged my log up to c in this
 * term". Raft commits the local entries up to c without comparing them.
 *
 * Invariant: a heartbeat commits only entries that are known to be the leader's.
 *
 * A member that has lost entries is healed. It stops with advice instead if the other voters are no
 * quorum, if they all run etcd, or if it was just restored, because healing would undo the restore.
 */
import type { LogIndex, Term } from "../../base/ids.ts";
import type { LogView, Message } from "../../raft/index.ts";
import { firstConflict } from "./compare.ts";

export class RollbackDetector {
  readonly #log: LogView;
  /** The two indexes are of the leader of this term. */
  #term: Term = 0;
  /** The leader holds that this member has acknowledged so much. */
  #acknowledged: LogIndex = 0;
  /** An append has shown since the start that the logs are equal up to here. */
  #verified: LogIndex = 0;

  constructor(log: LogView) {
    this.#log = log;
  }

  /**
   * Describes the loss that the message proves, if any. The message is not of a term before
   * `ownTerm`.
   */
  inspect(message: Message, ownTerm: Term): string | undefined {
    if (message.type !== "heartbeat" && message.type !== "append-request") return undefined;
    const log = this.#log;
    if (message.term !== this.#term) this.reset(message.term);
    if (message.type === "heartbeat") {
      const { commit, term } = message;
      if (commit > log.last) return `this member had acknowledged entry ${commit}, but its log ends at ${log.last}`;
      if (commit > 0 && term > ownTerm) return `this member had acknowledged entries in term ${term}, but its stored term is ${ownTerm}`;
      this.#acknowledged = Math.max(this.#acknowledged, commit);
      return undefined;
    }
    const conflict = this.#acknowledged > log.committed ? firstConflict(log, message, this.#acknowledged) : undefined;
    if (conflict !== undefined) return `this member had acknowledged entry ${conflict}, but its log has an older entry there`;
    if (log.term(message.prevIndex) === message.prevTerm)
      this.#verified = Math.max(this.#verified, message.prevIndex + message.entries.length);
    return undefined;
  }

  /** The inspected message, without a commit index that may cover entries of a former leader. */
  limitCommit(message: Message): Message {
    if (message.type !== "heartbeat") return message;
    const safe = Math.max(this.#verified, this.#log.committed);
    return message.commit <= safe || this.#log.term(message.commit) === message.term ? message : { ...message, commit: safe };
  }

  reset(term: Term): void {
    this.#term = term;
    this.#acknowledged = 0;
    this.#verified = 0;
  }
}

/**
 * H4: a rolled-back member uses the reports of its peers (src/raft/reported-commits.ts). The check runs at
 * each of its votes, so a later loss is excused only if the peers did not respond in time.
 */
import type { MemberId } from "../../../src/base/ids.ts";
import type { Message, RaftStatus, VoteRequest } from "../../../src/raft/index.ts";

/** The reports that one process has received. */
export class ReportedCommits {
  readonly #responded = new Set<MemberId>();
  readonly #requests = new Map<MemberId, VoteRequest>();
  #commit = { index: 0, term: 0 };
  #hasHeardLeader = false;
  #vote: string | undefined;

  received(message: Message): void {
    if (message.type === "heartbeat" || message.type === "append-request") this.#hasHeardLeader = true;
    if (message.type !== "vote-request" && message.type !== "vote-response") return;
    this.#responded.add(message.from);
    if (message.type === "vote-request" && !message.pre) this.#requests.set(message.from, message);
    if (message.commit > this.#commit.index) this.#commit = { index: message.commit, term: message.commitTerm };
  }

  /** Call after each event. Describes the breach, if the member has just voted against the rules. */
  breach({ id, term, vote }: RaftStatus, voters: readonly MemberId[], hasWaited: boolean): string | undefined {
    const before = this.#vote;
    this.#vote = `${term} ${vote}`;
    if (before === undefined || before === this.#vote || vote === 0n) return undefined;
    const silent = voters.filter((voter) => voter !== id && !this.#responded.has(voter));
    if (silent.length > 0 && !hasWaited && !this.#hasHeardLeader) return `votes in term ${term} before its peers had time to respond`;
    const request = this.#requests.get(vote);
    return request?.term === term ? this.#breachBy(request) : undefined;
  }

  #breachBy({ term, lastIndex, lastTerm }: VoteRequest): string | undefined {
    const commit = this.#commit;
    const isBehind = lastTerm < commit.term || (lastTerm === commit.term && lastIndex < commit.index);
    return isBehind ? `votes in term ${term} for a log without entry ${commit.index}, which a peer has committed` : undefined;
  }
}

/**
 * Establishes and stores this member's history identity.
 *
 * Invariant: all members that hold a settled identity for one history hold the same one.
 * - A founder takes it from the first request in its log, which is committed by then.
 * - A member that cannot see that entry adopts the identity of a member whose log it shares.
 * - A leader makes one up only when every member has stated in the leader's term that it has none.
 *   A member that stated so can get one only from this leader or a later one, and a later leader
 *   needs the same statement from this one.
 *
 * So one history never gets two identities, unless every member that holds the first is removed or
 * loses its `identity` file. A majority of another history therefore does not stop a member in the
 * grace period after it has applied its own removal.
 */
import type { LogIndex, MemberId, Term } from "../../base/ids.ts";
import type { Random } from "../../base/random.ts";
import type { LogView, Message } from "../../raft/index.ts";
import {
  entryAt,
  type Fingerprint,
  FOUNDING_TERM,
  fingerprintOf,
  type HistoryIdentity,
  hasEffect,
  type Stamp,
} from "./history-identity.ts";
import { randomHistoryIdentity } from "./new-identity.ts";

export interface OwnIdentityOptions {
  readonly log: LogView;
  readonly random: Random;
  /** As the start found it. */
  readonly historyIdentity: HistoryIdentity | undefined;
  /** Stores it in the background. A member that loses it adopts it again. */
  save(history: HistoryIdentity | undefined): void;
}

export class OwnIdentity {
  readonly #options: OwnIdentityOptions;
  #identity: HistoryIdentity | undefined;
  #recent: Fingerprint | undefined;
  /** Committed entries up to here were searched for `#recent`. */
  #searched: LogIndex = 0;
  /** The last term in which each follower stated that it has no identity. */
  readonly #withoutIn = new Map<MemberId, Term>();

  constructor(options: OwnIdentityOptions) {
    this.#options = options;
    this.#identity = options.historyIdentity;
  }

  /** Undefined when it is unknown. The same object for as long as nothing changes. */
  get current(): HistoryIdentity | undefined {
    const history = this.#identity;
    if (history === undefined || history.settled) return history;
    const { log } = this.#options;
    // A snapshot has replaced the beginning of the log.
    if ((log.term(log.firstIndex() - 1) ?? 0) > FOUNDING_TERM) return undefined;
    if (history.first !== undefined && log.term(history.first.index) === history.first.term) return history;
    const first = firstRequest(log, log.firstIndex(), log.last, FOUNDING_TERM + 1);
    if (first !== history.first) this.#identity = { ...history, first };
    return this.#identity;
  }

  get recent(): Fingerprint | undefined {
    return this.#recent;
  }

  /** Must be called before applied entries are compacted. */
  onApplied(index: LogIndex): void {
    const { log } = this.#options;
    const history = this.current;
    if (history?.settled === false && history.first !== undefined && history.first.index <= index) this.#set({ ...history, settled: true });
    const term = log.term(index) ?? 0;
    if (term > (this.#recent?.term ?? FOUNDING_TERM)) {
      this.#recent = firstRequest(log, Math.max(this.#searched + 1, log.firstIndex()), index, term) ?? this.#recent;
    }
    this.#searched = index;
  }

  /** Raft has accepted this message of the current term. */
  onAccepted(message: Message, { history }: Stamp): void {
    if (this.current !== undefined) return;
    const { type } = message;
    const isAcknowledgement = type === "append-response" && !message.rejected;
    if (history === undefined) {
      if (isAcknowledgement || type === "heartbeat-response") this.#withoutIn.set(message.from, message.term);
    } else if (history.settled && (isAcknowledgement || type === "append-request" || type === "heartbeat" || type === "snapshot")) {
      this.#set(history);
    }
  }

  /** This member leads in `term` and has applied an entry of it, so `others` is complete. */
  onLeading(term: Term, others: readonly MemberId[]): void {
    if (others.every((id) => this.#withoutIn.get(id) === term)) this.#set(randomHistoryIdentity(this.#options.random));
  }

  /** The log is about to be replaced by the leader's state. */
  forgetUnlessSettled(): void {
    if (this.#identity?.settled === false) this.#set(undefined);
  }

  #set(history: HistoryIdentity | undefined): void {
    this.#identity = history;
    this.#withoutIn.clear();
    this.#options.save(history);
  }
}

/** The first entry in [from, to] that has an effect and at least the term `termMin`. */
function firstRequest(log: LogView, from: LogIndex, to: LogIndex, termMin: Term): Fingerprint | undefined {
  for (let index = from; index <= to; index++) {
    const entry = (log.term(index) ?? 0) < termMin ? undefined : entryAt(log, index);
    if (entry !== undefined && hasEffect(entry)) return fingerprintOf(entry);
  }
  return undefined;
}

/**
 * The grants and revocations that are in the leader's log but not applied on the leader yet.
 *
 * A follower can apply and acknowledge an entry before the leader does, so the leader's state alone
 * does not say whether a lease exists. Every acknowledged entry is in the leader's log, however.
 * With this index the leader waits only for the entries about the lease in question.
 */
import type { LeaseId, LogIndex } from "../../base/ids.ts";
import type { Entry } from "../../raft/index.ts";
import { leaseChangedBy } from "../consensus/raft-request.ts";

export class UnappliedLeases {
  /** In ascending order of the index. */
  readonly #lastChange = new Map<LeaseId, LogIndex>();

  /** Must be called before the entries can be committed. */
  appended(entries: readonly Entry[]): void {
    for (const { type, data, index } of entries) {
      const id = type === "normal" ? leaseChangedBy(data) : undefined;
      if (id === undefined) continue;
      this.#lastChange.delete(id);
      this.#lastChange.set(id, index);
    }
  }

  /** The index of the last entry that grants or revokes the lease; 0 if all of them are applied. */
  lastChange(id: LeaseId): LogIndex {
    return this.#lastChange.get(id) ?? 0;
  }

  forgetUpTo(applied: LogIndex): void {
    for (const [id, index] of this.#lastChange) {
      if (index > applied) return;
      this.#lastChange.delete(id);
    }
  }

  clear(): void {
    this.#lastChange.clear();
  }
}

/**
 * Records whether this replica saw the quorum being lost, and its promises not to fail over (ADR
 * 20). A health check may restart it more often than a recovery waits, so it keeps notes on disk.
 *
 * Invariant: a replica that has reported its withdrawal gives no promise, also after a restart,
 * until a later heartbeat has replaced the version of the record for which it withdrew.
 */
import type { ReplicaSite } from "../../joining/recovery.contract.ts";
import { SOME_CLUSTER } from "../../joining/replica-record.ts";
import { mayWithdraw } from "../protocol/in-sync-step.ts";
import { reasonOf } from "./context.ts";
import { type Notes, notesOf, writeNotes } from "./notes.ts";
import type { RecordStore, RecordView } from "./record-store.ts";

/** In a power failure, the machines stop within less than this of each other. */
const OUTLIVED_MS = 3000;
/** The time waited is noted in such steps. A live cluster's record changes sooner. */
const STEP_MS = 6000;

export class QuorumObserver {
  readonly #site: ReplicaSite;
  readonly #store: RecordStore | undefined;
  #hasLeader = false;
  /** When this process lost its leader. */
  #lostMs: number | undefined;
  /** The previous process may have promised just before this one started. */
  #promisedMs: number;
  /** Also if the note was lost, or its write has failed: that may still have taken effect. */
  #mayHaveWithdrawn: boolean;

  constructor(site: ReplicaSite, store: RecordStore | undefined) {
    this.#site = site;
    this.#store = store;
    this.#promisedMs = site.deps.clock.monotonicMs();
    this.#mayHaveWithdrawn = site.file.record.clusters.includes(SOME_CLUSTER) || notesOf(site.file).withdrawnFor !== undefined;
    store?.resume(notesOf(site.file).waited);
  }

  get sawQuorumLoss(): boolean {
    return this.#lostMs !== undefined || notesOf(this.#site.file).sawQuorumLoss === true;
  }

  /** Returns false if it gives no promise. */
  promise(): boolean {
    if (!this.#hasLeader || this.#mayHaveWithdrawn) return false;
    this.#promisedMs = this.#site.deps.clock.monotonicMs();
    return true;
  }

  /** To be called when the leader changes, and about once a second. */
  follow(hasLeader: boolean, hasLease: boolean): void {
    const nowMs = this.#site.deps.clock.monotonicMs();
    if (this.#hasLeader && !hasLeader) {
      this.#lostMs = nowMs;
      this.#store?.restartCount();
    }
    this.#hasLeader = hasLeader;
    // It withdrew after the end of that version's lease, so a valid lease is of a later version.
    if (hasLeader && hasLease) this.#mayHaveWithdrawn = false;
    if (hasLeader) void this.#note({ sawQuorumLoss: undefined, waited: undefined, ...(hasLease && { withdrawnFor: undefined }) });
    else if (nowMs - (this.#lostMs ?? nowMs) >= OUTLIVED_MS) void this.#note({ sawQuorumLoss: true });
  }

  /** For each read of the record without a leader. */
  async onRead({ record, version, staleMs }: RecordView, waitMsMax: number): Promise<void> {
    if (record === undefined || this.#hasLeader) return;
    const steps = Math.floor(Math.min(staleMs, Math.max(record.leaseMs, waitMsMax) + STEP_MS) / STEP_MS);
    const withdraws = mayWithdraw(record, staleMs, this.#site.deps.clock.monotonicMs() - this.#promisedMs);
    this.#mayHaveWithdrawn ||= withdraws;
    const waited = steps === 0 ? undefined : { version, staleMs: steps * STEP_MS };
    await this.#note({ waited, ...(withdraws && { withdrawnFor: record.nonce }) });
  }

  /** A note counts only once it is on disk, so a failure merely delays a recovery. */
  async #note(notes: Notes): Promise<void> {
    const { file, deps } = this.#site;
    if (JSON.stringify({ ...notesOf(file), ...notes }) === JSON.stringify(notesOf(file))) return;
    await writeNotes(file, notes).catch((error: unknown) => deps.logger.warn({ error: reasonOf(error) }, "failed to note the lost quorum"));
  }
}

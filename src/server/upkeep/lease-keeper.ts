/**
 * The leader's work on leases: expiring them through the log, replicating remaining times, renewing. Time is monotonic, and before anything is decided by the
 * clock the member makes sure that it still leads: after a stall its belief may be old (docs/CATALOGUE.md: BL1).
 */

import * as api from "../../api/index.ts";
import { rpcError } from "../../api/rpc-errors.ts";
import type { Ending } from "../../base/abort-listeners.ts";
import type { Clock, Timer } from "../../base/clock.ts";
import { EtcdError } from "../../base/errors.ts";
import type { LeaseId, Term } from "../../base/ids.ts";
import type { Logger } from "../../base/logger.ts";
import { unlessAborted } from "../../base/waiting.ts";
import type { Lessor } from "../../lease/index.ts";
import type { Proposals } from "../consensus/proposals.ts";
import type { RaftDriver } from "../consensus/raft-driver.ts";
import { type RaftRequest, raftRequest } from "../consensus/raft-request.ts";
import { CallDeadline } from "../services/call-deadline.ts";

export interface LeaseKeeperOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly proposals: Proposals;
  lessor(): Lessor;
  isLeader(): boolean;
  term(): Term;
  /** See {@link RaftDriver.stalls}. */
  stalls(): RaftDriver["stalls"];
  /** In whose name leases end where users are enabled: etcd members know no other authority than `root`. */
  authority(): Pick<RaftRequest, "username" | "authRevision">;
  /** Resolves when a quorum has confirmed that this member leads; undefined if it is a quorum by itself. */
  confirmLeadership(signal?: Ending): Promise<void> | undefined;
  readonly electionMs: number;
  readonly requestTimeoutMs: number;
  readonly checkpoint: boolean;
  onExpired?: (count: number) => void;
  onRenewed?: () => void;
}

const SCAN_MS = 500;
const EXPIRED_PER_SCAN = 500;
const REVOKES_IN_FLIGHT = 16;
const CHECKPOINT_MS = 5 * 60_000;
const CHECKPOINT_LEASES = 1000;

export class LeaseKeeper {
  readonly #options: LeaseKeeperOptions;
  #timer: Timer | undefined;
  #stopped = false;
  #inFlight = 0;
  #due: LeaseId[] = [];
  #checkpointing = false;
  /** Stalls up to which a quorum has confirmed the leadership since. */
  #confirmedStalls = 0;
  /** Callers that renew an expired lease wait here for its end. */
  readonly #endWaiters = new Map<LeaseId, (() => void)[]>();

  constructor(options: LeaseKeeperOptions) {
    this.#options = options;
  }

  start(): void {
    this.#timer = this.#options.clock.timer(SCAN_MS, () => this.#scan());
  }

  stop(): void {
    this.#stopped = true;
    this.#timer?.cancel();
    for (const waiters of this.#endWaiters.values()) for (const wake of waiters) wake();
    this.#endWaiters.clear();
  }

  /** The first entry of this leader's term is applied: from now on its clock counts. */
  promote(): void {
    this.#due = [];
    this.#options.lessor().promote(this.#options.clock.monotonicMs(), this.#options.electionMs);
  }

  demote(): void {
    this.#due = [];
    this.#options.lessor().demote();
    this.#wakeAll();
  }

  /** The applier removed a lease. */
  onRevoked(id: LeaseId): void {
    const waiters = this.#endWaiters.get(id);
    if (waiters === undefined) return;
    this.#endWaiters.delete(id);
    for (const wake of waiters) wake();
  }

  /**
   * Renews on the leader. Gives the TTL, 0 when the lease is unknown or has just ended.
   * @throws not-primary-lessor when this member cannot prove that it leads.
   */
  async renew(id: LeaseId, signal: Ending | undefined): Promise<number> {
    const options = this.#options;
    const leading = this.ensureLeading(signal);
    if (leading !== undefined) await leading;
    for (;;) {
      const renewal = options.lessor().renew(id, options.clock.monotonicMs());
      switch (renewal.outcome) {
        case "renewed":
          if (renewal.checkpointed) {
            await this.#clearCheckpoint(id);
            // Revoked while the checkpoint was being cleared: the renewal came too late (docs/CATALOGUE.md: BL2).
            if (!options.lessor().exists(id)) return 0;
          }
          options.onRenewed?.();
          return renewal.ttlSeconds;
        case "unknown":
          return 0;
        case "not-primary":
          throw rpcError("not-primary-lessor");
        case "expired":
          await this.#waitForEnd(id, signal);
          break;
        default:
          renewal satisfies never;
      }
    }
  }

  /** The same at once, for whoever knows that a quorum has confirmed this leader. Undefined for what takes longer, or is no success. */
  renewNow(id: LeaseId): number | undefined {
    const renewal = this.#options.lessor().renew(id, this.#options.clock.monotonicMs());
    if (renewal.outcome !== "renewed" || renewal.checkpointed) return undefined;
    this.#options.onRenewed?.();
    return renewal.ttlSeconds;
  }

  /**
   * Before anything is said by this leader's clock: others may have elected a leader who counts anew, so a quorum has to confirm, after the question has come, that
   * there is none (docs/CATALOGUE.md: BL1). No clock could tell instead: in a suspended machine all of them stand still. Whoever asks meanwhile shares the round.
   * Undefined when that is certain at once. @throws not-primary-lessor when this member does not lead, or cannot prove it.
   */
  ensureLeading(signal: Ending | undefined): Promise<void> | undefined {
    if (!this.#options.isLeader()) throw rpcError("not-primary-lessor");
    const confirmed = this.#confirm(signal);
    return confirmed?.then(this.#stillLeads, notProven);
  }

  readonly #stillLeads = (): void => {
    if (!this.#options.isLeader()) throw rpcError("not-primary-lessor");
  };

  #confirm(signal?: Ending): Promise<void> | undefined {
    const stalls = this.#options.stalls();
    const confirmed = this.#options.confirmLeadership(signal);
    const note = (): void => {
      this.#confirmedStalls = Math.max(this.#confirmedStalls, stalls);
    };
    if (confirmed !== undefined) return confirmed.then(note);
    note();
    return undefined;
  }

  async #clearCheckpoint(id: LeaseId): Promise<void> {
    const body = api.LeaseCheckpointRequest.create({ checkpoints: [api.LeaseCheckpoint.create({ id, remainingTtl: 0 })] });
    await this.#options.proposals.submit(raftRequest("lease-checkpoint", body, { leaderTerm: this.#options.term() }), {});
  }

  async #waitForEnd(id: LeaseId, signal: Ending | undefined): Promise<void> {
    const deadline = new CallDeadline(this.#options.clock, this.#options.requestTimeoutMs, signal);
    let wake = (): void => undefined;
    const ended = new Promise<void>((resolve) => {
      wake = resolve;
    });
    this.#endWaiters.set(id, [...(this.#endWaiters.get(id) ?? []), wake]);
    try {
      await unlessAborted(ended, deadline.signal);
    } finally {
      deadline.done();
      const waiters = this.#endWaiters.get(id)?.filter((one) => one !== wake) ?? [];
      if (waiters.length === 0) this.#endWaiters.delete(id);
      else this.#endWaiters.set(id, waiters);
    }
  }

  #wakeAll(): void {
    for (const waiters of [...this.#endWaiters.values()]) for (const wake of waiters) wake();
  }

  #scan(): void {
    if (this.#stopped) return;
    this.#timer = this.#options.clock.timer(SCAN_MS, () => this.#scan());
    const options = this.#options;
    const lessor = options.lessor();
    if (!lessor.primary || !options.isLeader()) return;
    const now = options.clock.monotonicMs();
    if (this.#due.length === 0) this.#due = lessor.expired(now, EXPIRED_PER_SCAN, options.requestTimeoutMs);
    this.#revokeDue();
    if (options.checkpoint && !this.#checkpointing) this.#checkpointSome(now);
  }

  #revokeDue(): void {
    while (this.#due.length > 0 && this.#inFlight < REVOKES_IN_FLIGHT && !this.#stopped) {
      const id = this.#due.shift() as LeaseId;
      this.#inFlight++;
      this.#revoke(id).then(
        () => {
          this.#inFlight--;
          this.#revokeDue();
        },
        (error: unknown) => {
          this.#inFlight--;
          // The lessor offers it again after the request timeout.
          this.#options.logger.warn({ lease: id.toString(16), error: String(error) }, "failed to revoke lease");
          this.#revokeDue();
        },
      );
    }
  }

  async #revoke(id: LeaseId): Promise<void> {
    const options = this.#options;
    const term = options.term();
    if (options.stalls() !== this.#confirmedStalls) {
      await this.#confirm();
      if (!options.isLeader() || options.term() !== term) return;
    }
    // Renewed while the leadership was being confirmed, or gone.
    const remaining = options.lessor().remainingMs(id, options.clock.monotonicMs());
    if (remaining === undefined || remaining > 0) return;
    try {
      const request = raftRequest("lease-revoke", api.LeaseRevokeRequest.create({ id }), { leaderTerm: term });
      await options.proposals.submit(Object.assign(request, options.authority()), {}, "urgent");
      options.onExpired?.(1);
    } catch (error) {
      if (EtcdError.is(error) && error.reason === "lease-not-found") return;
      throw error;
    }
  }

  #checkpointSome(now: number): void {
    const items = this.#options.lessor().checkpointsDue(now, CHECKPOINT_MS, CHECKPOINT_LEASES);
    if (items.length === 0) return;
    this.#checkpointing = true;
    const checkpoints = items.map((item) => api.LeaseCheckpoint.create({ id: item.id, remainingTtl: item.remainingTtlSeconds }));
    const body = api.LeaseCheckpointRequest.create({ checkpoints });
    this.#options.proposals.submit(raftRequest("lease-checkpoint", body, { leaderTerm: this.#options.term() }), {}).then(
      () => {
        this.#checkpointing = false;
      },
      (error: unknown) => {
        this.#checkpointing = false;
        this.#options.logger.warn({ error: String(error) }, "failed to checkpoint leases");
      },
    );
  }
}

function notProven(error: unknown): never {
  throw rpcError("not-primary-lessor", { cause: error });
}

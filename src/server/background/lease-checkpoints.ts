/**
 * Replicates the remaining TTLs of leases, and clears them for keep-alives.
 *
 * Invariant: before a keep-alive is acknowledged, every checkpoint that was computed before it is
 * followed by a clearing entry in the log. A later leader can therefore trust a checkpoint.
 *
 * The leader checkpoints a lease that is inherited, or idle for half of its TTL or five minutes.
 * The next keep-alive then needs a log write.
 */
import * as api from "../../api/index.ts";
import type { Clock } from "../../base/clock.ts";
import type { LeaseId, Term } from "../../base/ids.ts";
import type { Logger } from "../../base/logger.ts";
import type { LeaseCheckpointItem, Lessor } from "../../lease/index.ts";
import type { CallContext } from "../calls/services.contract.ts";
import type { Proposals } from "../consensus/proposals.ts";
import { raftRequest } from "../consensus/raft-request.ts";

export interface LeaseCheckpointsOptions {
  readonly clock: Pick<Clock, "monotonicMs">;
  readonly logger: Pick<Logger, "warn">;
  readonly proposals: Pick<Proposals, "submit" | "retryWaiting">;
  readonly lessor: Pick<Lessor, "size" | "deadlineCount" | "grantedTtl">;
  readonly term: Term;
  /** How long the first entry of the term took. */
  readonly commitMs: number;
}

const BATCH_MAX = 1000;
/** A stream runs about 512 keep-alives concurrently, and each may wait for two commits. */
const CLEARS_PER_COMMIT = 256;

/** Serves one term of a leader. */
export class LeaseCheckpoints {
  readonly #options: LeaseCheckpointsOptions;
  /** The leases of a batch that may still be applied. */
  readonly #pending = new Set<LeaseId>();
  #isProposing = false;
  #commitMs: number;

  constructor(options: LeaseCheckpointsOptions) {
    this.#options = options;
    this.#commitMs = options.commitMs;
  }

  isPending(id: LeaseId): boolean {
    return this.#pending.has(id);
  }

  /** Proposes the next batch, unless one is under way. Never rejects. */
  async proposeDue(due: (limit: number) => readonly LeaseCheckpointItem[]): Promise<void> {
    if (this.#isProposing) return;
    const { clock, logger } = this.#options;
    // A batch that failed may be in the log. Its outcome is settled once an empty one is applied.
    const wanted = this.#pending.size > 0 ? [] : due(BATCH_MAX);
    if (wanted.length === 0 && this.#pending.size === 0) return;
    // If no item is left, the empty batch measures the commit time again.
    const items = wanted.filter((item) => item.remainingTtlSeconds === 0 || this.#canClearInTime(item.id));
    for (const { id } of items) this.#pending.add(id);
    this.#isProposing = true;
    const startedMs = clock.monotonicMs();
    try {
      await this.#submit(items, {});
      this.#pending.clear();
    } catch (error) {
      if (!api.isRpcError(error, "not-leader") && !api.isRpcError(error, "server-stopped"))
        logger.warn({ error: String(error) }, "failed to checkpoint leases");
    } finally {
      this.#commitMs = clock.monotonicMs() - startedMs;
      this.#isProposing = false;
    }
  }

  /** With `deadlineMs`, the entry also moves the lease's stored deadline. */
  clear(id: LeaseId, context: CallContext, deadlineMs = 0): Promise<unknown> {
    // A batch that was queued during a failed leadership transfer must enter the log first.
    if (this.#pending.has(id)) this.#options.proposals.retryWaiting();
    return this.#submit([{ id, remainingTtlSeconds: 0 }], context, deadlineMs);
  }

  /**
   * One stream may carry the keep-alives of all leases. If clearing their checkpoints would take
   * longer than the client's keep-alive interval, live leases would expire in its queue.
   */
  #canClearInTime(id: LeaseId): boolean {
    const { lessor } = this.#options;
    const queuedMs = Math.floor((lessor.size - lessor.deadlineCount) / CLEARS_PER_COMMIT) * this.#commitMs;
    return queuedMs <= ((lessor.grantedTtl(id) ?? 0) * 1000) / 3;
  }

  /** Urgent, because an overload of writes must not fail keep-alives. */
  #submit(items: readonly LeaseCheckpointItem[], context: CallContext, deadlineMs = 0): Promise<unknown> {
    const { proposals, term } = this.#options;
    const checkpoints = items.map(({ id, remainingTtlSeconds }) => ({ id, remainingTtl: remainingTtlSeconds }));
    return proposals.submit(raftRequest("lease-checkpoint", { checkpoints }, { leaderTerm: term, deadlineMs }), context, "urgent");
  }
}

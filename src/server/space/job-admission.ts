/**
 * Rejects new jobs of work queues before the store is full. A worker needs space to claim a job, so
 * a backlog that raised the NOSPACE alarm could never drain. As in space-guard.ts, this decides only
 * whether a request is proposed.
 */
import type * as api from "../../api/index.ts";
import { abortError, rpcError } from "../../api/rpc-errors.ts";
import { pause } from "../../base/async/waiting.ts";
import { utf8Text } from "../../base/bytes/bytes.ts";
import type { Clock } from "../../base/clock.ts";
import { jobKeyOf } from "../../base/undo-rule.ts";

/** Of the quota and the memory. Autopilot compacts before this share. */
const JOBS_SHARE = 0.85;
/** Smaller requests cannot overshoot much, so they are inspected only under pressure. */
const LARGE_SHARE = 1 / 1000;
const POLL_MS = 50;
const POLLS_MAX = 100;

export interface JobSpace {
  readonly clock: Clock;
  readonly quotaBytes: number;
  usedBytes(): number;
  memoryShare(): number;
  /** Starts a compaction if that helps. False if none is running or will start. */
  mayBeFreed(costBytes: number): Promise<boolean>;
}

export class JobAdmission {
  readonly #space: JobSpace;
  /** Of the jobs that are admitted but not yet applied. */
  #pendingBytes = 0;

  constructor(space: JobSpace) {
    this.#space = space;
  }

  /** A transaction that finishes a job is never limited, even if it adds others. */
  concerns(request: api.TxnRequest, costBytes: number): boolean {
    if (costBytes < this.#space.quotaBytes * LARGE_SHARE && this.#fits(costBytes)) return false;
    const ops = opsOf(request);
    return ops.some((op) => folderOf(op.requestPut) === "jobs") && !ops.some((op) => folderOf(op.requestDeleteRange) === "active");
  }

  /** @throws no-space, without raising the alarm */
  async run<T>(costBytes: number, signal: AbortSignal | undefined, propose: () => Promise<T>): Promise<T> {
    for (let polls = 0; !this.#fits(costBytes); polls += 1) {
      if (polls === POLLS_MAX || !(this.#pendingBytes > 0 || (await this.#space.mayBeFreed(costBytes)))) throw rpcError("no-space");
      await pause(this.#space.clock, POLL_MS, signal, abortError);
    }
    this.#pendingBytes += costBytes;
    try {
      return await propose();
    } finally {
      this.#pendingBytes -= costBytes;
    }
  }

  #fits(costBytes: number): boolean {
    const { quotaBytes, usedBytes, memoryShare } = this.#space;
    return usedBytes() + this.#pendingBytes + costBytes < quotaBytes * JOBS_SHARE && memoryShare() < JOBS_SHARE;
  }
}

function opsOf({ success, failure }: api.TxnRequest): api.RequestOp[] {
  return [...success, ...failure].flatMap((op) => (op.requestTxn === undefined ? op : opsOf(op.requestTxn)));
}

function folderOf(request: { readonly key: Uint8Array } | undefined): string | undefined {
  return request && jobKeyOf(utf8Text(request.key))?.folder;
}

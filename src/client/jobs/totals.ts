/**
 * Adds a worker's completed jobs and their run times to the queue's totals, which the metrics show.
 * It writes once a second, because a write for each job would slow the queue down.
 */
import type { Timer } from "../../base/clock.ts";
import { QUEUE_KEYS } from "../../layouts/job-folders.ts";
import { CONFLICT, untilNoConflict } from "../concurrency/contention.ts";
import { decodeRecord, encodeRecord, type RecordClient } from "../concurrency/records.ts";
import { compare, op } from "../kv/txn.ts";
import type { QueueLayout } from "./layout.ts";

const FLUSH_MS = 1000;

interface TotalsRecord {
  count: number;
  ms: number;
}

export class Totals {
  readonly #client: RecordClient;
  readonly #key: string;
  #unwritten: TotalsRecord = { count: 0, ms: 0 };
  #timer: Timer | undefined;
  #writing: Promise<unknown> | undefined;
  #isStopped = false;

  constructor(client: RecordClient, layout: QueueLayout) {
    this.#client = client;
    this.#key = layout.prefix + QUEUE_KEYS.totals;
  }

  add(runMs: number): void {
    const { clock } = this.#client;
    this.#unwritten.count += 1;
    this.#unwritten.ms += runMs;
    if (!this.#isStopped) this.#timer ??= (clock.background ?? clock).timer(FLUSH_MS, () => void this.flush());
  }

  /** After this, only {@link flush} writes. */
  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
  }

  /** The totals only feed metrics, so a failed write is not retried. Never rejects. */
  async flush(): Promise<void> {
    const added = this.#unwritten;
    this.#unwritten = { count: 0, ms: 0 };
    this.#timer = undefined;
    if (added.count > 0) this.#writing = this.#write(added).catch(() => undefined);
    await this.#writing;
  }

  #write(added: TotalsRecord): Promise<void> {
    return untilNoConflict<void>(this.#client, this.#key, { timeoutMs: FLUSH_MS }, async (call) => {
      const stored = await this.#client.get(this.#key, call.options());
      const { count, ms } = stored === undefined ? {} : decodeRecord<TotalsRecord>(stored.value);
      const sum: TotalsRecord = { count: (Number(count) || 0) + added.count, ms: (Number(ms) || 0) + added.ms };
      const txn = this.#client.txn().if(compare.modRevision(this.#key, "=", stored?.modRevision ?? 0));
      return (await txn.do(op.put(this.#key, encodeRecord(sum))).commit(call.options())).succeeded ? undefined : CONFLICT;
    });
  }
}

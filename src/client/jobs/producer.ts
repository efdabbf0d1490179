/**
 * Adds jobs, each at most once.
 *
 * A job's own key cannot show whether a request with a lost response was applied, because a worker
 * may have finished the job since. Each transaction therefore also creates a receipt, and does
 * nothing if that exists. The receipt has a lease. A request that arrives after the receipt has
 * expired names the same lease, so the cluster rejects it. For a caller that wants to know whether
 * its job was a duplicate, a key under the receipt records that.
 */

import { isRpcError, rpcError } from "../../api/index.ts";
import { EMPTY_BYTES } from "../../base/bytes/bytes.ts";
import { Batcher } from "../concurrency/batcher.ts";
import { untilAnswered } from "../concurrency/outages.ts";
import type { RecordClient } from "../concurrency/records.ts";
import { Deadline } from "../deadline.ts";
import { mayHaveHappened } from "../errors.ts";
import type { RangeResult } from "../kv/results.ts";
import { compare, type Op, op, type TxnOp } from "../kv/txn.ts";
import { ExpiringLeases } from "../leases/expiring-leases.ts";
import { randomName } from "../random.ts";
import { dueTime } from "./due-time.ts";
import type { JobInput } from "./job-input.ts";
import type { ReadyRecord } from "./job-record.ts";
import { idWithPosition, ORDERS, type QueueLayout, sortableOrder } from "./layout.ts";

/** With the receipt and nested operations, this fits the default limit of 128 operations. */
const BATCH_OPS_MAX = 120;
const BATCH_BYTES_MAX = 512 * 1024;
/** How long a batch is retried during an outage. */
const TIMEOUT_MS = 15_000;
const ID_TIME_DIGITS = 9;
const RECEIPT_LIFETIME = { ttlSeconds: 30, slackSeconds: 30 };

export interface NewJob {
  readonly id: string;
  /** Adds the job, unless its ID is in use. */
  readonly operation: TxnOp;
  readonly bytes: number;
}

/** The jobs with the same ID that are reported. "skip": the ID is generated, so there are none. */
export type DuplicateCheck = "skip" | "dead" | "any";

interface Addition extends NewJob {
  readonly check: DuplicateCheck;
}

export class Producer {
  readonly #client: RecordClient;
  readonly #layout: QueueLayout;
  readonly #leases: ExpiringLeases;
  readonly #batcher: Batcher<Addition, boolean>;
  /** Makes this producer's IDs unique. */
  readonly #name = randomName();
  #receipts = 0;
  #lastMs = 0;
  #order = 0;
  /** The time of the last job. It never decreases, unlike the clock. */
  #steadyMs = 0;
  /** Counts the jobs. Together with `#steadyMs`, it is unique and increases. */
  #sequence = 0;

  constructor(client: RecordClient, layout: QueueLayout) {
    this.#client = client;
    this.#layout = layout;
    this.#leases = new ExpiringLeases(client.leases, client.clock);
    this.#batcher = new Batcher({
      share: ({ operation, bytes, check }) =>
        Math.max((check === "skip" ? operation.do.length : check === "dead" ? 2 : 1) / BATCH_OPS_MAX, bytes / BATCH_BYTES_MAX),
      send: (additions) => this.#send(additions),
      clock: client.clock,
    });
  }

  /**
   * Jobs without a delay sort in the order of the calls, as do jobs for the same date.
   * @param mayRepeatId the job gets a hint, which replaces the abort of an earlier job with its ID
   */
  job(payload: Uint8Array, input: JobInput, mayRepeatId = input.id !== undefined): NewJob {
    const nowMs = Math.floor(this.#client.clock.wallMs());
    const dueAt = dueTime(input, nowMs);
    const isDelayed = dueAt > nowMs;
    this.#sequence = (this.#sequence + 1) % ORDERS;
    this.#steadyMs = Math.max(nowMs, this.#steadyMs + (this.#sequence === 0 ? 1 : 0));
    const readyKey =
      input.line === undefined ? this.#keyWithoutLine(input, dueAt, nowMs) : this.#keyInLine(input, input.line, dueAt, isDelayed);
    const isHinted = mayRepeatId || input.line !== undefined;
    const record: ReadyRecord = { attempt: 0, failures: 0, createdAt: nowMs, metadata: input.metadata };
    return { id: this.#layout.idOf(readyKey), operation: this.#layout.add(payload, readyKey, record, isHinted), bytes: payload.length };
  }

  /** Returns false if the job was a duplicate of a job that `check` reports. */
  add(job: NewJob, check: DuplicateCheck): Promise<boolean> {
    return this.#batcher.submit({ id: job.id, operation: job.operation, bytes: job.bytes, check });
  }

  #keyWithoutLine({ id, runAt }: JobInput, dueAt: number, nowMs: number): string {
    this.#order = nowMs === this.#lastMs ? this.#order + 1 : 0;
    this.#lastMs = nowMs;
    // Jobs for a date get the same due time in different milliseconds.
    const order = runAt !== undefined && dueAt > nowMs ? this.#sequence : this.#order;
    return this.#layout.readyKey(id ?? idWithPosition(this.#generatedId(), dueAt, order), dueAt, order);
  }

  #keyInLine({ id = this.#generatedId(), ordered }: JobInput, line: string, dueAt: number, isDelayed: boolean): string {
    if (ordered) return this.#layout.unsortedKey(id, this.#steadyMs, this.#sequence, line);
    return this.#layout.readyKey(id, isDelayed ? dueAt : this.#steadyMs, this.#sequence, line, isDelayed);
  }

  /** IDs sort in the order of the jobs, because dead letters are listed and retried by ID. */
  #generatedId(): string {
    return `${this.#steadyMs.toString(36).padStart(ID_TIME_DIGITS, "0")}${sortableOrder(this.#sequence)}-${this.#name}`;
  }

  async #send(additions: readonly Addition[]): Promise<boolean[]> {
    const { clock } = this.#client;
    this.#receipts += 1;
    const receipt = `${this.#layout.prefix}added/${this.#name}-${this.#receipts.toString(36)}`;
    const deadline = new Deadline(clock, TIMEOUT_MS, undefined);
    const duplicateKey = (index: number): string => `${receipt}/${index}`;
    const operationsOf = ({ id, operation, check }: Addition, index: number, lease: bigint | undefined): readonly Op[] => {
      if (check === "skip") return operation.do as Op[];
      const report = op.put(duplicateKey(index), EMPTY_BYTES, { lease });
      if (check === "any") return [{ ...operation, else: [report] }];
      // Beside the addition, because nesting it would need a higher limit on operations.
      return [operation, op.txn({ if: this.#layout.isNotDead(id), else: [report] })];
    };
    const reports = additions.some(({ check }) => check !== "skip");
    // Read in the same request, because the keys expire.
    const readDuplicates = reports ? [op.range(`${receipt}/`, { prefix: true })] : [];
    const outcomes = (results: readonly unknown[]): boolean[] => {
      const duplicates = new Set(reports ? (results.at(-1) as RangeResult<Uint8Array>).kvs.map(({ key }) => key) : []);
      return additions.map((_, index) => !reports || !duplicates.has(duplicateKey(index)));
    };
    let uncertain = false;
    const commit = (lease: bigint | undefined): Promise<boolean[]> => {
      const operations = additions.flatMap((addition, index) => operationsOf(addition, index, lease)) as Op<never, never>[];
      const txn = this.#client
        .txn()
        .if(compare.absent(receipt))
        .do(op.put(receipt, EMPTY_BYTES, { lease }), ...operations, ...readDuplicates)
        .else(...readDuplicates);
      return untilAnswered(clock, deadline.signal, async (options) => {
        try {
          return outcomes((await txn.commit(options)).results);
        } catch (error) {
          // Without the receipt, another attempt could add the jobs a second time.
          if (uncertain && isRpcError(error, "lease-not-found")) throw rpcError("canceled", { cause: error });
          // The rejection of a retry does not show that the jobs were not added.
          if (uncertain && isRpcError(error, "no-space")) {
            const read = this.#client.txn().if(compare.exists(receipt));
            const { succeeded, results } = await read.do(...readDuplicates).commit(options);
            if (succeeded) return outcomes(results);
          }
          uncertain ||= mayHaveHappened(error);
          throw error;
        }
      });
    };
    try {
      return await untilAnswered(clock, deadline.signal, (options) =>
        this.#leases.use([RECEIPT_LIFETIME], options, ([lease]) => commit(lease)),
      );
    } finally {
      deadline.done();
    }
  }
}

/**
 * Adds jobs, each at most once.
 *
 * A job's own key cannot show whether a request with a lost response was applied, because a worker
 * may have finished the job since. Each transaction therefore also creates a receipt, and does
 * nothing if that exists. The receipt has a lease. A request that arrives after the receipt has
 * expired names the same lease, so the cluster rejects it.
 */

import { isRpcError, rpcError } from "../../../api/index.ts";
import { EMPTY_BYTES } from "../../../base/bytes/bytes.ts";
import { Deadline } from "../../deadline.ts";
import { mayHaveHappened } from "../../errors.ts";
import { ExpiringLeases } from "../../expiring-leases.ts";
import { randomName } from "../../random.ts";
import { compare, type Op, op, type TxnOp } from "../../txn.ts";
import { Batcher } from "../batcher.ts";
import { untilAnswered } from "../outages.ts";
import type { RecordClient } from "../records.ts";
import type { QueueLayout } from "./layout.ts";

/** With the receipt and nested operations, this fits the default limit of 128 operations. */
const BATCH_OPS_MAX = 120;
const BATCH_BYTES_MAX = 512 * 1024;
/** How long a batch is retried during an outage. */
const TIMEOUT_MS = 15_000;
const RECEIPT_LIFETIME = { ttlSeconds: 30, slackSeconds: 30 };

interface Addition {
  readonly ops: readonly Op<never, never>[];
  readonly bytes: number;
}

export class Producer {
  readonly #client: RecordClient;
  readonly #layout: QueueLayout;
  readonly #leases: ExpiringLeases;
  readonly #batcher: Batcher<Addition, undefined>;
  /** Makes this producer's IDs unique. */
  readonly #name = randomName();
  #ids = 0;
  #lastMs = 0;
  #order = 0;

  constructor(client: RecordClient, layout: QueueLayout) {
    this.#client = client;
    this.#layout = layout;
    this.#leases = new ExpiringLeases(client.leases, client.clock);
    this.#batcher = new Batcher({
      share: ({ ops, bytes }) => Math.max(ops.length / BATCH_OPS_MAX, bytes / BATCH_BYTES_MAX),
      send: (additions) => this.#send(additions),
      clock: client.clock,
    });
  }

  newId(): string {
    this.#ids += 1;
    return `${this.#name}-${this.#ids.toString(36)}`;
  }

  /** Returns the operation that adds a job. Jobs without a delay sort in the order of the calls. */
  operation(id: string, payload: Uint8Array, delayMs: number): TxnOp {
    const nowMs = Math.floor(this.#client.clock.wallMs());
    this.#order = nowMs === this.#lastMs ? this.#order + 1 : 0;
    this.#lastMs = nowMs;
    return this.#layout.add(id, payload, nowMs + delayMs, this.#order, delayMs > 0);
  }

  /** @param isNew the ID comes from {@link newId}, so the check for a duplicate can be left out */
  add(id: string, isNew: boolean, payload: Uint8Array, delayMs: number): Promise<void> {
    const operation = this.operation(id, payload, delayMs);
    return this.#batcher.submit({ ops: isNew ? (operation.do as Op<never, never>[]) : [operation], bytes: payload.length });
  }

  async #send(additions: readonly Addition[]): Promise<undefined[]> {
    const { clock } = this.#client;
    const receipt = `${this.#layout.prefix}added/${this.newId()}`;
    const deadline = new Deadline(clock, TIMEOUT_MS, undefined);
    const operations = additions.flatMap(({ ops }) => ops);
    let uncertain = false;
    const commit = (lease: bigint | undefined): Promise<unknown> => {
      const txn = this.#client
        .txn()
        .if(compare.absent(receipt))
        .do(op.put(receipt, EMPTY_BYTES, { lease }), ...operations);
      return untilAnswered(clock, deadline.signal, (options) =>
        txn.commit(options).catch(async (error: unknown) => {
          // Without the receipt, another attempt could add the jobs a second time.
          if (uncertain && isRpcError(error, "lease-not-found")) throw rpcError("canceled", { cause: error });
          // The rejection of a retry does not show that the jobs were not added.
          if (uncertain && isRpcError(error, "no-space") && (await this.#client.get(receipt, options)) !== undefined) return;
          uncertain ||= mayHaveHappened(error);
          throw error;
        }),
      );
    };
    try {
      await untilAnswered(clock, deadline.signal, (options) => this.#leases.use([RECEIPT_LIFETIME], options, ([lease]) => commit(lease)));
      return [];
    } finally {
      deadline.done();
    }
  }
}

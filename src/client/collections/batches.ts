import { isRpcError } from "../../api/index.ts";
import { StmConflictError } from "../concurrency/errors.ts";
import type { RecordClient } from "../concurrency/records.ts";
import { stm } from "../stm/stm.ts";
import { type AnyTransaction, StmScope } from "../stm/stm-scope.ts";

/** The default of `--max-txn-ops`, less the operations that a batch needs besides its records. */
const OPERATIONS_MAX = 124;
/** A record takes at least two comparisons. */
const SIZE_MAX = 60;
const ATTEMPTS_MAX = 2;

/**
 * Runs transactions over as many records as the server allows, and as concurrent writes let
 * through.
 */
export class Batches {
  readonly #client: RecordClient;
  readonly #signal: AbortSignal | undefined;
  #size = SIZE_MAX;
  #sizeMax = SIZE_MAX;

  constructor(client: RecordClient, signal: AbortSignal | undefined) {
    this.#client = client;
    this.#signal = signal;
  }

  /** Of the next batch. */
  get size(): number {
    return this.#size;
  }

  /** `batch` handles at most `size` records. */
  async next<Result>(batch: (transaction: AnyTransaction, size: number) => Promise<Result>): Promise<Result> {
    for (;;) {
      const size = this.#size;
      const options = { isolation: "serializable", signal: this.#signal, attemptsMax: size === 1 ? undefined : ATTEMPTS_MAX } as const;
      let operations = 0;
      const run = async (transaction: AnyTransaction): Promise<Result> => {
        const result = await batch(transaction, size);
        operations = new StmScope(transaction, this.#client).attempt.operationCount;
        return result;
      };
      try {
        const { value } = await stm(this.#client, run, options);
        this.#size = Math.min(this.#sizeMax, 2 * size);
        return value;
      } catch (error) {
        const hasTooManyOps = [error, (error as Error | undefined)?.cause].some((one) => isRpcError(one, "too-many-ops"));
        const isTooLarge =
          isRpcError(error, "request-too-large") || (error as { reason?: string } | undefined)?.reason === "message-too-large";
        if (size === 1 || !(hasTooManyOps || isTooLarge || error instanceof StmConflictError)) throw error;
        const isAboveDefault = hasTooManyOps && operations > OPERATIONS_MAX;
        this.#size = isAboveDefault ? Math.max(1, Math.floor((size * OPERATIONS_MAX) / operations)) : size >> 1;
        if (hasTooManyOps) this.#sizeMax = this.#size;
      }
    }
  }
}

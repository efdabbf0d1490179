/** A barrier with the same key layout as etcd's recipe: it is held while its key exists. */

import type { EtcdClient } from "../client.ts";
import { BarrierHeldError } from "../concurrency/errors.ts";
import { despiteOutages } from "../concurrency/outages.ts";
import type { WaitOptions } from "../concurrency/session.ts";
import { type CallOptions, Deadline } from "../deadline.ts";
import { compare, op } from "../kv/txn.ts";
import { WAIT_OPTIONS } from "../option-names.ts";
import { untilDeleted } from "./claim.ts";

/**
 * Blocks waiters until any client releases it. It has no lease, so it stays held even if the client
 * that held it exits.
 */
export class Barrier {
  readonly name: string;
  readonly #client: EtcdClient<Uint8Array, Uint8Array>;

  constructor(client: Pick<EtcdClient, "raw">, name: string) {
    this.#client = client.raw();
    this.name = name;
  }

  /**
   * Holds the barrier.
   * @throws BarrierHeldError if it is already held
   */
  async hold(options?: CallOptions): Promise<void> {
    const { succeeded } = await this.#client
      .txn()
      .if(compare.version(this.name, "=", 0))
      .do(op.put(this.name, new Uint8Array(0)))
      .commit(options);
    if (!succeeded) throw new BarrierHeldError(this.name);
  }

  /** Releases the barrier and unblocks all waiters. */
  async release(options?: CallOptions): Promise<void> {
    await this.#client.delete(this.name, { prefix: false, retry: "always", ...options });
  }

  /**
   * Resolves when the barrier is not held.
   * @throws `canceled`, `deadline-exceeded`
   */
  async wait(options?: WaitOptions): Promise<void> {
    WAIT_OPTIONS.check("wait", options);
    const deadline = new Deadline(this.#client.clock, options?.timeoutMs ?? 0, options?.signal, this.#client.failure);
    const { signal } = deadline;
    try {
      for (;;) {
        const { kvs, revision } = await despiteOutages(this.#client.clock, signal, () =>
          this.#client.range(this.name, { prefix: false, signal }),
        );
        if (kvs.length === 0) return;
        await untilDeleted({ raw: this.#client }, this.name, revision + 1, signal);
      }
    } catch (error) {
      throw deadline.error ?? error;
    } finally {
      deadline.done();
    }
  }
}

/**
 * Limits the deletion of inherited data, for which no memory is reserved (`reserve-exemption.ts`).
 * A deleted key takes more memory than a live one until it is compacted, also after a restart.
 * Deleting is also the only way to free memory, so deletions may exceed the limit by an allowance.
 *
 * Invariants:
 * 1. A deletion that does not fit is admitted only if it stays within the allowance, together with
 *    the pending deletions and the deleted keys that a compaction would remove.
 * 2. Small deletions, such as those of locks and jobs, pass whenever memory admits writes.
 * 3. A compaction at the current revision frees the allowance, so the data can always be deleted.
 *
 * The guard sees these deletions only once they are applied: those of leases, of other members'
 * clients, and of requests that have timed out.
 */
import type { DeleteRangeRequest, TxnRequest } from "../../api/index.ts";
import { EtcdError, GrpcCode } from "../../base/errors.ts";
import type { MemoryGauge } from "../../base/memory-gauge.ts";
import type { MemberBase } from "../member/parts.ts";
import { deletionBytes } from "./footprint.ts";
import { shareOf } from "./pressure.ts";
import type { ReserveExemption } from "./reserve-exemption.ts";

/** A share of the limit: a quarter of the gauge's headroom. */
const ALLOWANCE_SHARE = 1 / 16;
/**
 * The advice leaves a part for other clients, and one for the previous deletion: a compaction keeps
 * the deleted keys of its own revision.
 */
const PARTS_PER_ALLOWANCE = 3;
const SMALL_BYTES = 32 * 1024;

export class DeletionGuard {
  readonly #member: MemberBase;
  readonly #exemption: ReserveExemption;
  readonly #isMemoryShort: () => boolean;
  /** The number of keys that admitted requests without a response will delete. */
  #pendingKeys = 0;

  constructor(member: MemberBase, exemption: ReserveExemption, isMemoryShort: () => boolean) {
    this.#member = member;
    this.#exemption = exemption;
    this.#isMemoryShort = isMemoryShort;
  }

  /** Calls `propose`. @throws deletion-too-large if the request could exhaust the memory */
  run<Response>(request: DeleteRangeRequest | TxnRequest, propose: () => Promise<Response>): Promise<Response> {
    const { deps, state } = this.#member;
    const keys = this.#exemption.isActive ? state.store.keysDeletedBy(request) : 0;
    if (keys === 0 || deps.memory === undefined) return propose();
    const isSmall = keys === 1 || deletionBytes(state.store, keys) <= SMALL_BYTES;
    if (!isSmall || this.#isMemoryShort()) this.#requireMemory(deps.memory, this.#pendingKeys + keys);
    const response = propose();
    this.#pendingKeys += keys;
    return response.finally(() => {
      this.#pendingKeys -= keys;
    });
  }

  #requireMemory(gauge: MemoryGauge, keys: number): void {
    const { store } = this.#member.state;
    const reading = gauge.read({ heapBytes: 0, bufferBytes: deletionBytes(store, keys) });
    // Deletions take no heap, which an embedding program may keep nearly full.
    if (reading.kind === "heap" || shareOf(reading) <= 1 + ALLOWANCE_SHARE) return;
    const allowance = Math.max(1, Math.floor((reading.limitBytes * ALLOWANCE_SHARE) / deletionBytes(store, 1)));
    const deletedKeys = store.indexSize.size - store.indexSize.live - store.retainedDeletions.keys;
    if (deletedKeys + keys <= allowance) return;
    throw new EtcdError(
      "deletion-too-large",
      GrpcCode.ResourceExhausted,
      "holdfast: this deletion would exhaust the memory; give the members more memory, or delete smaller ranges: " +
        `run "compaction --physical" at the current revision, delete up to ${Math.ceil(allowance / PARTS_PER_ALLOWANCE)} keys, and repeat`,
    );
  }
}

/**
 * Limits the deletion of inherited data, for which no memory is reserved (`reserve-exemption.ts`).
 * A deleted key takes more memory than a live one until it is compacted, also after a restart.
 *
 * Invariants:
 * 1. Deletions that do not fit add at most one allowance between two compactions, however they are
 *    split into requests to this member.
 * 2. After a compaction at the current revision, a whole allowance is available. The data can
 *    therefore always be deleted.
 */
import type { DeleteRangeRequest, TxnRequest } from "../../api/index.ts";
import { EtcdError, GrpcCode } from "../../base/errors.ts";
import type { MemoryGauge } from "../../base/memory-gauge.ts";
import type { MemberBase } from "../parts.ts";
import { deletionBytes } from "./footprint.ts";
import { shareOf } from "./pressure.ts";
import type { ReserveExemption } from "./reserve-exemption.ts";

/**
 * A share of the limit: a quarter of the gauge's headroom. A compaction keeps the deletions of its
 * own revision, so two allowances can be in use.
 */
const ALLOWANCE_SHARE = 1 / 16;

export class DeletionGuard {
  readonly #member: MemberBase;
  readonly #exemption: ReserveExemption;
  /** Of the requests that are admitted and have no response yet. */
  #pendingKeys = 0;

  constructor(member: MemberBase, exemption: ReserveExemption) {
    this.#member = member;
    this.#exemption = exemption;
  }

  /** Calls `propose`. @throws instead, if the request's deletions could exhaust the memory */
  run<Response>(request: DeleteRangeRequest | TxnRequest, propose: () => Promise<Response>): Promise<Response> {
    const { deps, state } = this.#member;
    const keys = this.#exemption.isActive ? state.store.keysDeletedBy(request) : 0;
    if (keys === 0 || deps.memory === undefined) return propose();
    this.#requireMemory(deps.memory, this.#pendingKeys + keys);
    const response = propose();
    this.#pendingKeys += keys;
    return response.finally(() => {
      this.#pendingKeys -= keys;
    });
  }

  #requireMemory(gauge: MemoryGauge, keys: number): void {
    const { store } = this.#member.state;
    const reading = gauge.read({ heapBytes: 0, bufferBytes: deletionBytes(store, keys) });
    if (shareOf(reading) <= 1 + ALLOWANCE_SHARE) return;
    const allowance = Math.max(1, Math.floor((reading.limitBytes * ALLOWANCE_SHARE) / deletionBytes(store, 1)));
    const isCompacted = store.compactRevision === store.revision && !store.compactionPending;
    const deletedKeys = isCompacted ? 0 : store.indexSize.size - store.indexSize.live;
    if (deletedKeys + keys <= allowance) return;
    throw new EtcdError(
      "deletion-too-large",
      GrpcCode.ResourceExhausted,
      `holdfast: this deletion would exhaust the memory; delete smaller ranges of at most ${allowance} keys, and before each run ` +
        `"compaction --physical" at the current revision, or give the members more memory`,
    );
  }
}

/**
 * Revokes the leases that are left empty when a key with a TTL is written again and again.
 *
 * The lease of the previous write stays, because a program may still use or revoke it. The one
 * before it is revoked if it has no keys. It has keys if the program attached some, or if the later
 * writes were in transactions that took the other branch.
 */
import * as api from "../api/index.ts";
import { crc32 } from "../base/bytes/bytes.ts";
import type { Caller } from "./retrying-caller.ts";

/** Between this many and twice as many keys are remembered. */
const KEYS_MAX = 16_384;
const REVOCATIONS_MAX = 4096;

interface Written {
  readonly lease: bigint;
  /** In monotonic time. */
  readonly endMs: number;
}

export class ReplacedLeases {
  readonly #caller: Caller;
  /** The last two writes, by a hash of the key. A collision only has a lease checked sooner. */
  #recent = new Map<number, readonly [last: Written, previous: Written | undefined]>();
  #older = new Map<number, readonly [last: Written, previous: Written | undefined]>();
  #revocations = 0;

  constructor(caller: Caller) {
    this.#caller = caller;
  }

  /** Call it only for an acknowledged write. Any other may still attach its key to the lease. */
  onWritten(key: Uint8Array, lease: bigint, ttlSeconds: number): void {
    const nowMs = this.#caller.clock.monotonicMs();
    const hash = crc32(key);
    const [last, previous] = this.#recent.get(hash) ?? this.#older.get(hash) ?? [];
    if (this.#recent.size >= KEYS_MAX) {
      this.#older = this.#recent;
      this.#recent = new Map();
    }
    this.#recent.set(hash, [{ lease, endMs: nowMs + ttlSeconds * 1000 }, last]);
    if (previous === undefined || previous.endMs <= nowMs || this.#revocations >= REVOCATIONS_MAX) return;
    this.#revocations += 1;
    const done = (): void => {
      this.#revocations -= 1;
    };
    // After a failure the lease expires by itself.
    this.#revokeIfEmpty(previous.lease).then(done, done);
  }

  async #revokeIfEmpty(id: bigint): Promise<void> {
    const once = { retry: "never", timeoutMs: 5000 } as const;
    const { ttl, keys } = await this.#caller.unary(api.LeaseService.leaseTimeToLive, { id, keys: true }, once, "read");
    if (ttl > 0 && keys.length === 0) await this.#caller.unary(api.LeaseService.leaseRevoke, { id }, once, "write");
  }
}

/**
 * Revokes the leases that are left empty when a key with a TTL is rewritten rapidly.
 *
 * A program may have read a lease's ID, and may attach keys to it until its TTL is over. The API
 * cannot check that a lease is empty and revoke it in one step. So only the leases that would pile up
 * are revoked, and only after many later writes. A lease with keys stays: the program has attached
 * some, or the later writes were in transactions that took the other branch.
 *
 * A lease is revoked early if all of these hold:
 * 1. Its put came within two seconds of the previous put of that key.
 * 2. The client has since written the key twice more.
 * 3. Another 32 of the client's leases have since met the first two conditions.
 * 4. No key is attached to it.
 */
import * as api from "../../api/index.ts";
import { crc32 } from "../../base/bytes/bytes.ts";
import type { Caller } from "../transports/retrying-caller.ts";

/** Between this many and twice as many keys are remembered. */
const KEYS_MAX = 16_384;
const REVOCATIONS_MAX = 4096;
/** A write is a rapid rewrite if it follows the previous one sooner than this. */
const RAPID_MS = 2000;
/** So many replaced leases stay, besides those of each key's last two writes. */
const REPLACED_MAX = 32;

interface Written {
  readonly lease: bigint;
  readonly isRapid: boolean;
  /** Both in monotonic time. */
  readonly atMs: number;
  readonly endMs: number;
}

export class ReplacedLeases {
  readonly #caller: Caller;
  /** The last two writes, by a hash of the key. A collision only has a lease checked sooner. */
  #recent = new Map<number, readonly [last: Written, previous: Written | undefined]>();
  #older = new Map<number, readonly [last: Written, previous: Written | undefined]>();
  /** Oldest first. */
  readonly #replaced: Written[] = [];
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
    const isRapid = last !== undefined && nowMs - last.atMs < RAPID_MS;
    this.#recent.set(hash, [{ lease, isRapid, atMs: nowMs, endMs: nowMs + ttlSeconds * 1000 }, last]);
    if (previous?.isRapid === true) this.#replaced.push(previous);
    const oldest = this.#replaced.length > REPLACED_MAX ? this.#replaced.shift() : undefined;
    if (oldest === undefined || oldest.endMs <= nowMs || this.#revocations >= REVOCATIONS_MAX) return;
    this.#revocations += 1;
    const done = (): void => {
      this.#revocations -= 1;
    };
    // After a failure the lease expires by itself.
    this.#revokeIfEmpty(oldest.lease).then(done, done);
  }

  async #revokeIfEmpty(id: bigint): Promise<void> {
    const once = { retry: "never", timeoutMs: 5000 } as const;
    const { ttl, keys } = await this.#caller.unary(api.LeaseService.leaseTimeToLive, { id, keys: true }, once, "read");
    if (ttl > 0 && keys.length === 0) await this.#caller.unary(api.LeaseService.leaseRevoke, { id }, once, "write");
  }
}

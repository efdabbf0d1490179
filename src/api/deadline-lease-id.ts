/**
 * The lease IDs with which a client requests a deadline lease, and those that hold a fixed deadline.
 * Every log, snapshot and backup keeps an ID, also when etcd or an earlier release handles them. The
 * layout is in src/storage/formats.md.
 */

/** From this TTL on, puts may share a deadline lease, and keep-alives do not extend it. */
export const FIXED_DEADLINE_FROM_SECONDS = 100;

/** etcd has a timestamp in these bits of its IDs, which does not reach this range before 2047. */
const FIRST_ID = 0x7474_3800_0000_0000n;
const IDS = 2 ** 42;
const END_ID = FIRST_ID + BigInt(IDS);
/** The first IDs of the range hold no deadline. A client sends one to request a deadline lease. */
export const DEADLINE_REQUEST_IDS = 2 ** 32;
const FIRST_DEADLINE_ID = FIRST_ID + BigInt(DEADLINE_REQUEST_IDS);
/** 2025-01-01T00:00:00Z. */
const EPOCH_MS = 1_735_689_600_000;

/** Other servers grant an ordinary lease with this ID, so `serial` should be random. */
export function deadlineRequestId(serial: number): bigint {
  return FIRST_ID + BigInt(serial % DEADLINE_REQUEST_IDS);
}

export function isDeadlineRequest(id: bigint): boolean {
  return id >= FIRST_ID && id < FIRST_DEADLINE_ID;
}

/** The ID for a deadline in Unix milliseconds. Undefined outside February 2025 to May 2164. */
export function deadlineLeaseId(deadlineMs: number): bigint | undefined {
  const offset = Math.ceil(deadlineMs) - EPOCH_MS;
  return offset >= DEADLINE_REQUEST_IDS && offset < IDS ? FIRST_ID + BigInt(offset) : undefined;
}

/** In Unix milliseconds. Undefined if the ID holds no deadline. */
export function deadlineOf(id: bigint): number | undefined {
  return id >= FIRST_DEADLINE_ID && id < END_ID ? EPOCH_MS + Number(id - FIRST_ID) : undefined;
}

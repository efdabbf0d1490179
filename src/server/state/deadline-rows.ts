/**
 * The stored deadlines of leases. They have rows of their own, so a lease row is the same at every
 * format level.
 *
 * Invariant: a row counts only at the format level `STORED_DEADLINES`. Below it, a leader may have
 * acknowledged keep-alives without moving the deadline.
 */

import { readUint64, writeUint64 } from "../../base/bytes/big-endian.ts";
import type { LeaseId } from "../../base/ids.ts";
import { leaseRowKey } from "../../lease/index.ts";
import { type BackendRange, type BackendRow, RowSpace } from "../../storage/backend/index.ts";
import { openRow, sealRow } from "./checked-row.ts";

export interface StoredDeadline {
  readonly id: LeaseId;
  /** In Unix milliseconds. */
  readonly deadlineMs: number;
}

export const DEADLINE_ROWS: BackendRange = { gte: Uint8Array.of(RowSpace.deadline), lt: Uint8Array.of(RowSpace.deadline + 1) };

export function deadlineRowKey(id: LeaseId): Uint8Array {
  const key = leaseRowKey(id);
  key[0] = RowSpace.deadline;
  return key;
}

export function deadlineRow({ id, deadlineMs }: StoredDeadline): BackendRow {
  const key = deadlineRowKey(id);
  const content = new Uint8Array(8);
  writeUint64(content, 0, deadlineMs);
  return [key, sealRow(key, content)];
}

/** @throws BackendBrokenError when it is not what was written. */
export function decodeDeadlineRow([key, value]: BackendRow): StoredDeadline {
  const content = openRow(key, value, "the deadline of a lease");
  return { id: new DataView(key.buffer, key.byteOffset, key.length).getBigInt64(1) as LeaseId, deadlineMs: readUint64(content, 0) };
}

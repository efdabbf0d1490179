/**
 * Checks the permissions that a request needs (docs/reference/semantics.md): those for every key
 * that it names or discloses. In a transaction this covers both branches at any depth, whether or
 * not they run. Each function throws if a check fails. Those that check a lease's keys are
 * generators, because there may be very many keys.
 */
import type { DeleteRangeRequest, PutRequest, RequestOp, TxnRequest } from "../api/index.ts";
import { STEP_ITEMS, type Steps } from "../base/async/steps.ts";
import { EMPTY_BYTES, type KeyString } from "../base/bytes/bytes.ts";
import { type LeaseId, NO_LEASE } from "../base/ids.ts";
import type { Rights } from "./rights.ts";

/** The lease information that the checks need. */
export interface AttachedKeys {
  /** Keys attached to the lease, in no order; none when it does not exist. */
  attachedKeys(id: LeaseId): Iterable<KeyString>;
  /**
   * For a lease with many keys, a cache of the permissions that are known to allow writing all of
   * them.
   */
  approvalsOf(id: LeaseId): Approvals | undefined;
}

/** Matches the lessor's type. */
interface Approvals {
  has(rights: Rights): boolean;
  begin(rights: Rights): { isOver: boolean };
}

export function requireRange(rights: Rights, request: { readonly key: Uint8Array; readonly rangeEnd: Uint8Array }): void {
  rights.requireRead(request.key, request.rangeEnd);
}

/**
 * Attaching a key ties it to the lease's other keys, since revoking the lease deletes them all. The
 * caller must therefore be allowed to write all of them.
 */
export function* checkPut(rights: Rights, request: PutRequest, leases: AttachedKeys): Steps<void> {
  if (rights.unlimited) return;
  rights.requireWrite(request.key, EMPTY_BYTES);
  if (request.lease !== NO_LEASE) yield* checkLeaseWrite(rights, request.lease as LeaseId, leases);
  if (request.prevKv) rights.requireRead(request.key, EMPTY_BYTES);
}

export function requireDeleteRange(rights: Rights, request: DeleteRangeRequest): void {
  rights.requireWrite(request.key, request.rangeEnd);
  if (request.prevKv) rights.requireRead(request.key, request.rangeEnd);
}

export function* checkTxn(rights: Rights, request: TxnRequest, leases: AttachedKeys): Steps<void> {
  if (rights.unlimited) return;
  for (const { key, rangeEnd } of request.compare) rights.requireRead(key, rangeEnd);
  for (const op of request.success) yield* checkOp(rights, op, leases);
  for (const op of request.failure) yield* checkOp(rights, op, leases);
}

function* checkOp(rights: Rights, op: RequestOp, leases: AttachedKeys): Steps<void> {
  // Not "else if": an operation should have only one field set, but none may escape the check.
  if (op.requestRange !== undefined) requireRange(rights, op.requestRange);
  if (op.requestPut !== undefined) yield* checkPut(rights, op.requestPut, leases);
  if (op.requestDeleteRange !== undefined) requireDeleteRange(rights, op.requestDeleteRange);
  if (op.requestTxn !== undefined) yield* checkTxn(rights, op.requestTxn, leases);
}

/** For revoking and renewing, and for attaching. */
export function* checkLeaseWrite(rights: Rights, id: LeaseId, leases: AttachedKeys): Steps<void> {
  if (rights.unlimited) return;
  const approvals = leases.approvalsOf(id);
  if (approvals?.has(rights) === true) return;
  const inspection = approvals?.begin(rights);
  yield* forEachKey(id, leases, (key) => rights.requireWriteKey(key));
  if (inspection !== undefined) inspection.isOver = true;
}

/** For showing which keys are attached, or that there are some. */
export function* checkLeaseRead(rights: Rights, id: LeaseId, leases: AttachedKeys): Steps<void> {
  if (!rights.unlimited) yield* forEachKey(id, leases, (key) => rights.requireReadKey(key));
}

function* forEachKey(id: LeaseId, leases: AttachedKeys, look: (key: KeyString) => void): Steps<void> {
  let looked = 0;
  for (const key of leases.attachedKeys(id)) {
    look(key);
    looked += 1;
    if (looked % STEP_ITEMS === 0) yield;
  }
}

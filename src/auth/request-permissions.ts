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
import type { Permissions } from "./permissions.ts";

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
  has(permissions: Permissions): boolean;
  begin(permissions: Permissions): { isOver: boolean };
}

export function requireRange(permissions: Permissions, request: { readonly key: Uint8Array; readonly rangeEnd: Uint8Array }): void {
  permissions.requireRead(request.key, request.rangeEnd);
}

/**
 * Attaching a key ties it to the lease's other keys, since revoking the lease deletes them all. The
 * caller must therefore be allowed to write all of them.
 */
export function* checkPut(permissions: Permissions, request: PutRequest, leases: AttachedKeys): Steps<void> {
  if (permissions.unlimited) return;
  permissions.requireWrite(request.key, EMPTY_BYTES);
  if (request.lease !== NO_LEASE) yield* checkLeaseWrite(permissions, request.lease as LeaseId, leases);
  if (request.prevKv) permissions.requireRead(request.key, EMPTY_BYTES);
}

export function requireDeleteRange(permissions: Permissions, request: DeleteRangeRequest): void {
  permissions.requireWrite(request.key, request.rangeEnd);
  if (request.prevKv) permissions.requireRead(request.key, request.rangeEnd);
}

export function* checkTxn(permissions: Permissions, request: TxnRequest, leases: AttachedKeys): Steps<void> {
  if (permissions.unlimited) return;
  for (const { key, rangeEnd } of request.compare) permissions.requireRead(key, rangeEnd);
  for (const op of request.success) yield* checkOp(permissions, op, leases);
  for (const op of request.failure) yield* checkOp(permissions, op, leases);
}

function* checkOp(permissions: Permissions, op: RequestOp, leases: AttachedKeys): Steps<void> {
  // Not "else if": an operation should have only one field set, but none may escape the check.
  if (op.requestRange !== undefined) requireRange(permissions, op.requestRange);
  if (op.requestPut !== undefined) yield* checkPut(permissions, op.requestPut, leases);
  if (op.requestDeleteRange !== undefined) requireDeleteRange(permissions, op.requestDeleteRange);
  if (op.requestTxn !== undefined) yield* checkTxn(permissions, op.requestTxn, leases);
}

/** For revoking and renewing, and for attaching. */
export function* checkLeaseWrite(permissions: Permissions, id: LeaseId, leases: AttachedKeys): Steps<void> {
  if (permissions.unlimited) return;
  const approvals = leases.approvalsOf(id);
  if (approvals?.has(permissions) === true) return;
  const inspection = approvals?.begin(permissions);
  yield* forEachKey(id, leases, (key) => permissions.requireWriteKey(key));
  if (inspection !== undefined) inspection.isOver = true;
}

/** For showing which keys are attached, or that there are some. */
export function* checkLeaseRead(permissions: Permissions, id: LeaseId, leases: AttachedKeys): Steps<void> {
  if (!permissions.unlimited) yield* forEachKey(id, leases, (key) => permissions.requireReadKey(key));
}

function* forEachKey(id: LeaseId, leases: AttachedKeys, look: (key: KeyString) => void): Steps<void> {
  let looked = 0;
  for (const key of leases.attachedKeys(id)) {
    look(key);
    looked += 1;
    if (looked % STEP_ITEMS === 0) yield;
  }
}

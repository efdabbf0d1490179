/**
 * Which rights a request needs (docs/reference/semantics.md): every key it names or discloses, in both branches of transactions and at any depth, whether
 * taken or not. Each function returns or throws what the rights' checks throw; those that look at the keys of leases, which may be very many, do it in steps.
 */
import type { DeleteRangeRequest, PutRequest, RequestOp, TxnRequest } from "../api/index.ts";
import { EMPTY_BYTES, type KeyString } from "../base/bytes.ts";
import { type LeaseId, NO_LEASE } from "../base/ids.ts";
import { STEP_ITEMS, type Steps } from "../base/steps.ts";
import type { Rights } from "./rights.ts";

/** What has to be known about leases. */
export interface AttachedKeys {
  /** Keys attached to the lease, in no order; none when it does not exist. */
  attachedKeys(id: LeaseId): Iterable<KeyString>;
  /** Who is known to be allowed to write all of them, where there are many. */
  approvalsOf(id: LeaseId): Approvals | undefined;
}

/** As the lessor's. */
interface Approvals {
  has(rights: Rights): boolean;
  begin(rights: Rights): { isOver: boolean };
}

export function requireRange(rights: Rights, request: { readonly key: Uint8Array; readonly rangeEnd: Uint8Array }): void {
  rights.requireRead(request.key, request.rangeEnd);
}

/** Attaching a key to a lease gives whoever ends that lease power over it, and the other way round: all its keys must be writable. */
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
  // Not "else if": an operation is one of them, but nothing may slip through if it were two.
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

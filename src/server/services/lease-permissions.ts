/**
 * Decides which leases a user may see or grant. A lease has no owner, so its keys decide. These
 * checks run only on the member that receives the call.
 */
import { deadlineOf } from "../../api/index.ts";
import { rpcError } from "../../api/rpc-errors.ts";
import type { Identity, Permissions } from "../../auth/index.ts";
import type { Slicer } from "../../base/async/slicer.ts";
import { inSlices, STEP_ITEMS, type Steps } from "../../base/async/steps.ts";
import type { KeyString } from "../../base/bytes/bytes.ts";
import { OPEN_END } from "../../base/bytes/range-end.ts";
import type { LeaseId } from "../../base/ids.ts";
import type { Lessor } from "../../lease/index.ts";
import type { CallContext } from "../calls/services.contract.ts";
import type { ServiceCore } from "./core.ts";
import { awaitCurrentState, type CurrentStateCore } from "./current-state.ts";

type PermissionsCore = CurrentStateCore & Pick<ServiceCore, "scheduler" | "state">;

/** The lease would delete the keys that already name its ID, so the caller must be able to. */
export function requireGrantable(core: PermissionsCore, id: LeaseId, context: CallContext): Promise<void> {
  return requireAllowed(core, context, async (caller) => {
    const permissions = core.access.leasePermissions(caller);
    const isForbidden = (key: KeyString): boolean => !permissions.mayWriteKey(key);
    const orphans = core.state.lessor.orphanedKeys(id);
    return permissions.unlimited || !(await inSlices(someKey(orphans, isForbidden), core.scheduler.slicer(context)));
  });
}

/**
 * The TTL of a lease with keys needs a permission for one of them. An ID that holds its deadline is
 * exempt: it already shows the TTL, and clients look up such shared leases while their keys change.
 */
export async function requireTimeToLive(core: PermissionsCore, id: LeaseId, context: CallContext): Promise<void> {
  if (deadlineOf(id) !== undefined) return;
  await requireAllowed(core, context, async (caller, isCurrent) => {
    const { lessor } = core.state;
    // As in etcd, a JWT from before a change of any user is enough.
    const permissions = core.access.leasePermissions(caller && { ...caller, revision: core.access.revision });
    if (permissions.unlimited) return true;
    const isOwn = (key: KeyString): boolean => permissions.mayReadKey(key) || permissions.mayWriteKey(key);
    const hasOwnKey = await inSlices(someKey(lessor.attachedKeys(id), isOwn), core.scheduler.slicer(context));
    return hasOwnKey || (isCurrent && lessor.keyCountOf(id) === 0);
  });
}

/** This member may lag, so it rejects a call only by the cluster's current roles and keys. */
async function requireAllowed(
  core: PermissionsCore,
  context: CallContext,
  isAllowed: (caller: Identity | undefined, isCurrent: boolean) => Promise<boolean>,
): Promise<void> {
  const { access } = core;
  if (await isAllowed(await access.requireUser(context), false)) return;
  await awaitCurrentState(core, context);
  const caller = await access.requireUser(context);
  if (await isAllowed(caller, true)) return;
  access.leasePermissions(caller).requireCurrentUser();
  throw rpcError("permission-denied");
}

/**
 * Those of `ids` whose keys the caller may all read. A lease without keys may be another user's
 * session, so only a user who may read every key sees it.
 */
export async function listableLeases<Ids extends Iterable<LeaseId>>(
  core: PermissionsCore,
  caller: Identity | undefined,
  ids: Ids,
  slicer: Slicer,
): Promise<Ids | LeaseId[]> {
  const permissions = core.access.leasePermissions(caller);
  if (permissions.readDenial("\0" as KeyString, OPEN_END) === undefined) return ids;
  permissions.requireCurrentUser();
  const { revision } = core.access;
  const readable = await inSlices(readableLeases(permissions, ids, core.state.lessor), slicer);
  if (core.access.revision !== revision) throw rpcError("auth-old-revision");
  return readable;
}

function* readableLeases(permissions: Permissions, ids: Iterable<LeaseId>, lessor: Lessor): Steps<LeaseId[]> {
  const isHidden = (key: KeyString): boolean => !permissions.mayReadKey(key);
  const readable: LeaseId[] = [];
  let visited = 0;
  for (const id of ids) {
    const count = lessor.keyCountOf(id);
    if (count > 0 && !(yield* someKey(lessor.attachedKeys(id), isHidden))) readable.push(id);
    visited += 1 + count;
    if (visited < STEP_ITEMS) continue;
    visited = 0;
    yield;
  }
  return readable;
}

function* someKey(keys: Iterable<KeyString>, test: (key: KeyString) => boolean): Steps<boolean> {
  let visited = 0;
  for (const key of keys) {
    if (test(key)) return true;
    visited += 1;
    if (visited % STEP_ITEMS === 0) yield;
  }
  return false;
}

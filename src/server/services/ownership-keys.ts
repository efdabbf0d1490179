/**
 * Shared code of the Lock and Election services: ownership keys under a prefix, ordered by create
 * revision. All operations but `withdraw` use the ordinary services with the caller's identity. The
 * recipes are those of etcd's client/v3/concurrency (key.go, mutex.go, election.go).
 */
import * as api from "../../api/index.ts";
import { rpcError } from "../../api/rpc-errors.ts";
import { ROOT } from "../../auth/index.ts";
import { concatBytes, utf8Bytes } from "../../base/bytes/bytes.ts";
import { EtcdError, GrpcCode } from "../../base/errors.ts";
import { hexId, type Revision } from "../../base/ids.ts";
import type { CallContext, KvService, LeaseService, WatchService } from "../calls/services.contract.ts";
import type { Access } from "./access.ts";

export interface CoordinationDependencies {
  readonly kv: Pick<KvService, "range" | "put" | "deleteRange" | "txn">;
  readonly lease: Pick<LeaseService, "leaseGrant">;
  readonly watch: WatchService;
  readonly access: Pick<Access, "outlastingToken" | "requireWrite">;
}

/** TTL of the lease granted to a caller that passes none. It is never kept alive or revoked. */
const IMPLICIT_LEASE_TTL_SECONDS = 60;

/** An error of Lock or Election: the text of what went wrong, with code Unknown. */
export class CoordinationError extends EtcdError {
  constructor(cause: EtcdError) {
    super(cause.reason, GrpcCode.Unknown, cause.message, { cause });
    this.name = "CoordinationError";
  }
}

/**
 * Maps every error code to Unknown, except cancellations and exceeded deadlines. An error that is
 * not an EtcdError is a bug and is returned unchanged.
 */
export function coordinationError(error: unknown, context: CallContext): unknown {
  if (context.signal?.aborted === true) return callersEnd(context.signal);
  if (!EtcdError.is(error) || error.grpcCode === GrpcCode.Canceled || error.grpcCode === GrpcCode.DeadlineExceeded) return error;
  return error.grpcCode === GrpcCode.Unknown ? error : new CoordinationError(error);
}

function callersEnd(signal: AbortSignal): EtcdError {
  const reason: unknown = signal.reason;
  return EtcdError.is(reason) ? reason : rpcError("canceled");
}

/** Runs a call and maps its errors with {@link coordinationError}. */
export async function coordinate<Result>(context: CallContext, call: () => Promise<Result>): Promise<Result> {
  try {
    return await call();
  } catch (error) {
    throw coordinationError(error, context);
  }
}

/** All ownership keys of one name: `name/`, and everything below it. */
export function ownershipRange(name: Uint8Array): { key: Uint8Array; rangeEnd: Uint8Array } {
  return { key: concatBytes([name, utf8Bytes("/")]), rangeEnd: concatBytes([name, utf8Bytes("0")]) };
}

export function ownershipKey(name: Uint8Array, lease: bigint): Uint8Array {
  return concatBytes([name, utf8Bytes(`/${hexId(lease)}`)]);
}

/** The caller's lease, or a new one. */
export async function leaseFor(deps: CoordinationDependencies, lease: bigint, context: CallContext): Promise<bigint> {
  if (lease !== 0n) return lease;
  const granted = await deps.lease.leaseGrant(api.LeaseGrantRequest.create({ ttl: IMPLICIT_LEASE_TTL_SECONDS }), context);
  return granted.id;
}

/** True when `key` was created at `revision`; 0 when it is absent. */
export function createdAt(key: Uint8Array, revision: Revision): api.Compare {
  return api.Compare.create({ result: api.CompareResult.EQUAL, target: api.CompareTarget.CREATE, key, createRevision: revision });
}

/** The owner: the key that was created first. */
export function ownerRange(name: Uint8Array): api.RangeRequest {
  return api.RangeRequest.create({ ...ownershipRange(name), sortTarget: api.SortTarget.CREATE, sortOrder: api.SortOrder.ASCEND, limit: 1 });
}

export function opPut(key: Uint8Array, value: Uint8Array, lease: bigint): api.RequestOp {
  return api.RequestOp.create({ requestPut: api.PutRequest.create({ key, value, lease }) });
}

export function opRange(range: api.RangeRequest): api.RequestOp {
  return api.RequestOp.create({ requestRange: range });
}

/** Deletes `key` if it is still the one that was created at `revision`. */
export function deleteCreatedAt(
  deps: CoordinationDependencies,
  key: Uint8Array,
  revision: Revision,
  context: CallContext,
): Promise<api.TxnResponse> {
  const deletion = api.RequestOp.create({ requestDeleteRange: api.DeleteRangeRequest.create({ key }) });
  return deps.kv.txn(api.TxnRequest.create({ compare: [createdAt(key, revision)], success: [deletion] }), context);
}

/**
 * Deletes the key of a caller that gave up, so that it does not block others. The caller's signal
 * may be aborted, so only the services' own timeouts apply. If the delete fails, the lease removes
 * the key.
 *
 * It runs as root, because the caller's credentials may no longer be valid. Invariant: it deletes
 * only a key that this call was permitted to write, and not a later key of the same name.
 */
export async function withdraw(deps: CoordinationDependencies, key: Uint8Array, revision: Revision): Promise<void> {
  try {
    await deleteCreatedAt(deps, key, revision, { actingUser: () => ROOT });
  } catch (error) {
    if (!EtcdError.is(error)) throw error;
    // An auth change was applied first.
    if (error.reason === "auth-old-revision" || error.reason === "user-empty") await withdraw(deps, key, revision);
  }
}

/**
 * Waits until no key under the name is older than the one created at `revision`. Each waiter
 * watches only its predecessor, so a release wakes one waiter.
 */
export async function waitForPredecessors(
  deps: CoordinationDependencies,
  name: Uint8Array,
  revision: Revision,
  context: CallContext,
): Promise<void> {
  const older = api.RangeRequest.create({
    ...ownershipRange(name),
    sortTarget: api.SortTarget.CREATE,
    sortOrder: api.SortOrder.DESCEND,
    limit: 1,
    maxCreateRevision: revision - 1,
  });
  for (;;) {
    const { kvs, header } = await deps.kv.range(older, context);
    const [last] = kvs;
    if (last === undefined) return;
    await waitForDelete(deps, last.key, header?.revision ?? 0, context);
  }
}

/**
 * Returns when `key`, which existed at `revision`, may have been deleted. The caller must check
 * again.
 */
async function waitForDelete(deps: CoordinationDependencies, key: Uint8Array, revision: Revision, context: CallContext): Promise<void> {
  const request = api.WatchCreateRequest.create({ key, startRevision: revision + 1, filters: [api.FilterType.NOPUT] });
  for await (const response of watchResponses(deps, request, context)) if (response === "compacted" || response.events.length > 0) return;
}

/**
 * Yields a watcher's responses that have events. Ends after "compacted", when the caller must read
 * the current state.
 * @throws lost-watcher if the stream ends unexpectedly
 */
export async function* watchResponses(
  deps: CoordinationDependencies,
  request: api.WatchCreateRequest,
  context: CallContext,
): AsyncGenerator<api.WatchResponse | "compacted"> {
  const session = deps.watch.watch(context);
  try {
    session.send(api.WatchRequest.create({ createRequest: request }));
    for (;;) {
      const responses = await session.next();
      if (responses === undefined) throw rpcError("lost-watcher");
      for (const response of responses) {
        if (response.compactRevision !== 0) {
          yield "compacted";
          return;
        }
        if (response.canceled) throw new WatchRejectedError(response.cancelReason);
        if (response.events.length > 0) yield response;
      }
    }
  } finally {
    session.close();
  }
}

const REJECTION_PREFIX = /^rpc error: code = [A-Za-z]+ desc = /;

/** The watch service rejected a watcher; the text is the reason it gave. */
class WatchRejectedError extends EtcdError {
  constructor(cancelReason: string) {
    super("watch-refused", GrpcCode.Unknown, cancelReason.replace(REJECTION_PREFIX, ""));
    this.name = "WatchRejectedError";
  }
}

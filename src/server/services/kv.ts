import * as api from "../../api/index.ts";
import { checkTxn, type Identity, requireRange } from "../../auth/index.ts";
import { signalOf } from "../../base/async/abort-listeners.ts";
import { inSlices } from "../../base/async/steps.ts";
import { checkDeleteRange, checkPut, checkRange, checkTxn as checkTxnFields, returnsMany } from "../../mvcc/index.ts";
import type { CallContext, KvService } from "../calls/services.contract.ts";
import { type Reservation, raftRequest } from "../consensus/raft-request.ts";
import type { WriteRequest } from "../space/write-cost.ts";
import type { Applied } from "../state/state-machine.ts";
import { Admission, type AdmissionCore, type Execute, later } from "./admission.ts";
import { requireSameEverywhere } from "./among-etcd.ts";
import { CompareAndSwap, swappedKey } from "./compare-and-swap.ts";
import type { ServiceCore } from "./core.ts";
import { requireCurrentRoot } from "./current-state.ts";
import { readInline } from "./inline-reads.ts";
import { type OverdueCore, OverdueKeys } from "./overdue-keys.ts";
import { plainDeletion, plainTxn } from "./plain-key-values.ts";
import { checkRangeStream, streamRange } from "./range-stream.ts";
import { type ResponsesCore, ScheduledResponses } from "./scheduled-responses.ts";
import { isReadOnly } from "./write-permissions.ts";

/** The parts of the member that this service uses. */
export type KvCore = Pick<
  ServiceCore,
  | "config"
  | "clock"
  | "compaction"
  | "access"
  | "state"
  | "byEtcdRules"
  | "backup"
  | "requireServing"
  | "linearizable"
  | "serializable"
  | "propose"
  | "deadline"
  | "reading"
  | "header"
  | "onRead"
> &
  AdmissionCore &
  OverdueCore &
  ResponsesCore;

/** The KV service. Its rules: docs/reference/semantics.md. */
export function createKvService(core: KvCore): KvService {
  const { config } = core;
  const overdue = new OverdueKeys(core);
  const admission = new Admission(core);
  const responses = new ScheduledResponses(core);

  async function range(request: api.RangeRequest, context: CallContext): Promise<api.RangeResponse> {
    const started = core.clock.monotonicMs();
    let response: api.RangeResponse | undefined;
    try {
      core.requireServing(context, { learnerMay: request.serializable });
      checkRange(request);
      const barrier = request.serializable ? core.serializable() : core.linearizable(signalOf(context));
      if (barrier !== undefined) await barrier;
      const expiring = overdue.beforeRead(request, request.serializable, context);
      if (expiring !== undefined) await expiring;
      const checking = readerOf(request, context);
      const caller = checking === undefined ? undefined : await checking;
      context.flow?.setUser(caller?.username);
      response = readInline(core, request, context) ?? (await responses.range(request, context));
      core.access.confirm(caller);
    } catch (error) {
      if (response instanceof api.EncodedRange) response.release();
      core.onRead("Range", false, core.clock.monotonicMs() - started);
      throw error;
    }
    response.header = core.header(response.header?.revision ?? core.state.store.revision);
    core.onRead("Range", true, core.clock.monotonicMs() - started);
    return response;
  }

  /**
   * Authorizes the reader. Returns undefined synchronously with authentication disabled, to save an
   * await on the hot path.
   */
  function readerOf(request: api.RangeRequest, context: CallContext): Promise<Identity | undefined> | undefined {
    return core.access.enabled ? checkReader(request, context) : undefined;
  }

  async function checkReader(request: api.RangeRequest, context: CallContext): Promise<Identity | undefined> {
    const caller = await core.access.identify(context);
    requireRange(core.access.userPermissions(caller), request);
    return caller;
  }

  async function* rangeStream(request: api.RangeRequest, context: CallContext): AsyncGenerator<api.RangeStreamResponse> {
    core.requireServing(context);
    checkRange(request);
    checkRangeStream(request);
    const barrier = request.serializable ? core.serializable() : core.linearizable(signalOf(context));
    if (barrier !== undefined) await barrier;
    await overdue.beforeRead(request, request.serializable, context);
    yield* streamRange(core, responses, request, context, await readerOf(request, context));
  }

  /** Not async, to avoid allocations on the hot path. */
  function admitted<Request extends WriteRequest, Response>(execute: Execute<Request, Response>) {
    return (request: Request, context: CallContext): Promise<Response> => {
      try {
        core.requireServing(context);
        return admission.run(request, context, execute);
      } catch (error) {
        return Promise.reject(error);
      }
    };
  }

  function put(request: api.PutRequest, context: CallContext, reservation?: Reservation): Promise<api.PutResponse> {
    checkPut(request);
    const expiring = overdue.gone(request, context);
    return expiring === undefined
      ? replicatePut(request, context, reservation)
      : later(expiring, replicatePut, request, context, reservation);
  }

  function replicatePut(request: api.PutRequest, context: CallContext, reservation?: Reservation): Promise<api.PutResponse> {
    return core.propose<Applied<api.PutResponse>>(raftRequest("put", request, { reservation }), context).then(withHeader);
  }

  function withHeader<Response extends api.PutResponse | api.TxnResponse>({ response, revision }: Applied<Response>): Response {
    response.header = core.header(revision);
    return response;
  }

  async function deleteRange(request: api.DeleteRangeRequest, context: CallContext): Promise<api.DeleteRangeResponse> {
    checkDeleteRange(request);
    const expiring = overdue.gone(request, context);
    if (expiring !== undefined) await expiring;
    const propose = (): Promise<Applied<api.DeleteRangeResponse>> => core.propose(raftRequest("delete-range", request), context);
    const { response, revision } = await (returnsMany(request) ? responses.write(request, context, propose) : propose());
    if (context.form === undefined) await inSlices(plainDeletion(response), core.state.slicer());
    response.header = core.header(revision);
    return response;
  }

  function txn(request: api.TxnRequest, context: CallContext, reservation?: Reservation): Promise<api.TxnResponse> {
    checkTxnFields(request, config.maxTxnOps, core.byEtcdRules);
    if (isReadOnly(request)) return timedReadTxn(request, context);
    if (core.byEtcdRules) requireSameEverywhere(request, core.state.clusterVersion);
    const expiring = overdue.gone(request, context);
    return expiring === undefined ? writeTxn(request, context, reservation) : later(expiring, writeTxn, request, context, reservation);
  }

  function writeTxn(request: api.TxnRequest, context: CallContext, reservation?: Reservation): Promise<api.TxnResponse> {
    if (returnsMany(request)) return readingTxn(request, context, reservation);
    // With an active alarm, even a transaction whose comparison fails may have to be rejected.
    const key = core.state.alarms.any ? undefined : swappedKey(request);
    return key === undefined ? replicateTxn(request, context, reservation) : swaps.run(key, request, context, reservation);
  }

  /** It bypasses the queue of compare-and-swaps, where it would read while it holds its bytes. */
  function readingTxn(request: api.TxnRequest, context: CallContext, reservation?: Reservation): Promise<api.TxnResponse> {
    return responses.write(request, context, () => replicateTxn(request, context, reservation));
  }

  async function timedReadTxn(request: api.TxnRequest, context: CallContext): Promise<api.TxnResponse> {
    const started = core.clock.monotonicMs();
    try {
      const response = await readTxn(request, context);
      core.onRead("ReadonlyTxn", true, core.clock.monotonicMs() - started);
      return response;
    } catch (error) {
      core.onRead("ReadonlyTxn", false, core.clock.monotonicMs() - started);
      throw error;
    }
  }

  function replicateTxn(request: api.TxnRequest, context: CallContext, reservation?: Reservation): Promise<api.TxnResponse> {
    const applied = core.propose<Applied<api.TxnResponse>>(raftRequest("txn", request, { reservation }), context);
    return applied.then(context.form === undefined ? plainWithHeader : withHeader);
  }

  async function plainWithHeader(applied: Applied<api.TxnResponse>): Promise<api.TxnResponse> {
    await inSlices(plainTxn(applied.response), core.state.slicer());
    return withHeader(applied);
  }

  const swaps = new CompareAndSwap({
    clock: core.clock,
    linearizable: (signal) => core.linearizable(signal),
    replicate: replicateTxn,
    holdsNow: ({ compare }) => core.state.store.reads.readOnlyTxnNow({ compare, success: [], failure: [] })?.succeeded,
    async failure(request, context) {
      const response = await readTxnHere({ ...request, success: [] }, context, request);
      return response.succeeded ? undefined : response;
    },
  });

  async function readTxn(request: api.TxnRequest, context: CallContext): Promise<api.TxnResponse> {
    const serializable = isSerializable(request);
    const barrier = serializable ? core.serializable() : core.linearizable(signalOf(context));
    if (barrier !== undefined) await barrier;
    const expiring = overdue.beforeRead(request, serializable, context);
    if (expiring !== undefined) await expiring;
    return readTxnHere(request, context, request);
  }

  /**
   * Reads the local state without ReadIndex. The caller needs permissions for all of `original`.
   */
  async function readTxnHere(request: api.TxnRequest, context: CallContext, original: api.TxnRequest): Promise<api.TxnResponse> {
    let caller: Identity | undefined;
    if (core.access.enabled) {
      caller = await core.access.identify(context);
      // Puts look at the keys of their leases, of which there may be many.
      await inSlices(checkTxn(core.access.userPermissions(caller), original, core.state.lessor), core.scheduler.slicer(context));
      context.flow?.setUser(caller?.username);
    }
    const response = readInline(core, request, context) ?? (await responses.txn(request, context));
    core.access.confirm(caller);
    if (context.form === undefined) await inSlices(plainTxn(response), core.state.slicer());
    response.header = core.header(response.header?.revision ?? core.state.store.revision);
    return response;
  }

  async function compact(request: api.CompactionRequest, context: CallContext): Promise<api.CompactionResponse> {
    core.requireServing(context);
    await requireCurrentRoot(core, context);
    if (core.backup !== undefined) await core.backup.beforeCompaction(request.revision);
    const { revision } = await core.propose<Applied<undefined>>(raftRequest("compaction", request), context);
    if (request.physical) await core.compaction.finished(context.signal);
    return api.CompactionResponse.create({ header: core.header(revision) });
  }

  return { range, rangeStream, put: admitted(put), deleteRange: admitted(deleteRange), txn: admitted(txn), compact };
}

/** True also for a txn without operations: as in etcd, comparisons alone are served locally. */
function isSerializable(request: api.TxnRequest): boolean {
  const serializable = (op: api.RequestOp): boolean => op.requestRange?.serializable === true;
  return request.success.every(serializable) && request.failure.every(serializable);
}

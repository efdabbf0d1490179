/** Serves a small read synchronously, if its rows need no wait for the disk. */
import * as api from "../../api/index.ts";
import { SMALL_BYTES } from "../../base/async/byte-pool.ts";
import { costOf, OBJECT_COPIES } from "../../mvcc/index.ts";
import { type CallContext, takesWire } from "../calls/services.contract.ts";
import type { ServiceCore } from "./core.ts";
import { costOfRead, poolKindOf, unlessClosed } from "./read-costs.ts";

type InlineCore = Pick<ServiceCore, "state" | "pool" | "scheduler">;
type Read = api.RangeRequest | api.TxnRequest;
type ResponseTo<Request extends Read> = Request extends api.TxnRequest ? api.TxnResponse : api.RangeResponse;

/** Undefined if the read must wait in `ScheduledResponses`. */
export function readInline<Request extends Read>(
  core: InlineCore,
  request: Request,
  context: CallContext,
): ResponseTo<Request> | undefined {
  const { flow } = context;
  if (flow === undefined || (!("compare" in request) && request.rangeEnd.length === 0)) return read(core, request, context);
  const { scheduler } = core;
  if (!scheduler.mayReadNow(() => costOfRead(core.state.store, request))) return undefined;
  const mark = scheduler.mark();
  const response = read(core, request, context);
  scheduler.chargeSince(flow, mark);
  return response;
}

/**
 * Objects cost most later, when they are encoded, so large ones need a place at a gate. An encoded
 * range is copied here, so the time budget limits those.
 */
function read<Request extends Read>(
  { state, pool, scheduler }: InlineCore,
  request: Request,
  context: CallContext,
): ResponseTo<Request> | undefined {
  const { reads } = state.store;
  // A caller in this thread shares the caches' memory.
  const bytesMax = context.carry === undefined ? Number.POSITIVE_INFINITY : SMALL_BYTES;
  const response = unlessClosed(() =>
    "compare" in request ? reads.readOnlyTxnNow(request, bytesMax) : reads.rangeNow(request, takesWire(context), bytesMax),
  ) as ResponseTo<Request> | undefined;
  if (response === undefined || context.carry === undefined) return response;
  const bytes = bytesOf(response);
  if (bytes <= SMALL_BYTES) return response;
  const isEncoded = response instanceof api.EncodedRange;
  if (!isEncoded && !scheduler.tryEncode(context, costOf(0, bytes))) return undefined;
  const heldBytes = isEncoded ? bytes : bytes * OBJECT_COPIES;
  const hold = pool.tryTake(poolKindOf(pool, request, heldBytes), heldBytes, context.flow);
  if (hold !== undefined) context.carry(hold);
  else if (isEncoded) response.release();
  return hold && response;
}

function bytesOf(response: api.RangeResponse | api.TxnResponse): number {
  if (response instanceof api.EncodedRange) return response.pairBytes;
  let bytes = 0;
  if ("responses" in response) {
    for (const { responseRange } of response.responses) if (responseRange !== undefined) bytes += bytesOf(responseRange);
    return bytes;
  }
  // Reading the key or the value of a stored key-value would make a view of it.
  for (const kv of response.kvs) bytes += kv.wire?.length ?? kv.key.length + kv.value.length;
  return bytes;
}

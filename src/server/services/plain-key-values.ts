/**
 * Converts lazy key-values to plain objects for in-process clients.
 *
 * A large response references the stored rows and builds each key and value on access. A million
 * plain objects with three arrays each would cost as much GC time as the read itself. The lazy form
 * is enough for encoding.
 */
import type { DeleteRangeResponse, KeyValue, RangeResponse, TxnResponse } from "../../api/index.ts";
import { STEP_ITEMS, type Steps } from "../../base/async/steps.ts";
import { isStoredPair, plainPair } from "../../mvcc/index.ts";

export function* plainRange(response: RangeResponse): Steps<RangeResponse> {
  yield* makePlain(response.kvs);
  return response;
}

export function* plainDeletion(response: DeleteRangeResponse): Steps<DeleteRangeResponse> {
  yield* makePlain(response.prevKvs);
  return response;
}

export function* plainTxn(response: TxnResponse): Steps<TxnResponse> {
  for (const { responseRange, responseDeleteRange, responseTxn } of response.responses) {
    if (responseRange !== undefined) yield* plainRange(responseRange);
    else if (responseDeleteRange !== undefined) yield* plainDeletion(responseDeleteRange);
    else if (responseTxn !== undefined) yield* plainTxn(responseTxn);
  }
  return response;
}

/** The elements of a list are either all lazy or all plain. */
function* makePlain(kvs: KeyValue[]): Steps<void> {
  if (kvs[0] === undefined || !isStoredPair(kvs[0])) return;
  for (let at = 0; at < kvs.length; at += 1) {
    kvs[at] = plainPair(kvs[at] as KeyValue);
    if (at % STEP_ITEMS === STEP_ITEMS - 1) yield;
  }
}

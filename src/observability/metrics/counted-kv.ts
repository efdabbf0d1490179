/** Counts the keys of KV requests, whether they come from the network or the embedding program. */
import type { TxnRequest } from "../../api/index.ts";
import type { Services } from "../../server/index.ts";
import { countKey, type TrafficCounts } from "./traffic.ts";

export function countedKv(kv: Services["kv"], traffic: TrafficCounts): Services["kv"] {
  const { reads, writes } = traffic;
  return {
    compact: kv.compact,
    range(request, context) {
      countKey(reads, request.key);
      return kv.range(request, context);
    },
    rangeStream(request, context) {
      countKey(reads, request.key);
      return kv.rangeStream(request, context);
    },
    put(request, context) {
      countKey(writes, request.key);
      return kv.put(request, context);
    },
    deleteRange(request, context) {
      countKey(writes, request.key);
      return kv.deleteRange(request, context);
    },
    txn(request, context) {
      countTxn(request, traffic);
      return kv.txn(request, context);
    },
  };
}

/** A transaction counts once: for the first key that it may write, or else for one that it reads. */
function countTxn({ compare, success, failure }: TxnRequest, { reads, writes }: TrafficCounts): void {
  const written = firstWritten(success) ?? firstWritten(failure);
  const key = written ?? success[0]?.requestRange?.key ?? compare[0]?.key;
  if (key !== undefined) countKey(written === undefined ? reads : writes, key);
}

function firstWritten(operations: TxnRequest["success"]): Uint8Array | undefined {
  for (const { requestPut, requestDeleteRange } of operations) {
    const write = requestPut ?? requestDeleteRange;
    if (write !== undefined) return write.key;
  }
  return undefined;
}

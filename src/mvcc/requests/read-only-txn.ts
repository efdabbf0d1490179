/** Transactions whose operations are all ranges. Compares and operations see one revision. */
import type { RangeRequest, RangeResponse, ResponseOp, TxnRequest, TxnResponse } from "../../api/index.ts";
import { assert } from "../../base/assert.ts";
import type { Slicer } from "../../base/async/slicer.ts";
import type { Revision } from "../../base/ids.ts";
import type { AnswerBudget } from "../answer-budget.ts";
import type { HistoryParts } from "../history/history.ts";
import { allHoldNow } from "./compare.ts";
import { decideInSlices } from "./compare-scan.ts";
import { RangeRead, rangeSingle, responseHeader } from "./range.ts";
import { checkTxnRevision } from "./write-txn.ts";

/**
 * The response, if it is in memory and no range has more than `bytesMax`. `isNewest` means that the
 * index has no changes after `revision`.
 */
export function readOnlyTxnNow(
  { index, rows }: HistoryParts,
  request: TxnRequest,
  revision: Revision,
  compacted: Revision,
  isNewest: boolean,
  bytesMax: number,
): TxnResponse | undefined {
  const succeeded = allHoldNow(index, rows, request.compare, revision, false);
  if (succeeded === undefined) return undefined;
  const responses: ResponseOp[] = [];
  for (const range of checkedRanges(request, succeeded, revision, compacted)) {
    const at = revisionOf(range, revision);
    const response =
      range.rangeEnd.length === 0
        ? rangeSingle(index, rows, range, at, revision, false)
        : new RangeRead(index, rows, range, at).peek(revision, isNewest && at === revision, bytesMax);
    if (response === undefined) return undefined;
    responses.push(rangeOp(response));
  }
  return { header: responseHeader(revision), succeeded, responses };
}

/** In slices. The caller keeps compaction away from `lowestRevision` and everything after it. */
export async function readOnlyTxn(
  { index, rows }: HistoryParts,
  request: TxnRequest,
  revision: Revision,
  compacted: Revision,
  slicer: Slicer,
  budget: AnswerBudget,
): Promise<TxnResponse> {
  const [succeeded = false] = await decideInSlices({ index, rows }, request, revision, slicer);
  const responses: ResponseOp[] = [];
  for (const range of checkedRanges(request, succeeded, revision, compacted)) {
    responses.push(rangeOp(await new RangeRead(index, rows, range, revisionOf(range, revision)).sliced(revision, slicer, budget)));
  }
  return { header: responseHeader(revision), succeeded, responses };
}

/** The lowest past revision that an operation of either branch requests, or `current`. */
export function lowestRevision(request: TxnRequest, current: Revision): Revision {
  let lowest = current;
  for (const ops of [request.success, request.failure]) {
    for (const { requestRange } of ops) {
      if (requestRange !== undefined && requestRange.revision > 0 && requestRange.revision < lowest) lowest = requestRange.revision;
    }
  }
  return lowest;
}

/** The ranges of the chosen branch. @throws future-revision, compacted */
function checkedRanges(request: TxnRequest, succeeded: boolean, revision: Revision, compacted: Revision): RangeRequest[] {
  return (succeeded ? request.success : request.failure).map(({ requestRange }) => {
    assert(requestRange !== undefined, "read-only transaction has an operation that is not a range");
    checkTxnRevision(requestRange.revision, revision, compacted);
    return requestRange;
  });
}

function revisionOf(range: RangeRequest, current: Revision): Revision {
  return range.revision > 0 ? Math.min(range.revision, current) : current;
}

function rangeOp(response: RangeResponse): ResponseOp {
  return { responseRange: response, responsePut: undefined, responseDeleteRange: undefined, responseTxn: undefined };
}

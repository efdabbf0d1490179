/** Rejects requests that etcd members would apply inconsistently in a mixed cluster. */
import type { TxnRequest } from "../../api/index.ts";
import { EtcdError, GrpcCode } from "../../base/errors.ts";

/** The request would leave the members with different data. */
export class SplittingRequestError extends EtcdError {
  constructor() {
    super(
      "splits-cluster",
      GrpcCode.FailedPrecondition,
      "etcdserver: a transaction that writes cannot read a past revision as long as members of etcd before 3.7 may be in the cluster: they would not agree on it",
    );
    this.name = "SplittingRequestError";
  }
}

/**
 * Before etcd 3.7, only the member that received the request checks that a range's revision still
 * exists. The others apply the writes regardless.
 * @throws SplittingRequestError
 */
export function requireSameEverywhere(request: TxnRequest, clusterVersion: string | undefined): void {
  if (/^3\.[0-6]\./.test(clusterVersion ?? "") && readsPast(request)) throw new SplittingRequestError();
}

function readsPast({ success, failure }: TxnRequest): boolean {
  return [...success, ...failure].some(
    ({ requestRange, requestTxn }) => (requestRange?.revision ?? 0) > 0 || (requestTxn !== undefined && readsPast(requestTxn)),
  );
}

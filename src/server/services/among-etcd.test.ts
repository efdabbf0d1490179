import { expect, it } from "vitest";
import * as api from "../../api/index.ts";
import { GrpcCode } from "../../base/errors.ts";
import { requireSameEverywhere } from "./among-etcd.ts";

it("rejects a transaction that reads a past revision, if the cluster version is below 3.7", () => {
  const read = (revision: number) => api.RequestOp.create({ requestRange: api.RangeRequest.create({ revision }) });
  const direct = api.TxnRequest.create({ success: [read(5)] });
  const nested = api.TxnRequest.create({ failure: [api.RequestOp.create({ requestTxn: direct })] });
  for (const request of [direct, nested]) {
    expect(() => requireSameEverywhere(request, "3.6.0")).toThrow(
      expect.objectContaining({ reason: "splits-cluster", grpcCode: GrpcCode.FailedPrecondition }),
    );
    expect(() => requireSameEverywhere(request, "3.7.0")).not.toThrow();
  }
  expect(() => requireSameEverywhere(api.TxnRequest.create({ success: [read(0)] }), "3.6.0")).not.toThrow();
});

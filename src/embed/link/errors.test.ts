import { expect, test } from "vitest";
import { RpcError, rpcError } from "../../api/index.ts";
import { EtcdError, GrpcCode } from "../../base/errors.ts";
import { errorFrom, factsOf } from "./errors.ts";

test("an API error keeps its class across threads, and the code that a lock or election gave it", () => {
  const error = rpcError("lease-not-found");
  expect(errorFrom(factsOf(error))).toBeInstanceOf(RpcError);
  const { reason, message } = error;
  const grpcCode = GrpcCode.Unknown;
  expect(errorFrom(factsOf(new EtcdError(reason, grpcCode, message, { cause: error })))).toMatchObject({ reason, message, grpcCode });
});

import { expect, test } from "vitest";
import { RpcError, rpcError, withUnknownCode } from "../../api/index.ts";
import { errorFrom, factsOf } from "./errors.ts";

test("an API error keeps its class across threads, and the code that a lock or election gave it", () => {
  const error = rpcError("lease-not-found");
  expect(errorFrom(factsOf(error))).toBeInstanceOf(RpcError);
  const { reason, message, grpcCode } = withUnknownCode(error);
  expect(errorFrom(factsOf(withUnknownCode(error)))).toMatchObject({ reason, message, grpcCode });
});

import { expect, test } from "vitest";
import { RpcError, rpcError, withUnknownCode } from "../../api/index.ts";
import { errorFrom, factsOf } from "./errors.ts";

test("an error of the API crosses with its class, and with another code where a lock or an election has given it one", () => {
  const error = rpcError("lease-not-found");
  expect(errorFrom(factsOf(error))).toBeInstanceOf(RpcError);
  const { reason, message, grpcCode } = withUnknownCode(error);
  expect(errorFrom(factsOf(withUnknownCode(error)))).toMatchObject({ reason, message, grpcCode });
});

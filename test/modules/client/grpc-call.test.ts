import type { ClientHttp2Stream } from "node:http2";
import { PassThrough } from "node:stream";
import { expect, it } from "vitest";
import { KvService, RangeResponse } from "../../../src/api/index.ts";
import { GrpcCall } from "../../../src/net/grpc-client/call.ts";
import type { Failure } from "../../../src/net/grpc-client/failure.ts";
import { frameOf } from "../../../src/net/grpc-client/framing.ts";

it("a call keeps data that Node emits before the response headers", async () => {
  const stream = new PassThrough();
  const failed = ({ kind }: Failure): Error => new Error(kind);
  const parts = { response: KvService.range.response, messageBytesMax: 1000, signal: undefined, failed };
  const call = new GrpcCall(stream as unknown as ClientHttp2Stream, parts);
  const frame = frameOf(KvService.range.response, RangeResponse.create({ count: 7 }));
  stream.emit("data", frame.subarray(0, 6));
  stream.emit("response", { ":status": 200 });
  stream.emit("data", frame.subarray(6));
  stream.emit("trailers", { "grpc-status": "0" });
  stream.emit("close");
  expect((await call.next())?.map(({ count }) => count)).toEqual([7]);
  expect(await call.next()).toBeUndefined();
});

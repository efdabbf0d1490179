import { EtcdError, GrpcCode } from "../../base/errors.ts";

/** Why bytes could not be decoded as a message. */
export type ProtoDecodeReason = "invalid-wire-format" | "invalid-utf8" | "recursion-depth" | "too-many-fields";

const TEXTS: Readonly<Record<ProtoDecodeReason, string>> = {
  "invalid-wire-format": "proto: cannot parse invalid wire-format data",
  "invalid-utf8": "string field contains invalid UTF-8",
  "recursion-depth": "proto: exceeded maximum recursion depth",
  "too-many-fields": "etcdserver: request is too large",
};

/**
 * The bytes are not a valid message of the expected type. The text is that of etcd's protobuf
 * library. The gRPC layer prefixes it with `grpc: error unmarshalling request: ` and keeps the
 * code, Internal.
 */
export class ProtoDecodeError extends EtcdError {
  declare readonly reason: ProtoDecodeReason;

  constructor(reason: ProtoDecodeReason) {
    super(reason, GrpcCode.Internal, TEXTS[reason]);
    this.name = "ProtoDecodeError";
  }
}

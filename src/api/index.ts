/**
 * The v3 API: messages with their wire form, services, errors and the JSON mapping. No behaviour.
 */
export * from "./deadline-lease-id.ts";
export { EncodedRange, encodedRangeIn, type RangeRest } from "./encoded-range.ts";
export * from "./gen/index.ts";
export * from "./json.ts";
export { removeLimitRequest, setLimitRequest } from "./limit-requests.ts";
export { hasLongReads, isLongRead } from "./long-reads.ts";
export { encodePieces, isLarge, isSlowToEncode, printPieces } from "./pieces.ts";
export { REPEATABLE } from "./repeatable.ts";
export { requestFieldsMax } from "./request-limits.ts";
export * from "./rpc-errors.ts";
export { type MethodKind, methodKind, SERVICE_METHODS } from "./service-methods.ts";
export * from "./versions.ts";
export { bytesAfter, type WatchResponsePart } from "./watch-part.ts";
export { hasLargeEvents, watchPieces } from "./watch-pieces.ts";
export { ProtoDecodeError, type ProtoDecodeReason } from "./wire/decode-error.ts";
export type { EnumDescriptor, FieldDescriptor, FieldKind, MessageType, MethodDescriptor } from "./wire/message-type.ts";
export { MESSAGE_DEPTH_MAX } from "./wire/reader.ts";
export { Writer } from "./wire/writer.ts";

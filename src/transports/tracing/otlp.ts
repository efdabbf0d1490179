/**
 * Spans in OpenTelemetry's protocol: the message
 * `opentelemetry.proto.collector.trace.v1.ExportTraceServiceRequest`.
 */
import { Writer } from "../../api/index.ts";
import { type Attributes, type AttributeValue, type FinishedSpan, SpanKind } from "./span.ts";

const VARINT = 0;
const FIXED64 = 1;
const BYTES = 2;
const FIXED32 = 5;

const LOW = 0xffff_ffffn;

const STATUS_ERROR = 2;
/** Span flags: it is known whether the parent is remote, and the parent is remote. */
const HAS_REMOTE = 0x100;
const IS_REMOTE = 0x200;

/**
 * The instrumentation scopes of call spans and operation spans. They have etcd's names, because
 * queries filter by them.
 */
const SCOPES: Readonly<Record<FinishedSpan["kind"], string>> = {
  [SpanKind.server]: "go.opentelemetry.io/contrib/instrumentation/google.golang.org/grpc/otelgrpc",
  [SpanKind.internal]: "go.etcd.io/etcd",
};

/**
 * One request with all `spans`. `epochMs` is the wall time at which the monotonic clock showed 0.
 */
export function encodeExport(resource: Attributes, spans: readonly FinishedSpan[], epochMs: number): Uint8Array {
  const writer = new Writer();
  const message = (field: number, write: () => void): void => {
    const mark = writer.length;
    write();
    writer.close(field * 8 + BYTES, mark);
  };
  /** Four bytes, the least significant first. */
  const fixed32 = (value: number): void => writer.uint32(bytesTurned(value));
  const id = (field: number, ...words: bigint[]): void =>
    message(field, () => {
      for (const word of words.reverse()) {
        writer.uint32(Number(word & LOW));
        writer.uint32(Number(word >> 32n));
      }
    });
  const time = (field: number, ms: number): void => {
    const nanoseconds = BigInt(Math.round((epochMs + ms) * 1000)) * 1000n;
    fixed32(Number(nanoseconds >> 32n));
    fixed32(Number(nanoseconds & LOW));
    writer.varint32(field * 8 + FIXED64);
  };
  const attributes = (field: number, all: Attributes): void => {
    for (const [key, value] of Object.entries(all).reverse()) {
      message(field, () => {
        message(2, () => writeValue(writer, value));
        writer.string(1 * 8 + BYTES, key);
      });
    }
  };
  const span = ({ context, parentId, name, kind, startMs, endMs, attributes: its, error }: FinishedSpan): void => {
    fixed32(context.flags | HAS_REMOTE | (kind === SpanKind.server ? IS_REMOTE : 0));
    writer.varint32(16 * 8 + FIXED32);
    message(15, () => {
      if (error === undefined) return;
      writer.number(3 * 8 + VARINT, STATUS_ERROR);
      writer.string(2 * 8 + BYTES, error);
    });
    attributes(9, its);
    time(8, endMs);
    time(7, startMs);
    writer.number(6 * 8 + VARINT, kind);
    writer.string(5 * 8 + BYTES, name);
    if (parentId !== undefined) id(4, parentId);
    if (context.state !== "") writer.string(3 * 8 + BYTES, context.state);
    id(2, context.spanId);
    id(1, context.traceHigh, context.traceLow);
  };
  message(1, () => {
    for (const kind of Object.values(SpanKind)) {
      const ofKind = spans.filter((one) => one.kind === kind);
      if (ofKind.length === 0) continue;
      message(2, () => {
        for (const one of ofKind.reverse()) message(2, () => span(one));
        message(1, () => writer.string(1 * 8 + BYTES, SCOPES[kind]));
      });
    }
    message(1, () => attributes(1, resource));
  });
  return writer.view();
}

function bytesTurned(value: number): number {
  return ((value & 0xff) << 24) | ((value & 0xff00) << 8) | ((value >>> 8) & 0xff00) | (value >>> 24);
}

function writeValue(writer: Writer, value: AttributeValue): void {
  if (typeof value === "string") writer.string(1 * 8 + BYTES, value);
  else if (typeof value === "boolean") writer.bool(2 * 8 + VARINT, value);
  else if (typeof value === "number") writer.number(3 * 8 + VARINT, value);
  else writer.bigint(3 * 8 + VARINT, value);
}

/**
 * A collector of traces, as OpenTelemetry has them: keeps what exporters send over gRPC, read with
 * another library than the server's.
 */
import { once } from "node:events";
import type { IncomingHttpHeaders, ServerHttp2Stream } from "node:http2";
import protobuf from "protobufjs";
import { answer, GrpcStub } from "./grpc-stub.ts";

/** The part of opentelemetry-proto that traces need. */
const SCHEMA = `
  syntax = "proto3";
  message ExportTraceServiceRequest { repeated ResourceSpans resource_spans = 1; }
  message ResourceSpans { Resource resource = 1; repeated ScopeSpans scope_spans = 2; string schema_url = 3; }
  message Resource { repeated KeyValue attributes = 1; }
  message ScopeSpans { Scope scope = 1; repeated Span spans = 2; string schema_url = 3; }
  message Scope { string name = 1; string version = 2; }
  message Span {
    bytes trace_id = 1; bytes span_id = 2; string trace_state = 3; bytes parent_span_id = 4; string name = 5; int32 kind = 6;
    fixed64 start_time_unix_nano = 7; fixed64 end_time_unix_nano = 8; repeated KeyValue attributes = 9; repeated Event events = 11;
    Status status = 15; fixed32 flags = 16;
  }
  message Event { fixed64 time_unix_nano = 1; string name = 2; repeated KeyValue attributes = 3; }
  message Status { string message = 2; int32 code = 3; }
  message KeyValue { string key = 1; AnyValue value = 2; }
  message AnyValue { oneof value { string string_value = 1; bool bool_value = 2; int64 int_value = 3; double double_value = 4; } }
`;
const ExportRequest = protobuf.parse(SCHEMA).root.lookupType("ExportTraceServiceRequest");

const EXPORT_PATH = "/opentelemetry.proto.collector.trace.v1.TraceService/Export";
const PREFIX_BYTES = 5;

type Attributes = Readonly<Record<string, string | boolean>>;

interface KeyValue {
  readonly key: string;
  readonly value?: Attributes;
}

interface SpanMessage {
  readonly traceId: string;
  readonly spanId: string;
  readonly parentSpanId: string;
  readonly traceState: string;
  readonly name: string;
  readonly kind: number;
  readonly flags: number;
  readonly startTimeUnixNano: string;
  readonly endTimeUnixNano: string;
  readonly attributes: readonly KeyValue[];
  readonly events: readonly { readonly name: string; readonly attributes: readonly KeyValue[] }[];
  readonly status?: { readonly code: number; readonly message: string };
}

interface ExportMessage {
  readonly resourceSpans: readonly {
    readonly resource: { readonly attributes: readonly KeyValue[] };
    readonly schemaUrl: string;
    readonly scopeSpans: readonly {
      readonly scope: { readonly name: string; readonly version: string };
      readonly schemaUrl: string;
      readonly spans: readonly SpanMessage[];
    }[];
  }[];
}

/**
 * One span with what belongs to its batch. Ids in hexadecimal, times in nanoseconds since 1970,
 * integers as texts.
 */
export interface CollectedSpan {
  readonly name: string;
  readonly traceId: string;
  readonly spanId: string;
  readonly parent: string;
  readonly traceState: string;
  readonly kind: number;
  readonly flags: number;
  readonly start: bigint;
  readonly end: bigint;
  readonly attributes: Attributes;
  readonly events: readonly { readonly name: string; readonly attributes: Attributes }[];
  readonly status: { readonly code: number; readonly message: string } | undefined;
  readonly resource: Attributes;
  readonly resourceSchema: string;
  readonly scope: { readonly name: string; readonly version: string; readonly schema: string };
}

function attributesOf(pairs: readonly KeyValue[]): Attributes {
  return Object.fromEntries(pairs.map(({ key, value }) => [key, Object.values(value ?? {})[0] ?? ""]));
}

const hex = (base64: string): string => Buffer.from(base64, "base64").toString("hex");

function spansOf(body: Uint8Array): CollectedSpan[] {
  const message = ExportRequest.toObject(ExportRequest.decode(body), { longs: String, bytes: String, defaults: true }) as ExportMessage;
  return message.resourceSpans.flatMap(({ resource, schemaUrl: resourceSchema, scopeSpans }) =>
    scopeSpans.flatMap(({ scope, schemaUrl, spans }) =>
      spans.map((span) => ({
        name: span.name,
        traceId: hex(span.traceId),
        spanId: hex(span.spanId),
        parent: hex(span.parentSpanId),
        traceState: span.traceState,
        kind: span.kind,
        flags: span.flags,
        start: BigInt(span.startTimeUnixNano),
        end: BigInt(span.endTimeUnixNano),
        attributes: attributesOf(span.attributes),
        events: span.events.map(({ name, attributes }) => ({ name, attributes: attributesOf(attributes) })),
        status: span.status ?? undefined,
        resource: attributesOf(resource.attributes),
        resourceSchema,
        scope: { ...scope, schema: schemaUrl },
      })),
    ),
  );
}

export class OtlpCollector {
  readonly spans: CollectedSpan[] = [];
  /** Headers of each call, in order. */
  readonly calls: IncomingHttpHeaders[] = [];
  /** What calls are answered: a gRPC status, or nothing at all. */
  answer: number | "none" = 0;
  #stub: GrpcStub | undefined;

  /** `port` 0: any free one. */
  static async start(port = 0): Promise<OtlpCollector> {
    const collector = new OtlpCollector();
    collector.#stub = await GrpcStub.start((stream, headers) => void collector.#serve(stream, headers), { port });
    return collector;
  }

  /** As the setting wants it. */
  get address(): string {
    return `127.0.0.1:${this.#stub?.port}`;
  }

  /** Names of all spans, in the order of their ends. */
  get names(): string[] {
    return this.spans.map(({ name }) => name);
  }

  async #serve(stream: ServerHttp2Stream, headers: IncomingHttpHeaders): Promise<void> {
    const chunks: Buffer[] = [];
    stream.on("data", (chunk: Buffer) => chunks.push(chunk));
    await once(stream, "end");
    this.calls.push(headers);
    if (this.answer === "none") return;
    const known = headers[":path"] === EXPORT_PATH && headers["content-type"] === "application/grpc";
    const status = known ? this.answer : 12;
    if (status === 0) this.spans.push(...spansOf(Buffer.concat(chunks).subarray(PREFIX_BYTES)));
    answer(stream, status, "", Buffer.alloc(status === 0 ? PREFIX_BYTES : 0));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#stub?.close();
  }
}

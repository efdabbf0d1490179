/** Span types and trace propagation (W3C Trace Context). */

import { unmapped } from "../../base/net/remote-address.ts";

/** Where a call came in. */
export interface ServerAddress {
  readonly address: string;
  readonly port: number;
}

/** Undefined for Unix sockets and for streams that are not sockets. */
export function serverAddressOf(socket: object): ServerAddress | undefined {
  const { localAddress, localPort } = socket as { readonly localAddress?: string; readonly localPort?: number };
  return localAddress === undefined || localPort === undefined ? undefined : { address: unmapped(localAddress), port: localPort };
}

/** What is known of a call when it begins. */
export interface CallOrigin {
  readonly traceparent: string | undefined;
  readonly tracestate: string | undefined;
  /** Undefined for Unix sockets. */
  readonly server: ServerAddress | undefined;
}

/** Identifies a span within a trace. Ids are unsigned. */
export interface SpanContext {
  readonly traceHigh: bigint;
  readonly traceLow: bigint;
  readonly spanId: bigint;
  /** As in `traceparent`: {@link SAMPLED}, {@link RANDOM}. */
  readonly flags: number;
  /** `tracestate`, propagated unchanged. */
  readonly state: string;
}

export const SAMPLED = 1;
const RANDOM = 2;

export type AttributeValue = string | number | bigint | boolean;
export type Attributes = Readonly<Record<string, AttributeValue>>;

/** Kinds of spans, by their numbers in OTLP. */
export const SpanKind = { internal: 1, server: 2 } as const;

/** A span that is over. Times are those of the monotonic clock, in milliseconds. */
export interface FinishedSpan {
  readonly context: SpanContext;
  /** Absent: the span begins a trace. */
  readonly parentId: bigint | undefined;
  readonly name: string;
  readonly kind: (typeof SpanKind)[keyof typeof SpanKind];
  readonly startMs: number;
  readonly endMs: number;
  readonly attributes: Attributes;
  /** Set for a server-side error. */
  readonly error: string | undefined;
}

const VERSION_0 = /^00-([0-9a-f]{32})-([0-9a-f]{16})-0([0-3])$/;
/** Later versions may append fields. */
const LATER_VERSION = /^(?!00|ff)[0-9a-f]{2}-([0-9a-f]{32})-([0-9a-f]{16})-([0-9a-f]{2})(?:-.*)?$/;
const STATE = /^[\x20-\x7e]{1,512}$/;

/** The caller's span context. Undefined if it is absent or malformed. */
export function remoteContext(traceparent: string | undefined, tracestate: string | undefined): SpanContext | undefined {
  if (traceparent === undefined) return undefined;
  const [, trace = "", span = "", flags = ""] = VERSION_0.exec(traceparent) ?? LATER_VERSION.exec(traceparent) ?? [];
  if (/^0*$/.test(trace) || /^0*$/.test(span)) return undefined;
  return {
    traceHigh: BigInt(`0x${trace.slice(0, 16)}`),
    traceLow: BigInt(`0x${trace.slice(16)}`),
    spanId: BigInt(`0x${span}`),
    flags: Number.parseInt(flags, 16) & (SAMPLED | RANDOM),
    state: tracestate !== undefined && STATE.test(tracestate) ? tracestate : "",
  };
}

/** The dependencies shared by all gateway calls. */

import type { IncomingHttpHeaders } from "node:http";
import type { Socket } from "node:net";
import { messageTooLarge, parseJson } from "../../api/index.ts";
import { EtcdError, GrpcCode } from "../../base/errors.ts";
import { CallParts, type CallPartsOptions } from "../calls/call-parts.ts";
import type { Method } from "../calls/methods.ts";
import type { RunningCall } from "../calls/running-call.ts";
import { serverAddressOf } from "../tracing/span.ts";
import type { CallSpan } from "../tracing/tracer.ts";
import type { GatewayLimits } from "./gateway-limits.ts";

export class GatewayParts extends CallParts {
  readonly limits: GatewayLimits;

  constructor(options: CallPartsOptions & { limits: GatewayLimits }) {
    super(options);
    this.limits = options.limits;
  }

  /**
   * Starts a span if the call is traced. As with etcd, callers pass the trace context in metadata
   * headers.
   */
  trace({ descriptor }: Method, socket: Socket, headers: IncomingHttpHeaders): CallSpan | undefined {
    return this.tracer?.begin(descriptor.path, {
      traceparent: first(headers["grpc-metadata-traceparent"]),
      tracestate: first(headers["grpc-metadata-tracestate"]),
      server: serverAddressOf(socket),
    });
  }

  /**
   * Parses, validates and counts one request. @throws EtcdError if it is "invalid-json" or too
   * large
   */
  requestOf(call: RunningCall, { descriptor: { request: type } }: Method, json: Uint8Array): object {
    const { jsonValues, messageBytes } = this.limits;
    const request = parseJson(type, json, jsonValues);
    const size = type.byteLength(request);
    if (size > messageBytes) throw messageTooLarge(size, messageBytes);
    call.received(size);
    return request;
  }

  override asEtcdError(error: unknown): EtcdError {
    if (!isStringTooLong(error)) return super.asEtcdError(error);
    return new EtcdError("message-too-large", GrpcCode.ResourceExhausted, "grpc: trying to send message larger than max (in JSON)", {
      cause: error,
    });
  }
}

function first(value: string | string[] | undefined): string | undefined {
  return typeof value === "string" ? value : value?.[0];
}

/** True if a JSON response exceeds V8's maximum string length (about 512 MB). */
function isStringTooLong(error: unknown): boolean {
  return error instanceof RangeError && error.message === "Invalid string length";
}

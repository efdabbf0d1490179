/** Call errors, with the texts of etcdctl and grpc-go. */
import { STATUS_CODES } from "node:http";
import { EtcdError, GrpcCode } from "../../base/errors.ts";
import { tlsReason } from "../../base/net/tls-reasons.ts";
import type { Address, Failure } from "../../net/grpc-client/index.ts";

const CODE_NAMES = new Map<number, string>(Object.entries(GrpcCode).map(([name, code]) => [code, name]));

export class GrpcError extends Error {
  readonly code: number;
  /** The server's message, or a local one if no server responded. */
  readonly details: string;

  constructor(code: number, details: string, options: { cause?: unknown } = {}) {
    super(textOf(code, details), options);
    this.code = code;
    this.details = details;
  }

  /** The form that gRPC libraries log. */
  get rpcText(): string {
    return `rpc error: code = ${codeName(this.code)} desc = ${this.details}`;
  }
}

/** The caller's own deadline or cancellation, with Go's words. */
export class ContextError extends GrpcError {
  constructor(kind: "deadline" | "canceled", details?: string) {
    const text = kind === "deadline" ? "context deadline exceeded" : "context canceled";
    super(kind === "deadline" ? GrpcCode.DeadlineExceeded : GrpcCode.Canceled, details ?? text);
    this.message = text;
  }
}

/** Rewords an error of the library as etcdctl would report it. Other errors are unchanged. */
export function inEtcdctlWords(error: unknown): unknown {
  if (!EtcdError.is(error)) return error;
  // The tool's channels attach this cause.
  if (error.cause instanceof GrpcError) return error.cause;
  if (error.reason === "canceled") return new ContextError("canceled");
  if (error.reason !== "deadline-exceeded") return new GrpcError(error.grpcCode, error.message);
  const last = inEtcdctlWords(error.cause);
  const timeout = new ContextError("deadline", last instanceof GrpcError ? `latest balancer error: ${last.details}` : undefined);
  // etcdctl does not retry a membership change, and so prints this reason.
  if (EtcdError.is(error.cause) && error.cause.reason === "unhealthy-cluster") timeout.message += ` after ${error.cause.message}`;
  return timeout;
}

function codeName(code: number): string {
  return CODE_NAMES.get(code) ?? `Code(${code})`;
}

/** etcd's own errors are known by their texts and stand for themselves. */
function textOf(code: number, details: string): string {
  return details.startsWith("etcdserver: ") ? details : `rpc error: code = ${codeName(code)} desc = ${details}`;
}

/** HTTP/2's codes in their order, and what Go makes of them. */
const RESETS: readonly (readonly [name: string, code: GrpcCode])[] = [
  ["NO_ERROR", GrpcCode.Internal],
  ["PROTOCOL_ERROR", GrpcCode.Internal],
  ["INTERNAL_ERROR", GrpcCode.Internal],
  ["FLOW_CONTROL_ERROR", GrpcCode.ResourceExhausted],
  ["SETTINGS_TIMEOUT", GrpcCode.Internal],
  ["STREAM_CLOSED", GrpcCode.Internal],
  ["FRAME_SIZE_ERROR", GrpcCode.Internal],
  ["REFUSED_STREAM", GrpcCode.Unavailable],
  ["CANCEL", GrpcCode.Canceled],
  ["COMPRESSION_ERROR", GrpcCode.Internal],
  ["CONNECT_ERROR", GrpcCode.Internal],
  ["ENHANCE_YOUR_CALM", GrpcCode.ResourceExhausted],
  ["INADEQUATE_SECURITY", GrpcCode.PermissionDenied],
  ["HTTP_1_1_REQUIRED", GrpcCode.Internal],
];

const HTTP_STATUSES: Readonly<Record<number, GrpcCode>> = {
  400: GrpcCode.Internal,
  401: GrpcCode.Unauthenticated,
  403: GrpcCode.PermissionDenied,
  404: GrpcCode.Unimplemented,
  429: GrpcCode.Unavailable,
  502: GrpcCode.Unavailable,
  503: GrpcCode.Unavailable,
  504: GrpcCode.Unavailable,
};

export function errorOfFailure(address: Address, failure: Failure): GrpcError {
  switch (failure.kind) {
    case "unreachable":
      return dialError(address, failure.timedOut ? "i/o timeout" : undefined, failure.cause);
    case "refused":
      return resetError(
        RESETS.findIndex(([name]) => name === "REFUSED_STREAM"),
        { cause: failure.cause },
      );
    case "broken":
      return new GrpcError(GrpcCode.Unavailable, `error reading from server: ${failure.cause?.message ?? "EOF"}`, failure);
    case "reset":
      if (failure.answered) return new GrpcError(GrpcCode.Internal, "server closed the stream without sending trailers", failure);
      return resetError(failure.code, failure);
    case "status":
      return new GrpcError(Number.isInteger(failure.code) ? failure.code : GrpcCode.Unknown, failure.message);
    case "http-status": {
      const { status } = failure;
      const text = `unexpected HTTP status code received from server: ${status} (${STATUS_CODES[status] ?? ""})`;
      return new GrpcError(HTTP_STATUSES[status] ?? GrpcCode.Unknown, text);
    }
    case "too-large": {
      const text = `grpc: received message larger than max (${failure.bytes} vs. ${failure.bytesMax})`;
      return new GrpcError(GrpcCode.ResourceExhausted, text);
    }
    case "compressed":
      return new GrpcError(GrpcCode.Internal, "grpc: compressed flag set with identity or empty encoding");
    case "undecodable":
      return new GrpcError(GrpcCode.Internal, `grpc: failed to unmarshal the received message: it is no ${failure.typeName}`, failure);
    case "cut-off":
      return new GrpcError(GrpcCode.Internal, "unexpected EOF");
    case "unanswered":
      return new GrpcError(GrpcCode.Internal, "cardinality violation: received no response message from non-server-streaming RPC");
    case "canceled": {
      const reason: unknown = failure.signal?.reason;
      return reason instanceof GrpcError ? reason : new ContextError("canceled");
    }
    default:
      return failure satisfies never;
  }
}

function resetError(code: number, options: { cause: Error | undefined }): GrpcError {
  const [name, grpcCode] = RESETS[code] ?? [`unknown error code 0x${code.toString(16)}`, GrpcCode.Unknown];
  return new GrpcError(grpcCode, `stream terminated by RST_STREAM with error code: ${name}`, options);
}

/** Go's texts for Node's error codes. */
const DIAL_TEXTS: Readonly<Record<string, string>> = {
  ECONNREFUSED: "connect: connection refused",
  ENOENT: "connect: no such file or directory",
  EHOSTUNREACH: "connect: no route to host",
  ENETUNREACH: "connect: network is unreachable",
};

function dialError({ path, host, port }: Address, why: string | undefined, cause: Error | undefined): GrpcError {
  const failed = (text: string): GrpcError => new GrpcError(GrpcCode.Unavailable, `connection error: desc = "${text}"`, { cause });
  const reason = cause === undefined ? "" : tlsReason(cause);
  if (/^(remote error: )?tls: /.test(reason)) return failed(`transport: authentication handshake failed: ${reason}`);
  const { code = "" } = (cause ?? {}) as NodeJS.ErrnoException;
  // It took the connection, but speaks no HTTP/2.
  if (code === "ERR_HTTP2_ERROR")
    return failed(
      `error reading server preface: ${cause?.message}; if the member requires TLS, pass --cluster-secret-file or a certificate`,
    );
  if (code === "ENOTFOUND") return failed(`transport: Error while dialing: dial tcp: lookup ${host}: no such host`);
  const where = path === undefined ? `tcp ${host}:${port}` : `unix ${path}`;
  const text = why ?? DIAL_TEXTS[code] ?? cause?.message ?? "the connection was closed";
  return failed(`transport: Error while dialing: dial ${where}: ${text}`);
}

/**
 * Client-side errors, and the conversion of server responses into the same errors that an
 * in-process member throws. Every rejection from the client is an `EtcdError`. Recognize it with
 * `EtcdError.is`, and branch on `reason` or `grpcCode`.
 */

import { RPC_ERRORS, RpcError, type RpcErrorReason, rpcError } from "../api/index.ts";
import { EtcdError, GrpcCode } from "../base/errors.ts";
import { isError } from "../base/is-error.ts";
import { LIMIT_FORM, LIMIT_REACHED } from "../layouts/prefix-limit.ts";

/** Reasons for errors raised by the client. The server's are in `RpcErrorReason`. */
export type ClientErrorReason =
  | "client-closed"
  | "invalid-use"
  | "invalid-cursor"
  | "undecodable"
  | "bad-answer"
  | "unavailable"
  | "certificate-refused"
  | "lease-lost"
  | "lock-lost"
  | "job-lost"
  | "job-exists"
  | "job-running"
  | "record-exists"
  | "wrong-clock"
  | "lock-busy"
  | "election-lost"
  | "barrier-held"
  | "too-many-clients"
  | "already-queued"
  | "stm-conflict"
  | "duplicate"
  | "index-not-ready"
  | "index-mismatch"
  | "unknown-rpc-error";

/** The base class of errors raised by the client. */
export class ClientError extends EtcdError {
  declare readonly reason: ClientErrorReason;

  constructor(reason: ClientErrorReason, code: GrpcCode, message: string, options?: { cause?: unknown }) {
    super(reason, code, message, options);
    this.name = "ClientError";
  }
}

/** The client, or one of its watches, views or sessions, is closed. Nothing was sent. */
export class ClosedError extends ClientError {
  constructor(what = "the client") {
    super("client-closed", GrpcCode.Canceled, `${what} is closed`);
    this.name = "ClosedError";
  }
}

/** The call has invalid arguments or is not allowed in this state. Nothing was sent. */
export class InvalidUseError extends ClientError {
  constructor(message: string) {
    super("invalid-use", GrpcCode.InvalidArgument, message);
    this.name = "InvalidUseError";
  }
}

/** The cursor of a page is damaged, or belongs to another prefix. Nothing was sent. */
export class InvalidCursorError extends ClientError {
  constructor() {
    super("invalid-cursor", GrpcCode.InvalidArgument, "the cursor is malformed, or belongs to another list");
    this.name = "InvalidCursorError";
  }
}

/**
 * The codec cannot decode the stored bytes. They are intact on the server, and `client.raw()` can
 * read them.
 */
export class UndecodableError extends ClientError {
  constructor(what: "key" | "value" | "pair", options?: { cause?: unknown; key?: string }) {
    super(
      "undecodable",
      GrpcCode.DataLoss,
      `the ${what}${options?.key === undefined ? "" : ` ${what === "value" ? "of " : ""}${options.key}`} cannot be decoded`,
      options,
    );
    this.name = "UndecodableError";
  }
}

/**
 * The response violates the protocol, for example because a proxy sent it. A write may or may not
 * have been applied.
 */
export class BadAnswerError extends ClientError {
  constructor(message: string, options?: { cause?: unknown }) {
    super("bad-answer", GrpcCode.Internal, message, options);
    this.name = "BadAnswerError";
  }
}

/** No endpoint could be reached, or the connection broke. */
export class UnavailableError extends ClientError {
  /** The endpoint that failed; empty if there was none to try. */
  readonly endpoint: string;
  /** If false, the request was certainly never sent and had no effect. */
  readonly requestSent: boolean;

  constructor(facts: { endpoint: string; requestSent: boolean; message: string }, options?: { cause?: unknown }) {
    super("unavailable", GrpcCode.Unavailable, facts.message, options);
    this.name = "UnavailableError";
    this.endpoint = facts.endpoint;
    this.requestSent = facts.requestSent;
  }
}

/**
 * Inside the HTTP transport: the request failed with `cause` before any of it was written.
 * @internal
 */
export class UnsentError extends Error {}

/** The error for an aborted signal, with the signal's reason as its `cause`. */
export function canceledError(signal: { readonly reason?: unknown }): EtcdError {
  const reason: unknown = signal.reason;
  if (EtcdError.is(reason)) return reason;
  const error = rpcError("canceled", { cause: reason });
  // Programs recognize `AbortController.abort` and `AbortSignal.timeout` by the error's name.
  error.name = isError(reason) ? reason.name : "AbortError";
  return error;
}

/** Whether the call timed out, by its own deadline or by the client's default. */
export function isDeadlineExceeded(error: unknown): boolean {
  return EtcdError.is(error) && error.grpcCode === GrpcCode.DeadlineExceeded;
}

/** Whether the call was cancelled by its signal. */
export function isCanceled(error: unknown): boolean {
  return EtcdError.is(error) && error.reason === "canceled";
}

const REASON_OF_TEXT: ReadonlyMap<string, RpcErrorReason> = new Map(
  (Object.keys(RPC_ERRORS) as RpcErrorReason[]).map((reason) => [RPC_ERRORS[reason][1], reason]),
);

/**
 * Converts a gRPC status to an error with the same `reason` that an in-process member would give.
 */
export function errorOfAnswer(code: number, message: string): EtcdError {
  const reason = REASON_OF_TEXT.get(message);
  const known = isGrpcCode(code) ? code : GrpcCode.Unknown;
  if (reason === undefined) {
    if (message.startsWith("grpc: received message larger than max")) return new EtcdError("message-too-large", known, message);
    if (message.startsWith(LIMIT_REACHED)) return new EtcdError("prefix-limit", known, message);
    if (message.endsWith(LIMIT_FORM)) return new EtcdError("invalid-limit", known, message);
    return new ClientError("unknown-rpc-error", known, message);
  }
  if (RPC_ERRORS[reason][0] === known) return new RpcError(reason);
  return new EtcdError(reason, known, message);
}

/** Parses a rejected watch's `cancel_reason`: plain text, or `rpc error: code = X desc = text`. */
export function errorOfCancelReason(text: string): EtcdError {
  const parts = /^rpc error: code = (\w+) desc = ([\s\S]*)$/.exec(text);
  if (parts === null) {
    const reason = REASON_OF_TEXT.get(text);
    return reason === undefined ? new ClientError("unknown-rpc-error", GrpcCode.InvalidArgument, text) : new RpcError(reason);
  }
  const code = (GrpcCode as Readonly<Record<string, GrpcCode>>)[parts[1] as string];
  return errorOfAnswer(code ?? GrpcCode.Unknown, parts[2] as string);
}

function isGrpcCode(code: number): code is GrpcCode {
  return Number.isInteger(code) && code >= GrpcCode.OK && code <= GrpcCode.Unauthenticated;
}

/**
 * Errors that occur before anything is proposed, even where the status code does not imply that.
 */
const CERTAINLY_NOT_DONE: ReadonlySet<string> = new Set([
  "client-closed",
  "invalid-use",
  "certificate-refused",
  "no-leader",
  "too-many-requests",
  "not-enough-started-members",
  "unhealthy-cluster",
  "not-primary-lessor",
  "raft-proposal-dropped",
  "password-too-long",
  "no-password-user",
  "unknown-method",
]);

/** Status codes that can be returned after the write was applied. */
const UNCERTAIN_CODES: ReadonlySet<number> = new Set([
  GrpcCode.Canceled,
  GrpcCode.Unknown,
  GrpcCode.DeadlineExceeded,
  GrpcCode.Aborted,
  GrpcCode.Internal,
  GrpcCode.Unavailable,
  GrpcCode.DataLoss,
]);

/**
 * Whether a write that failed with `error` may have been applied, or may still be. The client never
 * retries such a write by default. Read the key to find out, or pass `retry: "always"` if the write
 * is idempotent.
 */
export function mayHaveHappened(error: unknown): boolean {
  if (!EtcdError.is(error)) return true;
  if (CERTAINLY_NOT_DONE.has(error.reason)) return false;
  if (error.reason === "unavailable") return (error as UnavailableError).requestSent;
  // This error is also returned if the quota was exceeded while the write was being applied.
  if (error.reason === "no-space") return true;
  // A member applies a write even if the response is too large. The error's reason depends on the
  // transport, but its text does not.
  if (error.message.startsWith("grpc: trying to send message larger than max") || "isResponse" in error) return true;
  if (error.reason === "corrupt-cluster") return false;
  return UNCERTAIN_CODES.has(error.grpcCode);
}

/** Converts gRPC failures to the client's transport-independent errors. */

import { rpcError } from "../../api/index.ts";
import { EtcdError, GrpcCode } from "../../base/errors.ts";
import type { Failure } from "../../net/grpc-client/index.ts";
import { BadAnswerError, canceledError, errorOfAnswer, UnavailableError } from "../errors.ts";
import { certificateErrorOf } from "../transports/tls.ts";

/** Transient statuses from a proxy that is overloaded or has no healthy backend. */
const TRANSIENT_STATUS: ReadonlySet<number> = new Set([429, 502, 503, 504]);

export function errorOfFailure(endpoint: string, failure: Failure): EtcdError {
  const notSent = (why: string, cause: Error | undefined): UnavailableError =>
    new UnavailableError({ endpoint, requestSent: false, message: `${endpoint} cannot be reached: ${why}` }, { cause });
  const interrupted = (why: string, cause?: Error): UnavailableError =>
    new UnavailableError({ endpoint, requestSent: true, message: `the call to ${endpoint} was interrupted: ${why}` }, { cause });
  switch (failure.kind) {
    case "unreachable": {
      const { timedOut, afterHandshake, cause } = failure;
      if (timedOut) return notSent("timed out", cause);
      // Node servers reject a client certificate only by closing the connection.
      const hint = afterHandshake ? " right after the TLS handshake: maybe the server did not accept the client's certificate" : "";
      const isNotHttp2 = !endpoint.startsWith("https:") && (cause as { code?: unknown } | undefined)?.code === "ERR_HTTP2_ERROR";
      if (isNotHttp2) return notSent(`${describe(cause)}; if the member requires TLS, pass its cluster secret or a certificate`, cause);
      return certificateErrorOf(endpoint, cause) ?? notSent(`${describe(cause)}${hint}`, cause);
    }
    case "refused":
      return notSent("the call was refused", failure.cause);
    case "broken":
      return interrupted(describe(failure.cause), failure.cause);
    case "reset":
      return interrupted(failure.cause?.message ?? `it was reset with code ${failure.code}`, failure.cause);
    case "status":
      return errorOfAnswer(failure.code, failure.message);
    case "http-status": {
      const text = `unexpected HTTP status ${failure.status}`;
      return TRANSIENT_STATUS.has(failure.status) ? interrupted(text) : new BadAnswerError(text);
    }
    case "too-large": {
      const text = `grpc: received message larger than max (${failure.bytes} vs. ${failure.bytesMax})`;
      // A member rejects a large request with the same text.
      return Object.assign(new EtcdError("message-too-large", GrpcCode.ResourceExhausted, text), { isResponse: true });
    }
    case "compressed":
      return new BadAnswerError("received a compressed message although compression was not negotiated");
    case "undecodable":
      return new BadAnswerError(`the response is not a valid ${failure.typeName}`, { cause: failure.cause });
    case "cut-off":
      return new BadAnswerError("the response ended in the middle of a message");
    case "unanswered":
      return new BadAnswerError("the call ended with status OK but without a response");
    case "canceled":
      return failure.signal === undefined ? rpcError("canceled") : canceledError(failure.signal);
    default:
      return failure satisfies never;
  }
}

function describe(cause: Error | undefined): string {
  if (cause === undefined) return "the connection was closed";
  // A name with several addresses fails with one error per address.
  const several = (cause as { errors?: readonly Error[] }).errors;
  return cause.message !== "" || several === undefined ? cause.message : several.map(({ message }) => message).join(", ");
}

/** Reads the caller's metadata and the timeout from the headers of a JSON gateway call. */
import type { IncomingHttpHeaders } from "node:http";
import { invalidGrpcTimeout } from "../../api/index.ts";
import type { Flow } from "../../base/scheduler/flow.ts";
import type { Caller } from "../calls/running-call.ts";

/** gRPC metadata is printable ASCII. Other headers are ignored, as in etcd's gateway. */
const PRINTABLE = /^[\x20-\x7e]*$/;

/**
 * The first of several headers of one name: Node joins them with commas, and none of the values
 * looked at here may hold one.
 */
function first(value: string | string[] | undefined): string | undefined {
  const text = typeof value === "string" ? value : value?.[0];
  if (text === undefined) return undefined;
  const comma = text.indexOf(",");
  const only = comma < 0 ? text : text.slice(0, comma);
  return PRINTABLE.test(only) ? only : undefined;
}

/** A plain `Token` header is ignored, because etcd's gateway drops it. */
export function callerOf(headers: IncomingHttpHeaders, commonName?: string, flow?: Flow): Caller {
  return {
    token: first(headers["grpc-metadata-token"]),
    authorization: first(headers.authorization) ?? first(headers["grpc-metadata-authorization"]),
    hasLeader: first(headers["grpc-metadata-hasleader"]),
    clientApiVersion: first(headers["grpc-metadata-client-api-version"]),
    // Below `/v3/` a client certificate never names a user (catalogue BA9).
    commonName,
    flow,
  };
}

/** Nanoseconds of each unit. */
const UNITS: Readonly<Record<string, bigint>> = {
  H: 3_600_000_000_000n,
  M: 60_000_000_000n,
  S: 1_000_000_000n,
  m: 1_000_000n,
  u: 1000n,
  n: 1n,
};

const INT64_MAX = 2n ** 63n - 1n;

/**
 * Parses a `Grpc-Timeout` header into milliseconds. Undefined means no limit (also for `0S`). A
 * result of zero or less has already expired. That includes values that overflow 64 bits of
 * nanoseconds.
 * @throws TransportError for a malformed header.
 */
export function timeoutMsOf(headers: IncomingHttpHeaders): number | undefined {
  const value = headers["grpc-timeout"];
  if (value === undefined || value === "") return undefined;
  const text = typeof value === "string" ? value : (value[0] ?? "");
  const unit = UNITS[text.slice(-1)];
  const digits = /^[+-]?\d+$/.exec(text.slice(0, -1))?.[0];
  if (unit === undefined || digits === undefined) throw invalidGrpcTimeout(text);
  const count = BigInt(digits.startsWith("+") ? digits.slice(1) : digits);
  if (count > INT64_MAX || count < -INT64_MAX - 1n) throw invalidGrpcTimeout(text);
  const nanoseconds = BigInt.asIntN(64, count * unit);
  return nanoseconds === 0n ? undefined : Number(nanoseconds) / 1e6;
}

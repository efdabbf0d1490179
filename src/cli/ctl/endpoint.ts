/** Endpoints as they are typed, with or without a scheme, and connections to them. */
import { type Address, CLIENT_PORT, Connection, KEEPALIVE_MIN_MS, type TlsOptions } from "../../grpc/index.ts";
import { clock } from "./clock.ts";
import { errorOfFailure } from "./grpc-error.ts";

export interface ConnectOptions {
  /** For endpoints that do not say so themselves; undefined: without TLS. */
  readonly tls: TlsOptions | undefined;
  /** For `https` and `unixs`, whatever `tls` is. */
  readonly secureTls: TlsOptions;
  /** The keep-alive ping interval and timeout. */
  readonly keepaliveMs: number;
  readonly keepaliveTimeoutMs: number;
  readonly connectTimeoutMs: number;
  readonly maxRecvBytes: number;
}

const USER_AGENT = "holdfastctl";

export function connectionTo(endpoint: string, options: ConnectOptions): Connection {
  const address = parseEndpoint(endpoint, options.tls !== undefined);
  const { keepaliveMs, keepaliveTimeoutMs, connectTimeoutMs, maxRecvBytes } = options;
  return new Connection(address, {
    clock,
    tls: options.tls ?? options.secureTls,
    connectTimeoutMs,
    messageBytesMax: maxRecvBytes,
    headers: { "user-agent": USER_AGENT },
    keepalive: keepaliveMs <= 0 ? undefined : { everyMs: Math.max(keepaliveMs, KEEPALIVE_MIN_MS), timeoutMs: keepaliveTimeoutMs },
    failed: (failure) => errorOfFailure(address, failure),
  });
}

export function parseEndpoint(endpoint: string, secure: boolean): Address {
  const match = /^(?:([a-z]+):(?:\/\/)?)?(.*)$/.exec(endpoint);
  const scheme = match?.[1];
  if (scheme === "unix" || scheme === "unixs") {
    return { path: match?.[2] ?? "", host: "localhost", port: 0, secure: scheme === "unixs" };
  }
  const isUrl = scheme === "http" || scheme === "https";
  const authority = (isUrl ? (match?.[2] ?? "") : endpoint).replace(/\/.*$/, "");
  const bracketed = /^\[([^\]]*)\](?::(\d+))?$/.exec(authority);
  const plain = bracketed ?? /^([^:]*)(?::(\d+))?$/.exec(authority);
  return {
    path: undefined,
    // Without a host it is this machine, as everywhere in Go.
    host: (plain?.[1] ?? authority) || "localhost",
    port: plain?.[2] === undefined ? CLIENT_PORT : Number(plain[2]),
    secure: isUrl ? scheme === "https" : secure,
  };
}

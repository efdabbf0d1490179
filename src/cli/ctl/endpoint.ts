/** Endpoints as they are typed, with or without a scheme, and connections to them. */

import type { Socket } from "node:net";
import { UnavailableError } from "../../client/errors.ts";
import { errorOfFailure as libraryErrorOf } from "../../client/grpc/failures.ts";
import { GrpcChannel } from "../../client/grpc/grpc-channel.ts";
import {
  type Address,
  CLIENT_PORT,
  Connection,
  type ConnectionOptions,
  KEEPALIVE_MIN_MS,
  type TlsOptions,
} from "../../net/grpc-client/index.ts";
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
  /** With `--data-dir`. */
  readonly attached?: AttachedMember | undefined;
}

/** The member of a data directory. Its endpoint is only a name. */
export interface AttachedMember {
  readonly endpoint: string;
  readonly dial: () => Socket;
}

const USER_AGENT = "holdfastctl";

/** A channel for the library's client. The cause of each error has etcdctl's text for it. */
export function channelTo(endpoint: string, options: ConnectOptions): GrpcChannel {
  const address = parseEndpoint(endpoint, options.tls !== undefined);
  return new GrpcChannel(endpoint, address, connectionOptions(endpoint, options), (_, failure) => {
    const error = libraryErrorOf(endpoint, failure);
    if (failure.kind === "canceled") return error;
    const cause = errorOfFailure(address, failure);
    // Unlike the library, etcdctl also keeps dialing after a certificate is rejected.
    if (failure.kind === "unreachable") return new UnavailableError({ endpoint, requestSent: false, message: error.message }, { cause });
    return Object.assign(error, { cause });
  });
}

/** A bare connection, without retries. */
export function connectionTo(endpoint: string, options: ConnectOptions): Connection {
  const address = parseEndpoint(endpoint, options.tls !== undefined);
  return new Connection(address, { ...connectionOptions(endpoint, options), failed: (failure) => errorOfFailure(address, failure) });
}

function connectionOptions(endpoint: string, options: ConnectOptions): Omit<ConnectionOptions, "failed"> {
  const { keepaliveMs, keepaliveTimeoutMs, connectTimeoutMs, maxRecvBytes, attached } = options;
  return {
    clock,
    tls: options.tls ?? options.secureTls,
    dial: endpoint === attached?.endpoint ? attached.dial : undefined,
    connectTimeoutMs,
    messageBytesMax: maxRecvBytes,
    headers: { "user-agent": USER_AGENT },
    keepalive: keepaliveMs <= 0 ? undefined : { everyMs: Math.max(keepaliveMs, KEEPALIVE_MIN_MS), timeoutMs: keepaliveTimeoutMs },
  };
}

export function parseEndpoint(endpoint: string, secure: boolean): Address {
  const match = /^(?:([a-z]+):(?:\/\/)?)?(.*)$/.exec(endpoint);
  const scheme = match?.[1];
  if (scheme === "unix" || scheme === "unixs" || endpoint.startsWith("dir://")) {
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

/**
 * `holdfast/grpc`: the gRPC transport for Node. Use it as `createClient({ endpoints, transport:
 * grpc() })`.
 */

import type { Socket } from "node:net";
import { MESSAGE_BYTES_MAX } from "../../base/net/message-limits.ts";
import { addressOf, CLIENT_PORT } from "../../net/grpc-client/index.ts";
import { TLS_OPTIONS } from "../checked-options.ts";
import { portableClock } from "../clock.ts";
import { InvalidUseError } from "../errors.ts";
import { OptionNames } from "../option-names.ts";
import type { ClientTls } from "../transports/tls.ts";
import type { Transport } from "../transports/transport.ts";
import { GrpcChannel } from "./grpc-channel.ts";

export type { ClientTls } from "../transports/tls.ts";

export interface GrpcOptions {
  /**
   * TLS settings for `https://` endpoints, used if the client has none. By default, the system's
   * CAs are trusted and no client certificate is sent.
   */
  readonly tls?: ClientTls | undefined;
  /** The timeout for establishing a connection. Default 5000. */
  readonly connectTimeoutMs?: number | undefined;
  /** The maximum size of a received message in bytes. Default 2^31 - 1, as in etcd's client. */
  readonly messageBytesMax?: number | undefined;
  /** Headers sent with every request. Names must be lowercase. */
  readonly headers?: Readonly<Record<string, string>> | undefined;
}

const CONNECT_TIMEOUT_MS = 5000;
const USER_AGENT = "holdfast-client";

/**
 * Creates the gRPC transport. Endpoints are `http://host:port`, `https://host:port`, or
 * `unix://path` and `unixs://path` for Unix sockets.
 *
 * Each endpoint has one connection, which is opened on the first call and reopened if it breaks.
 * All watches share one stream. An open connection keeps the process alive until the client is
 * closed.
 */
export function grpc(options?: GrpcOptions): Transport;
/**
 * `dial` opens the sockets, and the endpoint is only a name.
 * @internal
 */
export function grpc(options: GrpcOptions, dial: () => Socket): Transport;
export function grpc(options: GrpcOptions = {}, dial?: () => Socket): Transport {
  new OptionNames<GrpcOptions>({ tls: true, connectTimeoutMs: true, messageBytesMax: true, headers: true }).check("grpc", options);
  TLS_OPTIONS.check("tls", options.tls);
  const { connectTimeoutMs = CONNECT_TIMEOUT_MS, messageBytesMax = MESSAGE_BYTES_MAX } = options;
  const headers = { "user-agent": USER_AGENT, ...options.headers };
  return {
    local: false,
    connect(endpoint, tls = options.tls) {
      const address = addressOf(endpoint, CLIENT_PORT);
      if (address === undefined) {
        throw new InvalidUseError(`an endpoint must be a URL such as http://127.0.0.1:2379 or unix:///run/etcd.sock, not ${endpoint}`);
      }
      return new GrpcChannel(endpoint, address, { clock: portableClock, tls, dial, connectTimeoutMs, messageBytesMax, headers });
    },
  };
}

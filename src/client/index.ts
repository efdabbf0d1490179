/** `holdfast/client`: a client for any etcd v3 cluster. It does not depend on Node. */

import type { Clock } from "../base/clock.ts";
import { checkOptions, TLS_OPTIONS } from "./checked-options.ts";
import { clientOver, type EtcdClient } from "./client.ts";
import type { CallOptions } from "./deadline.ts";
import { httpJson } from "./transports/http.ts";
import type { ClientTls } from "./transports/tls.ts";
import type { Credentials } from "./transports/tokens.ts";
import type { Transport } from "./transports/transport.ts";
import { withSecret } from "./with-secret.ts";

export { CompactedError, RpcError, type RpcErrorReason } from "../api/index.ts";
export type { Clock, Timer } from "../base/clock.ts";
export { EtcdError, GrpcCode } from "../base/errors.ts";
export type { LimitSetting, PrefixLimit } from "../layouts/prefix-limit.ts";
export type { AlarmName, KeyChoice, MemberCallOptions, PermissionName, UsageOptions } from "./admin.ts";
export { AuthClient, ClusterClient, MaintenanceClient } from "./admin.ts";
export { EtcdClient } from "./client.ts";
export type { CallOptions } from "./deadline.ts";
export {
  BadAnswerError,
  ClientError,
  type ClientErrorReason,
  ClosedError,
  InvalidCursorError,
  InvalidUseError,
  isCanceled,
  isDeadlineExceeded,
  mayHaveHappened,
  UnavailableError,
  UndecodableError,
} from "./errors.ts";
export type { LeaseInput, MemberInput } from "./ids.ts";
export type { CursorOptions, Page } from "./kv/cursor-page.ts";
export type { DeletedPair } from "./kv/history.ts";
export type { PageOptions } from "./kv/pages.ts";
export type { DeleteOptions, GetOptions, PutOptions, RangeOptions, SortBy } from "./kv/requests.ts";
export type { DeleteResult, KeysResult, PutResult, RangeResult, ResponseHeader } from "./kv/results.ts";
export {
  type Compare,
  compare,
  type MixedTxnResult,
  type Op,
  type OpResult,
  op,
  type Relation,
  type TxnBuilder,
  type TxnResult,
} from "./kv/txn.ts";
export {
  type GrantOptions,
  Lease,
  LeaseClient,
  type LeaseEnd,
  LeaseLostError,
  type LeaseOptions,
  type TimeToLive,
} from "./leases/lease.ts";
export { type LocalClientOptions, localClient } from "./local.ts";
/** @internal */
export { checkValue, choice, FLAG, OptionNames } from "./option-names.ts";
export type { Usage, UsageReport } from "./prefix-usage.ts";
export { type Fetch, type HttpJsonOptions, httpJson } from "./transports/http.ts";
export type { LocalMember, LocalServices } from "./transports/in-process.ts";
/** @internal */
export { inProcess } from "./transports/in-process.ts";
export { CertificateError, type ClientTls } from "./transports/tls.ts";
export type { Credentials } from "./transports/tokens.ts";
export type { CallContext, Channel, Transport, WatchSession } from "./transports/transport.ts";
export { bytes, type Codec, type CodecOption, json, utf8 } from "./values/codec.ts";
export type { KeyInfo, KeyInput, KeySelection, KeyValue, ValueInput } from "./values/coding.ts";
export type { Instant } from "./values/instant.ts";
export { type KeyPart, type KeyPath, keyPath } from "./values/key-path.ts";
export type { InputOf, OutputOf, StandardSchema } from "./values/schema.ts";
export type { Schemas, TypedKeysClient, TypedKeysView } from "./values/typed-keys.ts";
export { View, type ViewChange, type ViewOptions } from "./watches/view.ts";
export { type DeleteEvent, type PutEvent, type WatchBatch, type WatchEvent, Watcher, type WatchOptions } from "./watches/watch.ts";

export interface ConnectOptions {
  /**
   * Member URLs, such as `http://10.0.0.1:2379`. They are used round-robin, and failed endpoints
   * are avoided for a backoff period.
   */
  readonly endpoints: readonly string[];
  /** Default: HTTP/JSON. */
  readonly transport?: Transport | undefined;
  /**
   * TLS settings for `https://` endpoints. With HTTP/JSON, this requires Node's `https` module.
   * Browsers handle TLS themselves.
   */
  readonly tls?: ClientTls | undefined;
  /**
   * The cluster secret, or several during a rotation. Every endpoint then uses mutual TLS. Its
   * holder can also act as a member, so give a limited user a certificate instead.
   */
  readonly secret?: string | readonly (string | undefined)[] | undefined;
  /** Username and password. The client fetches and refreshes the auth token as needed. */
  readonly credentials?: Credentials | undefined;
  /** The default timeout of calls: see {@link CallOptions}. Default 15,000; 0 disables it. */
  readonly timeoutMs?: CallOptions["timeoutMs"];
  /**
   * How long a watch stream may be unresponsive before it fails over to another member. Default
   * 5000.
   */
  readonly watchSilenceMs?: number | undefined;
  /** Default: the system clock. */
  readonly clock?: Clock | undefined;
}

/** Creates a network client. It connects on the first call. Close it when done. */
export function createClient(options: ConnectOptions): EtcdClient {
  checkOptions(options);
  TLS_OPTIONS.check("tls", options.tls);
  const { secret, ...given } = options;
  const { tls, transport = httpJson(), ...rest } = secret === undefined ? given : { ...given, ...withSecret(given, secret) };
  if (tls === undefined) return clientOver({ ...rest, transport });
  return clientOver({ ...rest, transport: { local: transport.local, connect: (endpoint) => transport.connect(endpoint, tls) } });
}

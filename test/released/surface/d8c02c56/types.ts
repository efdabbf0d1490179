/**
 * The types that commit d8c02c56 exports, and their comparison with today's. make/main.ts writes
 * this file. A compiler error here is a break for users. Edit the file only for a break that the
 * changelog lists, or for a name that the release's manual does not show.
 */
import type { FastifyPluginAsync, FastifyReply, FastifyRequest } from "fastify";
import type { Registry } from "prom-client";
import * as concurrency from "../../../../src/client/concurrency/index.ts";
import * as grpc from "../../../../src/client/grpc/index.ts";
import * as client from "../../../../src/client/index.ts";
import * as msgpack from "../../../../src/client/msgpack.ts";
import * as fastify from "../../../../src/fastify/index.ts";
import * as holdfast from "../../../../src/index.ts";
import * as testing from "../../../../src/testing/index.ts";

type Nothing<Missing extends never> = Missing;
type Anything = ReturnType<typeof JSON.parse>;

export declare const GrpcCode: {
  readonly OK: 0;
  readonly Canceled: 1;
  readonly Unknown: 2;
  readonly InvalidArgument: 3;
  readonly DeadlineExceeded: 4;
  readonly NotFound: 5;
  readonly AlreadyExists: 6;
  readonly PermissionDenied: 7;
  readonly ResourceExhausted: 8;
  readonly FailedPrecondition: 9;
  readonly Aborted: 10;
  readonly OutOfRange: 11;
  readonly Unimplemented: 12;
  readonly Internal: 13;
  readonly Unavailable: 14;
  readonly DataLoss: 15;
  readonly Unauthenticated: 16;
};
export type GrpcCode = (typeof GrpcCode)[keyof typeof GrpcCode];
export interface EtcdErrorMembers extends Error {
  readonly grpcCode: GrpcCode;
  readonly reason: string;
}
export type KeyInput<K> = K | string | Uint8Array;
export interface KeySelection<K = string> {
  readonly prefix?: boolean | undefined;
  readonly end?: KeyInput<K> | undefined;
  readonly fromKey?: boolean | undefined;
}
export type Target = "version" | "createRevision" | "modRevision" | "value" | "lease";
export type Relation = "=" | "!=" | ">" | "<";
export type ValueInput<V> = V | Uint8Array;
export interface Compare<V = unknown, K = unknown> {
  readonly target: Target;
  readonly key: KeyInput<K>;
  readonly relation: Relation;
  readonly to: number | bigint | ValueInput<V>;
  readonly selection: Anything;
}
export type OwnKey<K> = K extends string | Uint8Array ? never : K;
export interface Codec<T> {
  readonly encode: (value: T) => Uint8Array;
  readonly decode: (bytes: Uint8Array) => T;
  readonly takesBytes?: boolean | undefined;
}
export interface CodecOption<T> {
  readonly codec: Codec<T>;
}
export type OwnValue<V> = V extends Uint8Array ? never : V;
export declare const compareValue: (<T, K, Given extends ValueInput<T>>(
  key: KeyInput<K>,
  relation: Relation,
  to: Given,
  options: KeySelection<K> & CodecOption<T>,
) => Compare<never, OwnKey<K>>) &
  (<V, K>(key: KeyInput<K>, relation: Relation, to: V, selection?: KeySelection<K>) => Compare<OwnValue<V>, OwnKey<K>>);
export type LeaseInput =
  | bigint
  | string
  | {
      readonly id: bigint | string;
    };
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
export interface ClientErrorMembers extends EtcdErrorMembers {
  readonly reason: string;
}
export type InvalidCursorErrorMembers = ClientErrorMembers;
export interface SchemaIssue {
  readonly message: string;
  readonly path?:
    | readonly (
        | PropertyKey
        | {
            readonly key: PropertyKey;
          }
      )[]
    | undefined;
}
export type SchemaResult<Output> =
  | {
      readonly value: Output;
      readonly issues?: undefined;
    }
  | {
      readonly issues: readonly SchemaIssue[];
    };
export interface StandardSchema<Input = unknown, Output = Input> {
  readonly "~standard": {
    readonly version: 1;
    readonly vendor: string;
    readonly validate: (value: unknown) => SchemaResult<Output> | Promise<SchemaResult<Output>>;
    readonly types?:
      | {
          readonly input: Input;
          readonly output: Output;
        }
      | undefined;
  };
}
export interface Instant {
  readonly [Symbol.toStringTag]: "Temporal.Instant";
  readonly epochMilliseconds: number;
}
export type KeyPart = string | number | bigint | boolean | Date | Instant;
export interface KeyPath {
  (...parts: readonly KeyPart[]): string;
  readonly prefix: (...parts: readonly KeyPart[]) => string;
  readonly parse: (key: string) => Exclude<KeyPart, Instant>[];
}
export interface CallOptions {
  readonly signal?: AbortSignal | undefined;
  readonly timeoutMs?: number | undefined;
  readonly retry?: "safe" | "always" | "never" | undefined;
  readonly requireLeader?: boolean | undefined;
}
export interface GetOptions extends CallOptions {
  readonly revision?: number | undefined;
  readonly serializable?: boolean | undefined;
}
export interface NoCodec {
  readonly codec: undefined;
}
export interface GetOp<K = unknown> {
  readonly op: "get";
  readonly key: KeyInput<K>;
  readonly options: Anything;
}
export interface Coded<T> {
  readonly options: CodecOption<T>;
}
export declare const getOp: (<K>(
  key: KeyInput<K>,
  options: (Omit<GetOptions, keyof CallOptions> | undefined) & NoCodec,
) => GetOp<OwnKey<K>>) &
  (<T, K>(key: KeyInput<K>, options: (Omit<GetOptions, keyof CallOptions> | undefined) & CodecOption<T>) => GetOp<OwnKey<K>> & Coded<T>) &
  (<K>(key: KeyInput<K>, options?: Omit<GetOptions, keyof CallOptions> | undefined) => GetOp<OwnKey<K>>);
export type SortBy = "key" | "version" | "createRevision" | "modRevision" | "value";
export interface RangeOptions<K = string> extends GetOptions, KeySelection<K> {
  readonly limit?: number | undefined;
  readonly sort?:
    | {
        readonly by: SortBy;
        readonly order?: "ascending" | "descending" | undefined;
      }
    | undefined;
  readonly countOnly?: boolean | undefined;
  readonly minModRevision?: number | undefined;
  readonly maxModRevision?: number | undefined;
  readonly minCreateRevision?: number | undefined;
  readonly maxCreateRevision?: number | undefined;
}
export interface RangeOp<K = unknown> {
  readonly op: "range";
  readonly key: KeyInput<K>;
  readonly options: Anything;
}
export declare const rangeOp: (<K>(key: KeyInput<K>, options: Omit<RangeOptions<K>, keyof CallOptions> & NoCodec) => RangeOp<OwnKey<K>>) &
  (<T, K>(key: KeyInput<K>, options: Omit<RangeOptions<K>, keyof CallOptions> & CodecOption<T>) => RangeOp<OwnKey<K>> & Coded<T>) &
  (<K>(key: KeyInput<K>, options?: Omit<RangeOptions<K>, keyof CallOptions>) => RangeOp<OwnKey<K>>);
export interface PutOptions extends CallOptions {
  readonly lease?: LeaseInput | undefined;
  readonly ttlSeconds?: number | undefined;
  readonly previous?: boolean | undefined;
  readonly keepLease?: boolean | undefined;
}
export interface PutOp<V = unknown, K = unknown> {
  readonly op: "put";
  readonly key: KeyInput<K>;
  readonly value: ValueInput<V>;
  readonly options: Anything;
}
export declare const putOp: (<V, K>(
  key: KeyInput<K>,
  value: V,
  options: (Omit<PutOptions, keyof CallOptions> | undefined) & NoCodec,
) => PutOp<OwnValue<V>, OwnKey<K>>) &
  (<T, K, Given extends ValueInput<T>>(
    key: KeyInput<K>,
    value: Given,
    options: (Omit<PutOptions, keyof CallOptions> | undefined) & CodecOption<T>,
  ) => PutOp<never, OwnKey<K>> & Coded<T>) &
  (<V, K>(key: KeyInput<K>, value: V, options?: Omit<PutOptions, keyof CallOptions> | undefined) => PutOp<OwnValue<V>, OwnKey<K>>);
export interface DeleteOptions<K = string> extends CallOptions, KeySelection<K> {
  readonly previous?: boolean | undefined;
}
export interface DeleteOp<K = unknown> {
  readonly op: "delete";
  readonly key: KeyInput<K>;
  readonly options: Anything;
}
export declare const deleteOp: (<K>(
  key: KeyInput<K>,
  options: (Omit<DeleteOptions<K>, keyof CallOptions> | undefined) & NoCodec,
) => DeleteOp<OwnKey<K>>) &
  (<T, K>(
    key: KeyInput<K>,
    options: (Omit<DeleteOptions<K>, keyof CallOptions> | undefined) & CodecOption<T>,
  ) => DeleteOp<OwnKey<K>> & Coded<T>) &
  (<K>(key: KeyInput<K>, options?: Omit<DeleteOptions<K>, keyof CallOptions> | undefined) => DeleteOp<OwnKey<K>>);
export interface TxnOp<S extends readonly unknown[] = readonly unknown[], F extends readonly unknown[] = readonly unknown[]> {
  readonly op: "txn";
  readonly if: readonly Compare[];
  readonly do: S;
  readonly else: F;
}
export type Op<V = unknown, K = unknown> = GetOp<K> | RangeOp<K> | PutOp<V, K> | DeleteOp<K> | TxnOp;
export interface Credentials {
  readonly username: string;
  readonly password: string;
}
export interface AttachOptions {
  readonly dataDir?: string | undefined;
  readonly credentials?: Credentials | undefined;
  readonly timeoutMs?: number | undefined;
  readonly waitMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}
export interface ConfigProblem {
  readonly setting: string;
  readonly message: string;
  readonly stage?: "verify" | "start";
}
export interface ConfigErrorMembers extends EtcdErrorMembers {
  readonly problems: readonly ConfigProblem[];
}
export interface SettingInputs {
  readonly name?: string | undefined;
  readonly dataDir?: string | undefined;
  readonly walDir?: string | undefined;
  readonly snapshotCount?: number | undefined;
  readonly snapshotCatchupEntries?: number | undefined;
  readonly heartbeatInterval?: number | undefined;
  readonly electionTimeout?: number | undefined;
  readonly initialElectionTickAdvance?: boolean | undefined;
  readonly listenPeerUrls?: string | readonly string[] | undefined;
  readonly listenClientUrls?: string | readonly string[] | undefined;
  readonly listenClientHttpUrls?: string | readonly string[] | undefined;
  readonly maxSnapshots?: number | undefined;
  readonly maxWals?: number | undefined;
  readonly memoryMlock?: boolean | undefined;
  readonly quotaBackendBytes?: number | undefined;
  readonly backendBboltFreelistType?: string | undefined;
  readonly backendBatchInterval?: string | number | undefined;
  readonly backendBatchLimit?: number | undefined;
  readonly maxTxnOps?: number | undefined;
  readonly maxRequestBytes?: number | undefined;
  readonly maxConcurrentStreams?: number | undefined;
  readonly grpcKeepaliveMinTime?: string | number | undefined;
  readonly grpcKeepaliveInterval?: string | number | undefined;
  readonly grpcKeepaliveTimeout?: string | number | undefined;
  readonly socketReusePort?: boolean | undefined;
  readonly socketReuseAddress?: boolean | undefined;
  readonly enableGrpcGateway?: boolean | undefined;
  readonly raftReadTimeout?: string | number | undefined;
  readonly raftWriteTimeout?: string | number | undefined;
  readonly featureGates?:
    | string
    | Partial<
        Record<
          | "AllAlpha"
          | "AllBeta"
          | "CompactHashCheck"
          | "FastLeaseKeepAlive"
          | "InitialCorruptCheck"
          | "LeaseCheckpoint"
          | "LeaseCheckpointPersist"
          | "PriorityRequest"
          | "SetMemberLocalAddr"
          | "StopGRPCServiceOnDefrag"
          | "TxnModeWriteWithSharedBuffer",
          boolean
        >
      >
    | undefined;
  readonly initialAdvertisePeerUrls?: string | readonly string[] | undefined;
  readonly initialCluster?: string | undefined;
  readonly initialClusterState?: "existing" | "new" | undefined;
  readonly initialClusterToken?: string | undefined;
  readonly advertiseClientUrls?: string | readonly string[] | undefined;
  readonly discoveryToken?: string | undefined;
  readonly discoveryEndpoints?: string | readonly string[] | undefined;
  readonly discoveryDialTimeout?: string | number | undefined;
  readonly discoveryRequestTimeout?: string | number | undefined;
  readonly discoveryKeepaliveTime?: string | number | undefined;
  readonly discoveryKeepaliveTimeout?: string | number | undefined;
  readonly discoveryInsecureTransport?: boolean | undefined;
  readonly discoveryInsecureSkipTlsVerify?: boolean | undefined;
  readonly discoveryCert?: string | undefined;
  readonly discoveryKey?: string | undefined;
  readonly discoveryCacert?: string | undefined;
  readonly discoveryUser?: string | undefined;
  readonly discoveryPassword?: string | undefined;
  readonly discoveryFallback?: "exit" | "proxy" | undefined;
  readonly discoverySrv?: string | undefined;
  readonly discoverySrvName?: string | undefined;
  readonly strictReconfigCheck?: boolean | undefined;
  readonly preVote?: boolean | undefined;
  readonly autoCompactionRetention?: string | undefined;
  readonly autoCompactionMode?: string | undefined;
  readonly v2Deprecation?: "gone" | "write-only" | "write-only-drop-data" | "write-only-skip-check" | undefined;
  readonly certFile?: string | Uint8Array<ArrayBufferLike> | undefined;
  readonly keyFile?: string | Uint8Array<ArrayBufferLike> | undefined;
  readonly clientCertAuth?: boolean | undefined;
  readonly clientCertFile?: string | Uint8Array<ArrayBufferLike> | undefined;
  readonly clientKeyFile?: string | Uint8Array<ArrayBufferLike> | undefined;
  readonly clientCrlFile?: string | Uint8Array<ArrayBufferLike> | undefined;
  readonly clientCertAllowedHostname?: string | readonly string[] | undefined;
  readonly trustedCaFile?: string | Uint8Array<ArrayBufferLike> | undefined;
  readonly autoTls?: boolean | undefined;
  readonly peerCertFile?: string | Uint8Array<ArrayBufferLike> | undefined;
  readonly peerKeyFile?: string | Uint8Array<ArrayBufferLike> | undefined;
  readonly peerClientCertAuth?: boolean | undefined;
  readonly peerClientCertFile?: string | Uint8Array<ArrayBufferLike> | undefined;
  readonly peerClientKeyFile?: string | Uint8Array<ArrayBufferLike> | undefined;
  readonly peerTrustedCaFile?: string | Uint8Array<ArrayBufferLike> | undefined;
  readonly peerCertAllowedCn?: string | readonly string[] | undefined;
  readonly peerCertAllowedHostname?: string | readonly string[] | undefined;
  readonly peerAutoTls?: boolean | undefined;
  readonly selfSignedCertValidity?: number | undefined;
  readonly peerCrlFile?: string | Uint8Array<ArrayBufferLike> | undefined;
  readonly cipherSuites?: string | readonly string[] | undefined;
  readonly cors?: string | readonly string[] | undefined;
  readonly hostWhitelist?: string | readonly string[] | undefined;
  readonly tlsMinVersion?: string | undefined;
  readonly tlsMaxVersion?: string | undefined;
  readonly peerSkipClientSanVerification?: boolean | undefined;
  readonly authToken?: string | undefined;
  readonly bcryptCost?: number | undefined;
  readonly authTokenTtl?: number | undefined;
  readonly enablePprof?: boolean | undefined;
  readonly metrics?: string | undefined;
  readonly listenMetricsUrls?: string | readonly string[] | undefined;
  readonly loggerKind?: string | undefined;
  readonly logOutputs?: string | readonly string[] | undefined;
  readonly logLevel?: string | undefined;
  readonly logFormat?: string | undefined;
  readonly enableLogRotation?: boolean | undefined;
  readonly logRotationConfigJson?: string | undefined;
  readonly warningUnaryRequestDuration?: string | number | undefined;
  readonly enableDistributedTracing?: boolean | undefined;
  readonly distributedTracingAddress?: string | undefined;
  readonly distributedTracingServiceName?: string | undefined;
  readonly distributedTracingInstanceId?: string | undefined;
  readonly distributedTracingSamplingRate?: number | undefined;
  readonly corruptCheckTime?: string | number | undefined;
  readonly compactHashCheckTime?: string | number | undefined;
  readonly compactionBatchLimit?: number | undefined;
  readonly compactionSleepInterval?: string | number | undefined;
  readonly watchProgressNotifyInterval?: string | number | undefined;
  readonly warningApplyDuration?: string | number | undefined;
  readonly maxLearners?: number | undefined;
  readonly downgradeCheckTime?: string | number | undefined;
  readonly bootstrapDefragThresholdMegabytes?: number | undefined;
  readonly autopilot?: boolean | undefined;
  readonly autopilotMinHistory?: string | number | undefined;
  readonly autopilotDeadAfter?: string | number | undefined;
  readonly autopilotMinVoters?: number | undefined;
  readonly standby?: boolean | undefined;
  readonly leaderPriority?: number | undefined;
  readonly backupUrl?: string | undefined;
  readonly backupIdentityFile?: string | undefined;
  readonly backupUploadInterval?: string | number | undefined;
  readonly backupRetention?: string | number | undefined;
  readonly backupSnapshotInterval?: string | number | undefined;
  readonly backupRecipient?: string | readonly string[] | undefined;
  readonly backupFlushTimeout?: string | number | undefined;
  readonly failover?: boolean | undefined;
  readonly pauseWithoutBucket?: boolean | undefined;
  readonly failoverLease?: string | number | undefined;
  readonly recoveryVolumeTimeout?: string | number | undefined;
  readonly backupRecordUrl?: string | undefined;
  readonly clusterSecretFile?: string | undefined;
  readonly clusterSecret?: string | undefined;
  readonly allowPlaintext?: "all" | "clients" | "none" | undefined;
  readonly insecure?: boolean | undefined;
  readonly memoryLimitBytes?: number | undefined;
  readonly valueCacheBytes?: number | undefined;
  readonly console?: "auto" | "off" | "on" | "read-only" | undefined;
  readonly rangeCacheBytes?: number | undefined;
  readonly walInlineSyncDuration?: string | number | undefined;
  readonly threads?: number | undefined;
  readonly clientCertAllowedCn?: string | readonly string[] | undefined;
  readonly forceNewCluster?: boolean | undefined;
  readonly unsafeNoFsync?: boolean | undefined;
}
export type LogFields = Readonly<Record<string, unknown>>;
export interface Logger {
  readonly debug: (fields: LogFields, message: string) => void;
  readonly info: (fields: LogFields, message: string) => void;
  readonly warn: (fields: LogFields, message: string) => void;
  readonly error: (fields: LogFields, message: string) => void;
  readonly child: (fields: LogFields) => Logger;
}
export interface Timer {
  readonly cancel: () => void;
}
export interface Clock {
  readonly monotonicMs: () => number;
  readonly wallMs: () => number;
  readonly timer: (ms: number, fn: () => void) => Timer;
}
export interface Random {
  readonly below: (n: number) => number;
  readonly chance: (ratio: { of: number; outOf: number }) => boolean;
  readonly bits64: () => bigint;
}
export interface DiskFile {
  readonly read: (position: number, length: number, isUrgent?: boolean) => Promise<Uint8Array>;
  readonly readNow?: ((position: number, into: Uint8Array) => number) | undefined;
  readonly readCached?: ((position: number, into: Uint8Array) => boolean) | undefined;
  readonly write: (position: number, bytes: Uint8Array) => Promise<void>;
  readonly writeNow: (position: number, bytes: Uint8Array) => void;
  readonly sync: () => Promise<void>;
  readonly syncNow: () => void;
  readonly sizeBytes: () => Promise<number>;
  readonly truncate: (sizeBytes: number) => Promise<void>;
  readonly close: () => Promise<void>;
}
export interface Disk {
  readonly makeDirectory: (path: string) => Promise<void>;
  readonly list: (path: string) => Promise<string[] | undefined>;
  readonly open: (
    path: string,
    options?: {
      create?: boolean;
      readOnly?: boolean;
    },
  ) => Promise<DiskFile>;
  readonly rename: (from: string, to: string) => Promise<void>;
  readonly link?: (from: string, to: string) => Promise<void>;
  readonly remove: (path: string) => Promise<void>;
  readonly removeTree: (path: string) => Promise<void>;
  readonly syncDirectory: (path: string) => Promise<void>;
  readonly exists: (path: string) => Promise<boolean>;
  readonly fileId?: (path: string) => Promise<string>;
  readonly freeBytes?: (path: string) => Promise<number | undefined>;
  readonly totalBytes?: (path: string) => Promise<number | undefined>;
}
export interface EtcdConfig extends SettingInputs {
  readonly inMemory?: boolean | undefined;
  readonly thread?: boolean | undefined;
  readonly logger?: Logger | undefined;
  readonly clock?: Clock | undefined;
  readonly random?: Random | undefined;
  readonly disk?: Disk | undefined;
}
export type DecidedSetting =
  | "initialCluster"
  | "initialClusterState"
  | "initialAdvertisePeerUrls"
  | "forceNewCluster"
  | "discoverySrv"
  | "discoveryEndpoints"
  | "standby"
  | "inMemory"
  | "walDir"
  | "transport";
export interface JoinConfig extends Omit<EtcdConfig, DecidedSetting> {
  readonly peers?: string | readonly string[] | undefined;
  readonly dns?: string | undefined;
  readonly bootstrapExpect?: number | undefined;
  readonly secret?: string | readonly (string | undefined)[] | undefined;
  readonly bootstrap?: boolean | undefined;
  readonly service?: string | readonly string[] | undefined;
  readonly maxVoters?: number | undefined;
  readonly address?: string | undefined;
  readonly leaveOnClose?: boolean | "statefulset" | (() => boolean | Promise<boolean>) | undefined;
  readonly credentials?: Credentials | undefined;
}
export interface StartOptions {
  readonly signal?: AbortSignal | undefined;
  readonly lockTimeoutMs?: number | undefined;
  readonly reuse?: boolean | undefined;
  readonly readyTimeoutMs?: number | undefined;
  readonly privateFiles?: boolean | undefined;
  readonly onStatus?: ((status: string) => void) | undefined;
  readonly onWarning?: ((code: string, text: string) => void) | undefined;
}
export interface JoinOptions extends Pick<StartOptions, "signal" | "lockTimeoutMs" | "reuse" | "onWarning"> {
  readonly readyTimeoutMs?: number | undefined;
  readonly onStatus?: ((status: string) => void) | undefined;
}
export type FailureReason =
  "space" | "descriptors" | "storage" | "invariant" | "removed" | "replaced" | "state-lost" | "other-history" | "duplicate";
export interface ServerFailedErrorMembers extends EtcdErrorMembers {
  readonly failure: string;
}
export type EtcdStatus = "starting" | "ready" | "waiting" | "failed" | "closing" | "closed";
export interface RangeRequest {
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
  readonly limit: number;
  readonly revision: number;
  readonly sortOrder: number;
  readonly sortTarget: number;
  readonly serializable: boolean;
  readonly keysOnly: boolean;
  readonly countOnly: boolean;
  readonly minModRevision: number;
  readonly maxModRevision: number;
  readonly minCreateRevision: number;
  readonly maxCreateRevision: number;
}
export interface CallContext {
  readonly signal?: AbortSignal | undefined;
  readonly deadlineMs?: number | undefined;
  readonly onWaited?: (milliseconds: number) => void;
  readonly token?: string | undefined;
  readonly commonName?: string | undefined;
  readonly actingUser?: () => string;
  readonly requireLeader?: boolean | undefined;
  readonly clientApiVersion?: string | undefined;
}
export interface ResponseHeader {
  readonly clusterId: bigint;
  readonly memberId: bigint;
  readonly revision: number;
  readonly raftTerm: number;
}
export interface KeyValue {
  readonly key: Uint8Array;
  readonly createRevision: number;
  readonly modRevision: number;
  readonly version: number;
  readonly value: Uint8Array;
  readonly lease: bigint;
  readonly wire?: Uint8Array | undefined;
}
export interface RangeResponse {
  readonly header: ResponseHeader | undefined;
  readonly kvs: KeyValue[];
  readonly more: boolean;
  readonly count: number;
}
export interface RangeStreamResponse {
  readonly rangeResponse: RangeResponse | undefined;
}
export interface PutRequest {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  readonly lease: bigint;
  readonly prevKv: boolean;
  readonly ignoreValue: boolean;
  readonly ignoreLease: boolean;
}
export interface PutResponse {
  readonly header: ResponseHeader | undefined;
  readonly prevKv: KeyValue | undefined;
}
export interface DeleteRangeRequest {
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
  readonly prevKv: boolean;
}
export interface DeleteRangeResponse {
  readonly header: ResponseHeader | undefined;
  readonly deleted: number;
  readonly prevKvs: KeyValue[];
}
export interface Compare2 {
  readonly result: number;
  readonly target: number;
  readonly key: Uint8Array;
  readonly version: number | undefined;
  readonly createRevision: number | undefined;
  readonly modRevision: number | undefined;
  readonly value: Uint8Array | undefined;
  readonly lease: bigint | undefined;
  readonly rangeEnd: Uint8Array;
}
export interface RequestOp {
  readonly requestRange: RangeRequest | undefined;
  readonly requestPut: PutRequest | undefined;
  readonly requestDeleteRange: DeleteRangeRequest | undefined;
  readonly requestTxn: TxnRequest | undefined;
}
export interface TxnRequest {
  readonly compare: Compare2[];
  readonly success: RequestOp[];
  readonly failure: RequestOp[];
}
export interface ResponseOp {
  readonly responseRange: RangeResponse | undefined;
  readonly responsePut: PutResponse | undefined;
  readonly responseDeleteRange: DeleteRangeResponse | undefined;
  readonly responseTxn: TxnResponse | undefined;
}
export interface TxnResponse {
  readonly header: ResponseHeader | undefined;
  readonly succeeded: boolean;
  readonly responses: ResponseOp[];
}
export interface CompactionRequest {
  readonly revision: number;
  readonly physical: boolean;
}
export interface CompactionResponse {
  readonly header: ResponseHeader | undefined;
}
export interface KvService {
  readonly range: (request: RangeRequest, context: CallContext) => Promise<RangeResponse>;
  readonly rangeStream: (request: RangeRequest, context: CallContext) => AsyncIterable<RangeStreamResponse>;
  readonly put: (request: PutRequest, context: CallContext) => Promise<PutResponse>;
  readonly deleteRange: (request: DeleteRangeRequest, context: CallContext) => Promise<DeleteRangeResponse>;
  readonly txn: (request: TxnRequest, context: CallContext) => Promise<TxnResponse>;
  readonly compact: (request: CompactionRequest, context: CallContext) => Promise<CompactionResponse>;
}
export interface WatchCreateRequest {
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
  readonly startRevision: number;
  readonly progressNotify: boolean;
  readonly filters: number[];
  readonly prevKv: boolean;
  readonly watchId: bigint;
  readonly fragment: boolean;
}
export interface WatchCancelRequest {
  readonly watchId: bigint;
}
export type WatchProgressRequest = object;
export interface WatchRequest {
  readonly createRequest: WatchCreateRequest | undefined;
  readonly cancelRequest: WatchCancelRequest | undefined;
  readonly progressRequest: WatchProgressRequest | undefined;
}
export interface Event {
  readonly type: number;
  readonly kv: KeyValue | undefined;
  readonly prevKv: KeyValue | undefined;
  readonly wire?: Uint8Array | undefined;
}
export interface WatchResponse {
  readonly header: ResponseHeader | undefined;
  readonly watchId: bigint;
  readonly created: boolean;
  readonly canceled: boolean;
  readonly compactRevision: number;
  readonly cancelReason: string;
  readonly fragment: boolean;
  readonly events: Event[];
  readonly eventsWire?: Uint8Array | undefined;
}
export interface WatchSession {
  readonly send: (request: WatchRequest) => void;
  readonly next: (bytesMax?: number) => Promise<readonly WatchResponse[] | undefined>;
  readonly congested?: boolean;
  readonly close: () => void;
}
export interface WatchService {
  readonly watch: (context: CallContext) => WatchSession;
}
export interface LeaseGrantRequest {
  readonly ttl: number;
  readonly id: bigint;
}
export interface LeaseGrantResponse {
  readonly header: ResponseHeader | undefined;
  readonly id: bigint;
  readonly ttl: number;
  readonly error: string;
}
export interface LeaseRevokeRequest {
  readonly id: bigint;
}
export interface LeaseRevokeResponse {
  readonly header: ResponseHeader | undefined;
}
export interface LeaseKeepAliveRequest {
  readonly id: bigint;
}
export interface LeaseKeepAliveResponse {
  readonly header: ResponseHeader | undefined;
  readonly id: bigint;
  readonly ttl: number;
}
export interface LeaseTimeToLiveRequest {
  readonly id: bigint;
  readonly keys: boolean;
}
export interface LeaseTimeToLiveResponse {
  readonly header: ResponseHeader | undefined;
  readonly id: bigint;
  readonly ttl: number;
  readonly grantedTtl: number;
  readonly keys: Uint8Array[];
}
export type LeaseLeasesRequest = object;
export interface LeaseStatus {
  readonly id: bigint;
}
export interface LeaseLeasesResponse {
  readonly header: ResponseHeader | undefined;
  readonly leases: LeaseStatus[];
}
export interface LeaseService {
  readonly leaseGrant: (request: LeaseGrantRequest, context: CallContext) => Promise<LeaseGrantResponse>;
  readonly leaseRevoke: (request: LeaseRevokeRequest, context: CallContext) => Promise<LeaseRevokeResponse>;
  readonly leaseKeepAlive: (request: LeaseKeepAliveRequest, context: CallContext) => Promise<LeaseKeepAliveResponse>;
  readonly leaseTimeToLive: (request: LeaseTimeToLiveRequest, context: CallContext) => Promise<LeaseTimeToLiveResponse>;
  readonly leaseLeases: (request: LeaseLeasesRequest, context: CallContext) => Promise<LeaseLeasesResponse>;
}
export interface MemberAddRequest {
  readonly peerUrls: string[];
  readonly isLearner: boolean;
}
export interface Member {
  readonly id: bigint;
  readonly name: string;
  readonly peerUrls: string[];
  readonly clientUrls: string[];
  readonly isLearner: boolean;
}
export interface MemberAddResponse {
  readonly header: ResponseHeader | undefined;
  readonly member: Member | undefined;
  readonly members: Member[];
}
export interface MemberRemoveRequest {
  readonly id: bigint;
}
export interface MemberRemoveResponse {
  readonly header: ResponseHeader | undefined;
  readonly members: Member[];
}
export interface MemberUpdateRequest {
  readonly id: bigint;
  readonly peerUrls: string[];
}
export interface MemberUpdateResponse {
  readonly header: ResponseHeader | undefined;
  readonly members: Member[];
}
export interface MemberListRequest {
  readonly linearizable: boolean;
}
export interface MemberListResponse {
  readonly header: ResponseHeader | undefined;
  readonly members: Member[];
}
export interface MemberPromoteRequest {
  readonly id: bigint;
}
export interface MemberPromoteResponse {
  readonly header: ResponseHeader | undefined;
  readonly members: Member[];
}
export interface ClusterService {
  readonly memberAdd: (request: MemberAddRequest, context: CallContext) => Promise<MemberAddResponse>;
  readonly memberRemove: (request: MemberRemoveRequest, context: CallContext) => Promise<MemberRemoveResponse>;
  readonly memberUpdate: (request: MemberUpdateRequest, context: CallContext) => Promise<MemberUpdateResponse>;
  readonly memberList: (request: MemberListRequest, context: CallContext) => Promise<MemberListResponse>;
  readonly memberPromote: (request: MemberPromoteRequest, context: CallContext) => Promise<MemberPromoteResponse>;
}
export interface AlarmRequest {
  readonly action: number;
  readonly memberId: bigint;
  readonly alarm: number;
}
export interface AlarmMember {
  readonly memberId: bigint;
  readonly alarm: number;
}
export interface AlarmResponse {
  readonly header: ResponseHeader | undefined;
  readonly alarms: AlarmMember[];
}
export type StatusRequest = object;
export interface DowngradeInfo {
  readonly enabled: boolean;
  readonly targetVersion: string;
}
export interface StatusResponse {
  readonly header: ResponseHeader | undefined;
  readonly version: string;
  readonly dbSize: number;
  readonly leader: bigint;
  readonly raftIndex: number;
  readonly raftTerm: number;
  readonly raftAppliedIndex: number;
  readonly errors: string[];
  readonly dbSizeInUse: number;
  readonly isLearner: boolean;
  readonly storageVersion: string;
  readonly dbSizeQuota: number;
  readonly downgradeInfo: DowngradeInfo | undefined;
}
export type DefragmentRequest = object;
export interface DefragmentResponse {
  readonly header: ResponseHeader | undefined;
}
export type HashRequest = object;
export interface HashResponse {
  readonly header: ResponseHeader | undefined;
  readonly hash: number;
}
export interface HashKVRequest {
  readonly revision: number;
}
export interface HashKVResponse {
  readonly header: ResponseHeader | undefined;
  readonly hash: number;
  readonly compactRevision: number;
  readonly hashRevision: number;
}
export type SnapshotRequest = object;
export interface SnapshotResponse {
  readonly header: ResponseHeader | undefined;
  readonly remainingBytes: number;
  readonly blob: Uint8Array;
  readonly version: string;
}
export interface MoveLeaderRequest {
  readonly targetId: bigint;
}
export interface MoveLeaderResponse {
  readonly header: ResponseHeader | undefined;
}
export interface DowngradeRequest {
  readonly action: number;
  readonly version: string;
}
export interface DowngradeResponse {
  readonly header: ResponseHeader | undefined;
  readonly version: string;
}
export interface MaintenanceService {
  readonly alarm: (request: AlarmRequest, context: CallContext) => Promise<AlarmResponse>;
  readonly status: (request: StatusRequest, context: CallContext) => Promise<StatusResponse>;
  readonly defragment: (request: DefragmentRequest, context: CallContext) => Promise<DefragmentResponse>;
  readonly hash: (request: HashRequest, context: CallContext) => Promise<HashResponse>;
  readonly hashKv: (request: HashKVRequest, context: CallContext) => Promise<HashKVResponse>;
  readonly snapshot: (request: SnapshotRequest, context: CallContext) => AsyncIterable<SnapshotResponse>;
  readonly moveLeader: (request: MoveLeaderRequest, context: CallContext) => Promise<MoveLeaderResponse>;
  readonly downgrade: (request: DowngradeRequest, context: CallContext) => Promise<DowngradeResponse>;
}
export type AuthEnableRequest = object;
export interface AuthEnableResponse {
  readonly header: ResponseHeader | undefined;
}
export type AuthDisableRequest = object;
export interface AuthDisableResponse {
  readonly header: ResponseHeader | undefined;
}
export type AuthStatusRequest = object;
export interface AuthStatusResponse {
  readonly header: ResponseHeader | undefined;
  readonly enabled: boolean;
  readonly authRevision: number;
}
export interface AuthenticateRequest {
  readonly name: string;
  readonly password: string;
}
export interface AuthenticateResponse {
  readonly header: ResponseHeader | undefined;
  readonly token: string;
}
export interface UserAddOptions {
  readonly noPassword: boolean;
}
export interface AuthUserAddRequest {
  readonly name: string;
  readonly password: string;
  readonly options: UserAddOptions | undefined;
  readonly hashedPassword: string;
}
export interface AuthUserAddResponse {
  readonly header: ResponseHeader | undefined;
}
export interface AuthUserGetRequest {
  readonly name: string;
}
export interface AuthUserGetResponse {
  readonly header: ResponseHeader | undefined;
  readonly roles: string[];
}
export type AuthUserListRequest = object;
export interface AuthUserListResponse {
  readonly header: ResponseHeader | undefined;
  readonly users: string[];
}
export interface AuthUserDeleteRequest {
  readonly name: string;
}
export interface AuthUserDeleteResponse {
  readonly header: ResponseHeader | undefined;
}
export interface AuthUserChangePasswordRequest {
  readonly name: string;
  readonly password: string;
  readonly hashedPassword: string;
}
export interface AuthUserChangePasswordResponse {
  readonly header: ResponseHeader | undefined;
}
export interface AuthUserGrantRoleRequest {
  readonly user: string;
  readonly role: string;
}
export interface AuthUserGrantRoleResponse {
  readonly header: ResponseHeader | undefined;
}
export interface AuthUserRevokeRoleRequest {
  readonly name: string;
  readonly role: string;
}
export interface AuthUserRevokeRoleResponse {
  readonly header: ResponseHeader | undefined;
}
export interface AuthRoleAddRequest {
  readonly name: string;
}
export interface AuthRoleAddResponse {
  readonly header: ResponseHeader | undefined;
}
export interface AuthRoleGetRequest {
  readonly role: string;
}
export interface Permission {
  readonly permType: number;
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
}
export interface AuthRoleGetResponse {
  readonly header: ResponseHeader | undefined;
  readonly perm: Permission[];
}
export type AuthRoleListRequest = object;
export interface AuthRoleListResponse {
  readonly header: ResponseHeader | undefined;
  readonly roles: string[];
}
export interface AuthRoleDeleteRequest {
  readonly role: string;
}
export interface AuthRoleDeleteResponse {
  readonly header: ResponseHeader | undefined;
}
export interface AuthRoleGrantPermissionRequest {
  readonly name: string;
  readonly perm: Permission | undefined;
}
export interface AuthRoleGrantPermissionResponse {
  readonly header: ResponseHeader | undefined;
}
export interface AuthRoleRevokePermissionRequest {
  readonly role: string;
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
}
export interface AuthRoleRevokePermissionResponse {
  readonly header: ResponseHeader | undefined;
}
export interface AuthService {
  readonly authEnable: (request: AuthEnableRequest, context: CallContext) => Promise<AuthEnableResponse>;
  readonly authDisable: (request: AuthDisableRequest, context: CallContext) => Promise<AuthDisableResponse>;
  readonly authStatus: (request: AuthStatusRequest, context: CallContext) => Promise<AuthStatusResponse>;
  readonly authenticate: (request: AuthenticateRequest, context: CallContext) => Promise<AuthenticateResponse>;
  readonly userAdd: (request: AuthUserAddRequest, context: CallContext) => Promise<AuthUserAddResponse>;
  readonly userGet: (request: AuthUserGetRequest, context: CallContext) => Promise<AuthUserGetResponse>;
  readonly userList: (request: AuthUserListRequest, context: CallContext) => Promise<AuthUserListResponse>;
  readonly userDelete: (request: AuthUserDeleteRequest, context: CallContext) => Promise<AuthUserDeleteResponse>;
  readonly userChangePassword: (request: AuthUserChangePasswordRequest, context: CallContext) => Promise<AuthUserChangePasswordResponse>;
  readonly userGrantRole: (request: AuthUserGrantRoleRequest, context: CallContext) => Promise<AuthUserGrantRoleResponse>;
  readonly userRevokeRole: (request: AuthUserRevokeRoleRequest, context: CallContext) => Promise<AuthUserRevokeRoleResponse>;
  readonly roleAdd: (request: AuthRoleAddRequest, context: CallContext) => Promise<AuthRoleAddResponse>;
  readonly roleGet: (request: AuthRoleGetRequest, context: CallContext) => Promise<AuthRoleGetResponse>;
  readonly roleList: (request: AuthRoleListRequest, context: CallContext) => Promise<AuthRoleListResponse>;
  readonly roleDelete: (request: AuthRoleDeleteRequest, context: CallContext) => Promise<AuthRoleDeleteResponse>;
  readonly roleGrantPermission: (request: AuthRoleGrantPermissionRequest, context: CallContext) => Promise<AuthRoleGrantPermissionResponse>;
  readonly roleRevokePermission: (
    request: AuthRoleRevokePermissionRequest,
    context: CallContext,
  ) => Promise<AuthRoleRevokePermissionResponse>;
}
export interface LockRequest {
  readonly name: Uint8Array;
  readonly lease: bigint;
}
export interface LockResponse {
  readonly header: ResponseHeader | undefined;
  readonly key: Uint8Array;
}
export interface UnlockRequest {
  readonly key: Uint8Array;
}
export interface UnlockResponse {
  readonly header: ResponseHeader | undefined;
}
export interface LockService {
  readonly lock: (request: LockRequest, context: CallContext) => Promise<LockResponse>;
  readonly unlock: (request: UnlockRequest, context: CallContext) => Promise<UnlockResponse>;
}
export interface CampaignRequest {
  readonly name: Uint8Array;
  readonly lease: bigint;
  readonly value: Uint8Array;
}
export interface LeaderKey {
  readonly name: Uint8Array;
  readonly key: Uint8Array;
  readonly rev: number;
  readonly lease: bigint;
}
export interface CampaignResponse {
  readonly header: ResponseHeader | undefined;
  readonly leader: LeaderKey | undefined;
}
export interface ProclaimRequest {
  readonly leader: LeaderKey | undefined;
  readonly value: Uint8Array;
}
export interface ProclaimResponse {
  readonly header: ResponseHeader | undefined;
}
export interface LeaderRequest {
  readonly name: Uint8Array;
}
export interface LeaderResponse {
  readonly header: ResponseHeader | undefined;
  readonly kv: KeyValue | undefined;
}
export interface ResignRequest {
  readonly leader: LeaderKey | undefined;
}
export interface ResignResponse {
  readonly header: ResponseHeader | undefined;
}
export interface ElectionService {
  readonly campaign: (request: CampaignRequest, context: CallContext) => Promise<CampaignResponse>;
  readonly proclaim: (request: ProclaimRequest, context: CallContext) => Promise<ProclaimResponse>;
  readonly leader: (request: LeaderRequest, context: CallContext) => Promise<LeaderResponse>;
  readonly observe: (request: LeaderRequest, context: CallContext) => AsyncIterable<LeaderResponse>;
  readonly resign: (request: ResignRequest, context: CallContext) => Promise<ResignResponse>;
}
export type ReportRequest = object;
export interface ReportResponse {
  readonly json: string;
}
export interface UsageRequest {
  readonly prefix: Uint8Array;
  readonly limit: number;
  readonly serializable: boolean;
  readonly limitsOnly: boolean;
}
export interface Usage {
  readonly key: Uint8Array;
  readonly keys: number;
  readonly currentBytes: number;
  readonly historyBytes: number;
  readonly limitBytes: number;
  readonly limitKeys: number;
}
export interface UsageResponse {
  readonly revision: number;
  readonly total: Usage | undefined;
  readonly folders: Usage[];
  readonly folderCount: number;
  readonly loose: Usage | undefined;
  readonly keys: Usage[];
  readonly limits: Usage[];
  readonly partial: boolean;
}
export interface DiagnosticsService {
  readonly report: (request: ReportRequest, context: CallContext) => Promise<ReportResponse>;
  readonly usage: (request: UsageRequest, context: CallContext) => Promise<UsageResponse>;
}
export interface HealthService {
  readonly alarms: () => readonly {
    readonly memberId: bigint;
    readonly alarm: "NOSPACE" | "CORRUPT" | "UNKNOWN";
  }[];
  readonly leader: () => bigint;
  readonly isLearner: () => boolean;
  readonly outage: () => string | undefined;
  readonly defragmenting: () => boolean;
  readonly probeRead: (options: { serializable: boolean; signal?: AbortSignal }) => Promise<void>;
  readonly versions: () => {
    readonly server: string;
    readonly cluster: string;
    readonly storage: string;
  };
}
export interface Services {
  readonly kv: KvService;
  readonly watch: WatchService;
  readonly lease: LeaseService;
  readonly cluster: ClusterService;
  readonly maintenance: MaintenanceService;
  readonly auth: AuthService;
  readonly lock: LockService;
  readonly election: ElectionService;
  readonly diagnostics: DiagnosticsService;
  readonly health: HealthService;
}
export interface MemberMetrics {
  readonly text: () => Promise<string>;
  readonly registry: Registry;
}
export interface EtcdServer {
  readonly name: string;
  readonly id: string;
  readonly clusterId: string;
  readonly ready: Promise<void>;
  readonly failed: Promise<ServerFailedErrorMembers>;
  readonly leader: string | undefined;
  readonly isLeader: boolean;
  readonly status: string;
  readonly client: holdfast.EtcdClient;
  readonly leaderChanged: AsyncIterable<string>;
  readonly onLeaderChanged: (listener: (leader: string) => void) => () => void;
  readonly services: Services;
  readonly clientUrls: readonly string[];
  readonly peerUrls: readonly string[];
  readonly metrics: MemberMetrics;
  readonly close: () => Promise<void>;
  readonly [Symbol.asyncDispose]: () => Promise<void>;
}
export interface Replica extends EtcdServer {
  readonly isHost: boolean;
  readonly waitingFor?: string | undefined;
  readonly leave: () => Promise<boolean>;
}
export interface HoldfastExports {
  readonly EtcdError: {
    readonly prototype: unknown;
    new (
      reason: string,
      grpcCode: GrpcCode,
      message: string,
      options?: {
        cause?: unknown;
      },
    ): EtcdErrorMembers;
    readonly is: (value: unknown) => value is holdfast.EtcdError;
  };
  readonly GrpcCode: {
    readonly OK: 0;
    readonly Canceled: 1;
    readonly Unknown: 2;
    readonly InvalidArgument: 3;
    readonly DeadlineExceeded: 4;
    readonly NotFound: 5;
    readonly AlreadyExists: 6;
    readonly PermissionDenied: 7;
    readonly ResourceExhausted: 8;
    readonly FailedPrecondition: 9;
    readonly Aborted: 10;
    readonly OutOfRange: 11;
    readonly Unimplemented: 12;
    readonly Internal: 13;
    readonly Unavailable: 14;
    readonly DataLoss: 15;
    readonly Unauthenticated: 16;
  };
  readonly compare: {
    readonly absent: <K>(key: KeyInput<K>, selection?: KeySelection<K>) => Compare<never, OwnKey<K>>;
    readonly exists: <K>(key: KeyInput<K>) => Compare<never, OwnKey<K>>;
    readonly version: <K>(key: KeyInput<K>, relation: Relation, to: number, selection?: KeySelection<K>) => Compare<never, OwnKey<K>>;
    readonly createRevision: <K>(
      key: KeyInput<K>,
      relation: Relation,
      to: number,
      selection?: KeySelection<K>,
    ) => Compare<never, OwnKey<K>>;
    readonly modRevision: <K>(key: KeyInput<K>, relation: Relation, to: number, selection?: KeySelection<K>) => Compare<never, OwnKey<K>>;
    readonly value: typeof compareValue;
    readonly lease: <K>(key: KeyInput<K>, relation: Relation, to: LeaseInput, selection?: KeySelection<K>) => Compare<never, OwnKey<K>>;
  };
  readonly InvalidCursorError: { readonly prototype: unknown; new (): InvalidCursorErrorMembers };
  readonly json: (<Output>(schema: StandardSchema<unknown, Output>) => Codec<Output>) &
    (<T = unknown>(check?: (parsed: unknown) => T) => Codec<T>);
  readonly keyPath: KeyPath;
  readonly mayHaveHappened: (error: unknown) => boolean;
  readonly op: {
    readonly get: typeof getOp;
    readonly range: typeof rangeOp;
    readonly put: typeof putOp;
    readonly delete: typeof deleteOp;
    readonly txn: <const S extends readonly Op[] = [], const F extends readonly Op[] = []>(inner: {
      readonly if?: readonly Compare[];
      readonly do?: S;
      readonly else?: F;
    }) => TxnOp<S, F>;
  };
  readonly attach: (options?: AttachOptions) => Promise<holdfast.EtcdClient>;
  readonly ConfigError: {
    readonly prototype: unknown;
    new (problems: readonly ConfigProblem[]): ConfigErrorMembers;
    readonly is: (value: unknown) => value is holdfast.ConfigError;
  };
  readonly joinCluster: (config?: JoinConfig, options?: JoinOptions) => Promise<Replica>;
  readonly startEtcd: (config?: EtcdConfig, options?: StartOptions) => Promise<EtcdServer>;
}
export interface KeyValue2<V = string, K = string> {
  readonly key: K;
  readonly value: V;
  readonly createRevision: number;
  readonly modRevision: number;
  readonly version: number;
  readonly lease: bigint;
}
export interface PutEvent<V = string, K = string> {
  readonly type: "put";
  readonly key: K;
  readonly revision: number;
  readonly kv: KeyValue2<V, K>;
  readonly created: boolean;
  readonly previous: KeyValue2<V, K> | undefined;
}
export interface DeleteEvent<V = string, K = string> {
  readonly type: "delete";
  readonly key: K;
  readonly revision: number;
  readonly previous: KeyValue2<V, K> | undefined;
}
export type WatchEvent<V = string, K = string> = PutEvent<V, K> | DeleteEvent<V, K>;
export interface WatchBatch<V = string, K = string> {
  readonly events: readonly WatchEvent<V, K>[];
  readonly revision: number;
}
export declare const RPC_ERRORS: {
  readonly "key-not-provided": readonly [3, "etcdserver: key is not provided"];
  readonly "key-not-found": readonly [3, "etcdserver: key not found"];
  readonly "value-provided": readonly [3, "etcdserver: value is provided"];
  readonly "lease-provided": readonly [3, "etcdserver: lease is provided"];
  readonly "too-many-ops": readonly [3, "etcdserver: too many operations in txn request"];
  readonly "duplicate-key": readonly [3, "etcdserver: duplicate key given in txn request"];
  readonly "invalid-sort-option": readonly [3, "etcdserver: invalid sort option"];
  readonly "invalid-client-api-version": readonly [3, "etcdserver: invalid client api version"];
  readonly compacted: readonly [11, "etcdserver: mvcc: required revision has been compacted"];
  readonly "future-revision": readonly [11, "etcdserver: mvcc: required revision is a future revision"];
  readonly "no-space": readonly [8, "etcdserver: mvcc: database space exceeded"];
  readonly "request-too-large": readonly [3, "etcdserver: request is too large"];
  readonly "too-many-requests": readonly [2, "etcdserver: too many requests"];
  readonly "watch-canceled": readonly [1, "etcdserver: watch canceled"];
  readonly "lease-not-found": readonly [5, "etcdserver: requested lease not found"];
  readonly "lease-exists": readonly [9, "etcdserver: lease already exists"];
  readonly "lease-ttl-too-large": readonly [11, "etcdserver: too large lease TTL"];
  readonly "member-exists": readonly [9, "etcdserver: member ID already exist"];
  readonly "peer-url-exists": readonly [9, "etcdserver: Peer URLs already exists"];
  readonly "not-enough-started-members": readonly [2, "etcdserver: re-configuration failed due to not enough started members"];
  readonly "bad-member-urls": readonly [3, "etcdserver: given member URLs are invalid"];
  readonly "member-not-found": readonly [5, "etcdserver: member not found"];
  readonly "member-not-learner": readonly [9, "etcdserver: can only promote a learner member"];
  readonly "learner-not-ready": readonly [9, "etcdserver: can only promote a learner member which is in sync with leader"];
  readonly "too-many-learners": readonly [9, "etcdserver: too many learner members in cluster"];
  readonly "cluster-id-mismatch": readonly [9, "etcdserver: cluster ID mismatch"];
  readonly "unhealthy-cluster": readonly [14, "etcdserver: unhealthy cluster"];
  readonly "root-user-not-exist": readonly [9, "etcdserver: root user does not exist"];
  readonly "root-role-not-exist": readonly [9, "etcdserver: root user does not have root role"];
  readonly "user-already-exists": readonly [9, "etcdserver: user name already exists"];
  readonly "user-empty": readonly [3, "etcdserver: user name is empty"];
  readonly "user-not-found": readonly [9, "etcdserver: user name not found"];
  readonly "role-already-exists": readonly [9, "etcdserver: role name already exists"];
  readonly "role-not-found": readonly [9, "etcdserver: role name not found"];
  readonly "role-empty": readonly [3, "etcdserver: role name is empty"];
  readonly "auth-failed": readonly [3, "etcdserver: authentication failed, invalid user ID or password"];
  readonly "permission-not-given": readonly [3, "etcdserver: permission not given"];
  readonly "permission-denied": readonly [7, "etcdserver: permission denied"];
  readonly "role-not-granted": readonly [9, "etcdserver: role is not granted to the user"];
  readonly "permission-not-granted": readonly [9, "etcdserver: permission is not granted to the role"];
  readonly "auth-not-enabled": readonly [9, "etcdserver: authentication is not enabled"];
  readonly "invalid-auth-token": readonly [16, "etcdserver: invalid auth token"];
  readonly "invalid-auth-management": readonly [3, "etcdserver: invalid auth management"];
  readonly "auth-old-revision": readonly [3, "etcdserver: revision of auth store is old"];
  readonly "no-leader": readonly [14, "etcdserver: no leader"];
  readonly "not-leader": readonly [9, "etcdserver: not leader"];
  readonly "leader-changed": readonly [14, "etcdserver: leader changed"];
  readonly "not-capable": readonly [9, "etcdserver: not capable"];
  readonly "server-stopped": readonly [14, "etcdserver: server stopped"];
  readonly timeout: readonly [14, "etcdserver: request timed out"];
  readonly "timeout-leader-failure": readonly [14, "etcdserver: request timed out, possibly due to previous leader failure"];
  readonly "timeout-connection-lost": readonly [14, "etcdserver: request timed out, possibly due to connection lost"];
  readonly "timeout-waiting-applied": readonly [14, "etcdserver: request timed out, waiting for the applied index took too long"];
  readonly "corrupt-cluster": readonly [15, "etcdserver: corrupt cluster"];
  readonly "not-supported-for-learner": readonly [9, "etcdserver: rpc not supported for learner"];
  readonly "bad-leader-transferee": readonly [9, "etcdserver: bad leader transferee"];
  readonly "request-canceled": readonly [1, "etcdserver: request canceled"];
  readonly "server-deadline-exceeded": readonly [4, "etcdserver: context deadline exceeded"];
  readonly "wrong-downgrade-version-format": readonly [3, "etcdserver: wrong downgrade target version format"];
  readonly "invalid-downgrade-target-version": readonly [3, "etcdserver: invalid downgrade target version"];
  readonly "cluster-version-not-found": readonly [9, "etcdserver: cluster version not found during downgrade"];
  readonly "downgrade-in-process": readonly [9, "etcdserver: cluster has a downgrade job in progress"];
  readonly "no-inflight-downgrade": readonly [9, "etcdserver: no inflight downgrade job"];
  readonly "no-password-user": readonly [2, "auth: authentication failed, password was given for no password user"];
  readonly "password-too-long": readonly [2, "bcrypt: password length exceeds 72 bytes"];
  readonly "verify-only-key": readonly [2, "auth: token signing attempted with verify-only key"];
  readonly "unknown-method": readonly [2, "etcdserver: unknown method"];
  readonly "leader-transfer-timeout": readonly [2, "etcdserver: request timed out, leader transfer took too long"];
  readonly "not-primary-lessor": readonly [2, "not a primary lessor"];
  readonly "raft-proposal-dropped": readonly [2, "raft proposal dropped"];
  readonly "raft-stopped": readonly [2, "raft: stopped"];
  readonly "mutex-session-expired": readonly [2, "mutex: session is expired"];
  readonly "mutex-lock-released": readonly [2, "mutex: lock has already been released"];
  readonly "election-not-leader": readonly [2, "election: not leader"];
  readonly "election-no-leader": readonly [2, "election: no leader"];
  readonly "leader-field-required": readonly [2, '"leader" field must be provided'];
  readonly "lost-watcher": readonly [2, "lost watcher waiting for delete"];
  readonly "range-stream-sort": readonly [12, "RangeStream does not support custom sort orders"];
  readonly "range-stream-filters": readonly [12, "RangeStream does not support revision filters"];
  readonly "deadline-exceeded": readonly [4, "context deadline exceeded"];
  readonly canceled: readonly [1, "context canceled"];
  readonly "unknown-health-service": readonly [5, "unknown service"];
  readonly "compressed-without-encoding": readonly [13, "grpc: compressed flag set with identity or empty encoding"];
  readonly "no-message": readonly [2, "EOF"];
  readonly "message-cut-off": readonly [2, "unexpected EOF"];
  readonly "stream-message-cut-off": readonly [13, "unexpected EOF"];
  readonly "several-requests": readonly [13, "cardinality violation: received multiple request messages for non-client-streaming RPC"];
  readonly "no-request": readonly [13, "cardinality violation: received no request message from non-client-streaming RPC"];
  readonly "http-not-found": readonly [5, "Not Found"];
  readonly "http-method-not-allowed": readonly [12, "Method Not Allowed"];
};
export type RpcErrorReason = keyof typeof RPC_ERRORS;
export interface RpcErrorMembers extends EtcdErrorMembers {
  readonly reason: string;
}
export interface CompactedErrorMembers extends RpcErrorMembers {
  readonly requested: number;
  readonly compacted: number;
}
export type BadAnswerErrorMembers = ClientErrorMembers;
export type ClosedErrorMembers = ClientErrorMembers;
export type InvalidUseErrorMembers = ClientErrorMembers;
export interface UnavailableErrorMembers extends ClientErrorMembers {
  readonly endpoint: string;
  readonly requestSent: boolean;
}
export type UndecodableErrorMembers = ClientErrorMembers;
export interface ByteReader {
  readonly read: () => Promise<
    | {
        done: false;
        value: Uint8Array;
      }
    | {
        done: true;
        value?: Uint8Array | undefined;
      }
  >;
  readonly cancel: () => Promise<void>;
}
export interface FetchResponse {
  readonly status: number;
  readonly body: {
    getReader(): ByteReader;
  } | null;
  readonly arrayBuffer: () => Promise<ArrayBuffer>;
}
export type Fetch = (
  url: string,
  init: {
    method: "POST";
    headers: Record<string, string>;
    body: string;
    signal: AbortSignal;
    cache: "no-store";
  },
) => Promise<FetchResponse>;
export interface HttpJsonOptions {
  readonly fetch?: Fetch | undefined;
  readonly headers?: Readonly<Record<string, string>> | undefined;
  readonly messageBytesMax?: number | undefined;
}
export interface TlsOptions {
  readonly ca?: string | Uint8Array | undefined;
  readonly cert?: string | Uint8Array | undefined;
  readonly key?: string | Uint8Array | undefined;
  readonly passphrase?: string | undefined;
  readonly serverName?: string | undefined;
  readonly rejectUnauthorized?: boolean | undefined;
}
export type FieldKind = "int32" | "uint32" | "int64" | "uint64" | "bool" | "enum" | "string" | "bytes" | "message" | "map";
export interface EnumDescriptor {
  readonly typeName: string;
  readonly numbers: ReadonlyMap<string, number>;
  readonly names: ReadonlyMap<number, string>;
}
export interface FieldDescriptor {
  readonly name: string;
  readonly protoName: string;
  readonly jsonName: string;
  readonly number: number;
  readonly kind: FieldKind;
  readonly repeated: boolean;
  readonly counter: boolean;
  readonly oneof: string | undefined;
  readonly enum: EnumDescriptor | undefined;
  readonly message: (() => MessageType<object>) | undefined;
}
export interface MessageType<T extends object> {
  readonly typeName: string;
  readonly fields: readonly FieldDescriptor[];
  readonly create: (init?: Partial<T>) => T;
  readonly encode: (message: T) => Uint8Array;
  readonly encodeTo: (writer: Anything, message: T) => void;
  readonly byteLength: (message: T) => number;
  readonly printJson: (message: T) => string;
  readonly decode: (bytes: Uint8Array, fieldsMax?: number) => T;
}
export interface MethodDescriptor<Request extends object, Response extends object> {
  readonly service: string;
  readonly name: string;
  readonly path: string;
  readonly request: MessageType<Request>;
  readonly response: MessageType<Response>;
  readonly clientStreaming: boolean;
  readonly serverStreaming: boolean;
  readonly httpPaths: readonly string[];
}
export interface CallContext2 {
  readonly signal?: AbortSignal | undefined;
  readonly token?: string | undefined;
  readonly requireLeader?: boolean | undefined;
  readonly timeoutMs?: number | undefined;
}
export interface WatchSession2 {
  readonly send: (request: WatchRequest) => void;
  readonly next: () => Promise<readonly WatchResponse[] | undefined>;
  readonly close: () => void;
}
export interface Channel {
  readonly endpoint: string;
  readonly connection?: {
    readonly ready: boolean;
    readonly isOutOfService?: boolean;
    connect(): Promise<void>;
    probe?(): void;
  };
  readonly fullDuplex: boolean;
  readonly unary: <Request extends object, Response extends object>(
    method: MethodDescriptor<Request, Response>,
    request: Request,
    context: CallContext2,
  ) => Promise<Response>;
  readonly stream: <Request extends object, Response extends object>(
    method: MethodDescriptor<Request, Response>,
    request: Request,
    context: CallContext2,
  ) => AsyncIterable<Response>;
  readonly watch: (context: CallContext2) => WatchSession2;
  readonly keepAlive: (request: LeaseKeepAliveRequest, context: CallContext2) => Promise<LeaseKeepAliveResponse>;
  readonly close: () => void;
}
export interface Transport {
  readonly local: boolean;
  readonly connect: (endpoint: string, tls?: TlsOptions) => Channel;
}
export type LeaseEnd = "unconfirmed" | "expired" | "closed";
export interface LeaseLostErrorMembers extends ClientErrorMembers {
  readonly lease: bigint;
  readonly end: string;
}
export interface LocalServices {
  readonly kv: object;
  readonly lease: object;
  readonly cluster: object;
  readonly maintenance: object;
  readonly auth: object;
  readonly lock: object;
  readonly election: object;
  readonly diagnostics?: object;
  readonly watch: {
    watch(context: CallContext2): WatchSession2;
  };
}
export interface LocalMember {
  readonly name: string;
  readonly services: () => LocalServices;
  readonly explain?: ((error: unknown) => never) | undefined;
}
export interface LocalClientOptions {
  readonly members: readonly LocalMember[];
  readonly clock?: Clock | undefined;
  readonly credentials?: Credentials | undefined;
  readonly watchSilenceMs?: number | undefined;
}
export interface CertificateErrorMembers extends ClientErrorMembers {
  readonly endpoint: string;
  readonly refusedBy: "client" | "server";
}
export interface ConnectOptions {
  readonly endpoints: readonly string[];
  readonly transport?: Transport | undefined;
  readonly tls?: TlsOptions | undefined;
  readonly secret?: string | readonly (string | undefined)[] | undefined;
  readonly credentials?: Credentials | undefined;
  readonly timeoutMs?: number | undefined;
  readonly watchSilenceMs?: number | undefined;
  readonly clock?: Clock | undefined;
}
export interface ClientExports {
  readonly CompactedError: { readonly prototype: unknown; new (facts: { requested: number; compacted: number }): CompactedErrorMembers };
  readonly RpcError: {
    readonly prototype: unknown;
    new (
      reason: RpcErrorReason,
      options?: {
        cause?: unknown;
      },
    ): RpcErrorMembers;
  };
  readonly EtcdError: {
    readonly prototype: unknown;
    new (
      reason: string,
      grpcCode: GrpcCode,
      message: string,
      options?: {
        cause?: unknown;
      },
    ): EtcdErrorMembers;
    readonly is: (value: unknown) => value is holdfast.EtcdError;
  };
  readonly GrpcCode: {
    readonly OK: 0;
    readonly Canceled: 1;
    readonly Unknown: 2;
    readonly InvalidArgument: 3;
    readonly DeadlineExceeded: 4;
    readonly NotFound: 5;
    readonly AlreadyExists: 6;
    readonly PermissionDenied: 7;
    readonly ResourceExhausted: 8;
    readonly FailedPrecondition: 9;
    readonly Aborted: 10;
    readonly OutOfRange: 11;
    readonly Unimplemented: 12;
    readonly Internal: 13;
    readonly Unavailable: 14;
    readonly DataLoss: 15;
    readonly Unauthenticated: 16;
  };
  readonly AuthClient: { readonly prototype: unknown };
  readonly ClusterClient: { readonly prototype: unknown };
  readonly MaintenanceClient: { readonly prototype: unknown };
  readonly EtcdClient: { readonly prototype: unknown };
  readonly bytes: Codec<Uint8Array>;
  readonly json: (<Output>(schema: StandardSchema<unknown, Output>) => Codec<Output>) &
    (<T = unknown>(check?: (parsed: unknown) => T) => Codec<T>);
  readonly utf8: Codec<string>;
  readonly BadAnswerError: {
    readonly prototype: unknown;
    new (
      message: string,
      options?: {
        cause?: unknown;
      },
    ): BadAnswerErrorMembers;
  };
  readonly ClientError: {
    readonly prototype: unknown;
    new (
      reason: ClientErrorReason,
      code: GrpcCode,
      message: string,
      options?: {
        cause?: unknown;
      },
    ): ClientErrorMembers;
  };
  readonly ClosedError: { readonly prototype: unknown; new (what?: string): ClosedErrorMembers };
  readonly InvalidCursorError: { readonly prototype: unknown; new (): InvalidCursorErrorMembers };
  readonly InvalidUseError: { readonly prototype: unknown; new (message: string): InvalidUseErrorMembers };
  readonly isCanceled: (error: unknown) => boolean;
  readonly isDeadlineExceeded: (error: unknown) => boolean;
  readonly mayHaveHappened: (error: unknown) => boolean;
  readonly UnavailableError: {
    readonly prototype: unknown;
    new (
      facts: {
        endpoint: string;
        requestSent: boolean;
        message: string;
      },
      options?: {
        cause?: unknown;
      },
    ): UnavailableErrorMembers;
  };
  readonly UndecodableError: {
    readonly prototype: unknown;
    new (
      what: "key" | "value" | "pair",
      options?: {
        cause?: unknown;
        key?: string;
      },
    ): UndecodableErrorMembers;
  };
  readonly httpJson: (options?: HttpJsonOptions) => Transport;
  readonly keyPath: KeyPath;
  readonly Lease: { readonly prototype: unknown };
  readonly LeaseClient: { readonly prototype: unknown };
  readonly LeaseLostError: {
    readonly prototype: unknown;
    new (
      facts: {
        lease: bigint;
        end: LeaseEnd;
      },
      options?: {
        cause?: unknown;
      },
    ): LeaseLostErrorMembers;
  };
  readonly localClient: (options: LocalClientOptions) => holdfast.EtcdClient;
  readonly CertificateError: {
    readonly prototype: unknown;
    new (
      endpoint: string,
      refusedBy: "client" | "server",
      why: string,
      options?: {
        cause?: unknown;
      },
    ): CertificateErrorMembers;
  };
  readonly compare: {
    readonly absent: <K>(key: KeyInput<K>, selection?: KeySelection<K>) => Compare<never, OwnKey<K>>;
    readonly exists: <K>(key: KeyInput<K>) => Compare<never, OwnKey<K>>;
    readonly version: <K>(key: KeyInput<K>, relation: Relation, to: number, selection?: KeySelection<K>) => Compare<never, OwnKey<K>>;
    readonly createRevision: <K>(
      key: KeyInput<K>,
      relation: Relation,
      to: number,
      selection?: KeySelection<K>,
    ) => Compare<never, OwnKey<K>>;
    readonly modRevision: <K>(key: KeyInput<K>, relation: Relation, to: number, selection?: KeySelection<K>) => Compare<never, OwnKey<K>>;
    readonly value: typeof compareValue;
    readonly lease: <K>(key: KeyInput<K>, relation: Relation, to: LeaseInput, selection?: KeySelection<K>) => Compare<never, OwnKey<K>>;
  };
  readonly op: {
    readonly get: typeof getOp;
    readonly range: typeof rangeOp;
    readonly put: typeof putOp;
    readonly delete: typeof deleteOp;
    readonly txn: <const S extends readonly Op[] = [], const F extends readonly Op[] = []>(inner: {
      readonly if?: readonly Compare[];
      readonly do?: S;
      readonly else?: F;
    }) => TxnOp<S, F>;
  };
  readonly View: { readonly prototype: unknown };
  readonly Watcher: { readonly prototype: unknown };
  readonly createClient: (options: ConnectOptions) => holdfast.EtcdClient;
}
export interface PrefixLimit {
  readonly bytes?: number | undefined;
  readonly keys?: number | undefined;
}
export interface KeyChoice extends KeySelection {
  readonly key: string | Uint8Array;
}
export interface MemberCallOptions extends CallOptions {
  readonly endpoint?: string | undefined;
}
export interface UsageOptions extends MemberCallOptions {
  readonly limit?: number | undefined;
  readonly serializable?: boolean | undefined;
}
export interface CursorOptions<K = string> extends CallOptions, KeySelection<K> {
  readonly from?: KeyInput<K> | undefined;
  readonly before?: KeyInput<K> | undefined;
  readonly limit?: number | undefined;
  readonly descending?: boolean | undefined;
  readonly cursor?: string | null | undefined;
  readonly serializable?: boolean | undefined;
}
export interface Page<V = string, K = string> {
  readonly kvs: readonly KeyValue2<V, K>[];
  readonly next: string | undefined;
  readonly previous: string | undefined;
  readonly revision: number;
}
export interface DeletedPair<V = string, K = string> {
  readonly kv: KeyValue2<V, K>;
  readonly revision: number;
}
export interface GrantOptions extends CallOptions {
  readonly ttlSeconds: number;
  readonly id?: bigint | undefined;
}
export interface LeaseOptions extends GrantOptions {
  readonly keepAlive?: boolean | undefined;
}
export interface TimeToLive<K = string> {
  readonly ttlSeconds: number;
  readonly grantedTtlSeconds: number;
  readonly keys: readonly K[];
}
export interface PageOptions<K = string> extends CallOptions, KeySelection<K> {
  readonly pageSize?: number | undefined;
  readonly revision?: number | undefined;
  readonly serializable?: boolean | undefined;
  readonly descending?: boolean | undefined;
}
export interface Usage2 {
  readonly key: string;
  readonly keys: number;
  readonly currentBytes: number;
  readonly historyBytes: number;
  readonly limit?: PrefixLimit;
}
export interface UsageReport {
  readonly revision: number;
  readonly total: Usage2;
  readonly folders: readonly Usage2[];
  readonly folderCount: number;
  readonly loose: Usage2;
  readonly keys: readonly Usage2[];
  readonly limits: readonly Usage2[];
  readonly partial: boolean;
}
export interface ResponseHeader2 {
  readonly clusterId: bigint;
  readonly memberId: bigint;
  readonly revision: number;
  readonly raftTerm: number;
}
export interface DeleteResult<V = string, K = string> {
  readonly deleted: number;
  readonly previous: readonly KeyValue2<V, K>[];
  readonly revision: number;
  readonly header: ResponseHeader2;
}
export interface RangeResult<V = string, K = string> {
  readonly kvs: readonly KeyValue2<V, K>[];
  readonly count: number;
  readonly more: boolean;
  readonly revision: number;
  readonly header: ResponseHeader2;
}
export type KeyInfo<K = string> = Omit<KeyValue2<unknown, K>, "value" | "lease">;
export interface KeysResult<K = string> extends Omit<RangeResult<unknown, K>, "kvs"> {
  readonly keys: readonly KeyInfo<K>[];
}
export interface PutResult<V = string, K = string> {
  readonly revision: number;
  readonly previous: KeyValue2<V, K> | undefined;
  readonly header: ResponseHeader2;
}
export type Schemas = Readonly<Record<string, StandardSchema>>;
export type OutputOf<Schema extends StandardSchema> = NonNullable<Schema["~standard"]["types"]>["output"];
export type KeyOf<S extends Schemas> = keyof S & string;
export type AnyOutput<S extends Schemas> = OutputOf<S[KeyOf<S>]>;
export type InputOf<Schema extends StandardSchema> = NonNullable<Schema["~standard"]["types"]>["input"];
export interface ViewOptions<K = string> extends KeySelection<K> {
  readonly onUndecodable?: ((error: holdfast.EtcdError) => void) | undefined;
  readonly requireLeader?: boolean | undefined;
  readonly signal?: AbortSignal | undefined;
}
export interface TypedKeysView<S extends Schemas> extends Omit<holdfast.View<AnyOutput<S>>, "get"> {
  readonly get: <Key extends KeyOf<S>>(key: Key) => KeyValue2<OutputOf<S[Key]>> | undefined;
}
export interface TypedKeysClient<S extends Schemas>
  extends Omit<
    holdfast.EtcdClient<AnyOutput<S>>,
    "get" | "put" | "view" | "getMany" | "namespace" | "withKeys" | "withTextKeys" | "encodeValue" | "decodeValue"
  > {
  readonly get: <Key extends KeyOf<S>>(key: Key, options?: GetOptions) => Promise<KeyValue2<OutputOf<S[Key]>> | undefined>;
  readonly put: <Key extends KeyOf<S>>(key: Key, value: InputOf<S[Key]>, options?: PutOptions) => Promise<PutResult<AnyOutput<S>, string>>;
  readonly view: (key?: string, options?: ViewOptions) => TypedKeysView<S>;
  readonly getMany: <const Keys extends readonly KeyOf<S>[]>(
    keys: Keys,
    options?: GetOptions,
  ) => Promise<{
    -readonly [I in keyof Keys]: KeyValue2<OutputOf<S[Keys[I]]>> | undefined;
  }>;
}
export interface ViewChange<V = string, K = string> {
  readonly events: readonly WatchEvent<V, K>[];
  readonly revision: number;
  readonly resynchronized: boolean;
}
export interface WatchOptions<K = string> extends KeySelection<K> {
  readonly fromRevision?: number | undefined;
  readonly previous?: boolean | undefined;
  readonly only?: "puts" | "deletes" | undefined;
  readonly progress?: boolean | undefined;
  readonly requireLeader?: boolean | undefined;
  readonly bufferedEventsMax?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}
export interface GrpcOptions {
  readonly tls?: TlsOptions | undefined;
  readonly connectTimeoutMs?: number | undefined;
  readonly messageBytesMax?: number | undefined;
  readonly headers?: Readonly<Record<string, string>> | undefined;
}
export interface GrpcExports {
  readonly grpc: (options?: GrpcOptions) => Transport;
}
export type WaitOptions = Pick<CallOptions, "signal" | "timeoutMs">;
export interface BarrierMembers {
  readonly name: string;
  readonly hold: (options?: CallOptions) => Promise<void>;
  readonly release: (options?: CallOptions) => Promise<void>;
  readonly wait: (options?: WaitOptions) => Promise<void>;
}
export type KeyParts = KeyPart | readonly [KeyPart] | readonly KeyPart[];
// The changelog lists it: an index has paths instead of a function, and no `version`.
export type IndexDefinition<T> = Pick<concurrency.IndexDefinition<T>, "key" | "keys" | "unique">;
export type MultiKeyIndexDefinition<T> = Pick<concurrency.MultiKeyIndexDefinition<T>, "key" | "keys" | "unique">;
export type IndexDefinitions<T> = concurrency.IndexDefinitions<T>;
export interface CollectionOptions<T, Id, Indexes> {
  readonly schema?: StandardSchema<unknown, T> | undefined;
  readonly codec?: Codec<T> | undefined;
  readonly id: (record: T) => Id;
  readonly indexes?: Indexes | undefined;
}
export type WriteOptions = Pick<PutOptions, "lease" | "ttlSeconds" | "keepLease">;
export interface RangeEntry<V = string, K = string> {
  readonly key: K;
  readonly value: V;
}
export interface Transaction<V = string, K = string> {
  readonly get: (<T>(key: KeyInput<K>, options: CodecOption<T>) => Promise<T | undefined>) & ((key: KeyInput<K>) => Promise<V | undefined>);
  readonly revision: (key: KeyInput<K>) => Promise<number>;
  readonly put: (<T, Given extends ValueInput<T>>(key: KeyInput<K>, value: Given, options: WriteOptions & CodecOption<T>) => void) &
    ((key: KeyInput<K>, value: ValueInput<V>, options?: WriteOptions) => void);
  readonly delete: (key: KeyInput<K>) => void;
  readonly range: (<T>(key: KeyInput<K>, options: KeySelection<K> & CodecOption<T>) => Promise<RangeEntry<T, K>[]>) &
    ((key: KeyInput<K>, options?: KeySelection<K>) => Promise<RangeEntry<V, K>[]>);
  readonly do: (...ops: readonly Op<never, never>[]) => void;
}
export type AnyTransaction = Pick<Transaction, "do">;
export type UniqueIndex<Indexes> = {
  [Name in keyof Indexes]: Indexes[Name] extends {
    readonly unique: true;
  }
    ? Name
    : never;
}[keyof Indexes] &
  string;
export interface RecordSelection<Name extends string = string> extends WaitOptions {
  readonly index?: Name | undefined;
  readonly parts?: readonly KeyPart[] | undefined;
  readonly from?: KeyParts | undefined;
  readonly before?: KeyParts | undefined;
}
export interface RecordPageOptions<Name extends string = string> extends RecordSelection<Name> {
  readonly limit?: number | undefined;
  readonly descending?: boolean | undefined;
  readonly cursor?: string | null | undefined;
}
export type Wide<Part> = Part extends string
  ? string
  : Part extends number | bigint
    ? number | bigint
    : Part extends boolean
      ? boolean
      : Part extends Date | Instant
        ? Date | Instant
        : Part;
export type Leading<List> = List extends readonly [infer First, ...infer Rest]
  ? readonly [Wide<First>] | readonly [Wide<First>, ...Leading<Rest>]
  : List extends readonly []
    ? never
    : List extends readonly (infer Part)[]
      ? readonly Wide<Part>[]
      : never;
export type After<List, Parts> = Parts extends readonly [unknown, ...infer More]
  ? After<List extends readonly [unknown, ...infer Rest] ? Rest : List, More>
  : List;
export type ExpectedKey<Name, List, Parts extends readonly unknown[]> = number extends Parts["length"]
  ? KeyParts
  : Name extends "parts"
    ? Leading<List> | readonly []
    : Leading<After<List, Parts>> | Leading<After<List, Parts>>[0];
export type PartList<Key> = unknown extends Key ? readonly KeyPart[] : Key extends KeyPart ? [Key] : Key;
export type SelectedKey<Name, Id, Indexes> = Name extends keyof Indexes ? Indexes[Name] : Id;
export type Option<Given, Name> = Name extends keyof Given ? Given[Name] : undefined;
export type GivenParts<Given, Parts = Option<Given, "parts">> = Parts extends readonly unknown[] ? Parts : [];
export type Expected<Given, Id, Indexes, Absent, Options> = {
  readonly [Name in keyof Given]: Name extends "parts" | "from" | "before"
    ? Absent | ExpectedKey<Name, PartList<SelectedKey<Option<Given, "index">, Id, Indexes>>, GivenParts<Given>>
    : Name extends "index"
      ? Absent | string
      : Name extends keyof Options
        ? unknown
        : never;
};
export type CheckedSelection<Given, Id, Indexes, Absent, Options = RecordPageOptions> = Given &
  NoInfer<Expected<Given, Id, Indexes, Absent, Options>>;
export interface RecordRangeOptions<Name extends string = string> extends Omit<RecordSelection<Name>, keyof WaitOptions> {
  readonly limit?: number | undefined;
  readonly descending?: boolean | undefined;
}
export interface CollectionTransaction<T, Id, Indexes> {
  readonly get: (id: Id) => Promise<T | undefined>;
  readonly getBy: <Name extends UniqueIndex<Indexes>>(index: Name, key: concurrency.IndexKey<T, Indexes[Name]>) => Promise<T | undefined>;
  readonly range: <const Given extends RecordRangeOptions<keyof Indexes & string>>(
    selection: CheckedSelection<Given, Id, concurrency.KeysByIndex<T, Indexes>, undefined, RecordRangeOptions>,
  ) => Promise<T[]>;
  // The changelog lists it: `create` returns the record.
  readonly create: (record: T, options?: Omit<WriteOptions, "keepLease">) => Promise<unknown>;
  readonly put: (record: T, options?: WriteOptions) => Promise<void>;
  readonly update: (id: Id, change: (record: T) => T, options?: WriteOptions) => Promise<T | undefined>;
  readonly delete: (id: Id) => Promise<boolean>;
}
export interface UndecodableRecord {
  readonly key: string;
  readonly id: KeyParts;
  readonly error: unknown;
}
export interface RecordPage<T> {
  readonly records: readonly T[];
  readonly undecodable: readonly UndecodableRecord[];
  readonly next: string | undefined;
  readonly previous: string | undefined;
  readonly revision: number;
}
export interface RecordWatchOptions<Name extends string = string> extends Omit<RecordSelection<Name>, "timeoutMs"> {
  readonly fromRevision?: number | undefined;
  readonly progress?: boolean | undefined;
}
export interface BulkResult {
  readonly count: number;
  readonly skipped: number;
  readonly undecodable: readonly UndecodableRecord[];
}
export interface BackfillProgress {
  readonly total: number;
  readonly remaining: number;
}
export interface CollectionMembers<T, Id extends KeyParts = KeyParts, Indexes extends IndexDefinitions<T> = IndexDefinitions<T>> {
  readonly prefix: string;
  readonly in: (transaction: AnyTransaction) => CollectionTransaction<T, Id, Indexes>;
  readonly get: (id: Id, options?: WaitOptions) => Promise<T | undefined>;
  readonly getBy: <Name extends UniqueIndex<Indexes>>(
    name: Name,
    key: concurrency.IndexKey<T, Indexes[Name]>,
    options?: WaitOptions,
  ) => Promise<T | undefined>;
  readonly page: <const Given extends RecordPageOptions<keyof Indexes & string>>(
    selection?: CheckedSelection<Given, Id, concurrency.KeysByIndex<T, Indexes>, undefined>,
  ) => Promise<RecordPage<T>>;
  readonly records: <const Given extends Omit<RecordPageOptions<keyof Indexes & string>, "limit" | "cursor">>(
    selection?: CheckedSelection<Given, Id, concurrency.KeysByIndex<T, Indexes>, undefined, Omit<RecordPageOptions, "limit" | "cursor">>,
  ) => AsyncGenerator<T, void, undefined>;
  readonly count: <const Given extends RecordSelection<keyof Indexes & string>>(
    selection?: CheckedSelection<Given, Id, concurrency.KeysByIndex<T, Indexes>, undefined, RecordSelection>,
  ) => Promise<number>;
  readonly watch: <const Given extends RecordWatchOptions<keyof Indexes & string>>(
    selection?: CheckedSelection<Given, Id, concurrency.KeysByIndex<T, Indexes>, undefined, RecordWatchOptions>,
  ) => concurrency.RecordWatcher<T>;
  readonly put: (record: T, options?: WriteOptions & WaitOptions) => Promise<void>;
  // The changelog lists it: `create` returns the record.
  readonly create: (record: T, options?: Omit<WriteOptions, "keepLease"> & WaitOptions) => Promise<unknown>;
  readonly putAll: (records: Iterable<T> | AsyncIterable<T>, options?: WriteOptions & WaitOptions) => Promise<number>;
  readonly touch: (
    id: Id,
    options: {
      readonly ttlSeconds: number;
    } & WaitOptions,
  ) => Promise<boolean>;
  readonly update: (id: Id, change: (record: T) => T, options?: WriteOptions & WaitOptions) => Promise<T | undefined>;
  readonly delete: (id: Id, options?: WaitOptions) => Promise<boolean>;
  readonly updateAll: <const Given extends RecordSelection<keyof Indexes & string>>(
    selection: CheckedSelection<Given, Id, concurrency.KeysByIndex<T, Indexes>, never>,
    change: (record: T) => T | undefined,
  ) => Promise<BulkResult>;
  readonly deleteAll: <const Given extends RecordSelection<keyof Indexes & string>>(
    selection: CheckedSelection<Given, Id, concurrency.KeysByIndex<T, Indexes>, never>,
  ) => Promise<BulkResult>;
  readonly indexed: (options?: WaitOptions) => Promise<void>;
  readonly backfillProgress: (index: keyof Indexes & string, options?: WaitOptions) => Promise<BackfillProgress>;
  readonly rebuild: (options?: WaitOptions) => Promise<void>;
  readonly dropOtherIndexes: (options?: WaitOptions) => Promise<string[]>;
}
export interface CounterMembers {
  readonly key: string;
  readonly value: (options?: CallOptions) => Promise<number>;
  readonly add: (change: number, options?: CallOptions) => Promise<number>;
  readonly addIn: (transaction: AnyTransaction, change: number) => Promise<number>;
}
export interface SequenceOptions {
  readonly block?: number | undefined;
}
export interface SequenceMembers {
  readonly key: string;
  readonly next: () => Promise<number>;
}
export interface Leader<V = string> {
  readonly value: V;
  readonly key: string;
  readonly token: number;
  readonly revision: number;
  readonly lease: bigint;
}
export type BarrierHeldErrorMembers = ClientErrorMembers;
export interface Duplicate {
  readonly key: KeyParts;
  readonly ids: readonly KeyParts[];
}
export interface DuplicateErrorMembers extends ClientErrorMembers {
  readonly index: string;
  readonly duplicates: readonly Duplicate[];
}
export interface IndexMismatchErrorMembers extends ClientErrorMembers {
  readonly index: string;
  readonly ids: readonly KeyParts[];
}
export interface IndexNotReadyErrorMembers extends ClientErrorMembers {
  readonly index: string;
}
export type JobExistsErrorMembers = ClientErrorMembers;
export interface JobLostErrorMembers extends ClientErrorMembers {
  readonly key: string;
}
export interface LockLostErrorMembers extends ClientErrorMembers {
  readonly key: string;
}
export type QueueFullErrorMembers = RpcErrorMembers;
export interface RecordExistsErrorMembers extends ClientErrorMembers {
  readonly id: KeyParts;
}
export type ScheduleClockErrorMembers = ClientErrorMembers;
export interface StmConflictErrorMembers extends ClientErrorMembers {
  readonly attempts: number;
}
export type TooManyClientsErrorMembers = ClientErrorMembers;
export type NonRetryableErrorMembers = Error;
export type RetryAfterOptions = (
  | {
      readonly delayMs: number;
    }
  | {
      readonly runAt: Date | Instant;
    }
) & {
  readonly cause?: unknown;
  readonly usesAttempt?: boolean | undefined;
};
export type RetryAfterErrorMembers = Error;
export interface FailedAttempt {
  readonly id: string;
  readonly attempt: number;
}
export interface GivenUpJob {
  readonly id: string;
  readonly key?: string;
  readonly reason: "attempts" | "redeliveries" | "non-retryable" | "aborted";
  readonly attempts: number;
  readonly error: string;
}
export interface RetryOptions {
  readonly attempts?: number | undefined;
  readonly backoffMs?: number | undefined;
  readonly backoffMaxMs?: number | undefined;
  readonly redeliveries?: number | undefined;
  readonly ttlSeconds?: number | undefined;
  readonly onError?: ((error: unknown, attempt: FailedAttempt | undefined) => void) | undefined;
  readonly onGiveUp?: ((job: GivenUpJob) => unknown) | undefined;
}
export interface QueueRateLimit {
  readonly limit: number;
  readonly windowMs: number;
}
export interface WorkQueueOptions extends RetryOptions {
  readonly rateLimit?: QueueRateLimit | undefined;
}
export interface DueOptions {
  readonly delayMs?: number | undefined;
  readonly runAt?: Date | Instant | undefined;
}
export interface JobOptions extends DueOptions {
  readonly id?: string | undefined;
  readonly key?: string | undefined;
  readonly ordered?: boolean | undefined;
  readonly metadata?: Readonly<Record<string, string>> | undefined;
}
export interface AttemptContext<V = string, K = string> {
  readonly attempt: number;
  readonly token: number;
  readonly signal: AbortSignal;
  readonly finish: (...ops: readonly Op<V, K>[]) => Promise<void>;
  readonly finishIf: (conditions: readonly Compare<V, K>[], ...ops: readonly Op<V, K>[]) => Promise<boolean>;
  readonly finishWith: <T>(fn: (transaction: Transaction<V, K>) => Promise<T> | T) => Promise<T>;
}
export interface JobOrigin {
  readonly key?: string;
  readonly ordered?: boolean;
  readonly metadata?: Readonly<Record<string, string>>;
  readonly createdAt?: Date;
}
export interface Job<V = string, K = string> extends AttemptContext<V, K>, JobOrigin {
  readonly id: string;
  readonly value: V;
}
export interface ReplaceOptions {
  readonly replace?: boolean | undefined;
}
export interface WorkOptions extends ReplaceOptions {
  readonly concurrency?: number | undefined;
  readonly timeoutMs?: number | undefined;
}
export interface CloseOptions {
  readonly graceMs?: number | undefined;
}
export interface Worker extends AsyncDisposable {
  readonly ready: Promise<void>;
  readonly close: (options?: CloseOptions) => Promise<void>;
}
export interface JobStatus<V = string> extends JobOrigin {
  readonly id: string;
  readonly state: "waiting" | "delayed" | "active" | "dead";
  readonly value: V | undefined;
  readonly attempts: number;
  readonly error: string | undefined;
  readonly stack?: string;
  readonly aborting?: boolean;
  readonly dueAt: Date | undefined;
}
export interface ListOptions extends CallOptions {
  readonly state?: ("waiting" | "delayed" | "active" | "dead") | "blocking" | undefined;
  readonly key?: string | undefined;
}
export interface RescheduleOptions extends CallOptions {
  readonly delayMs: number;
}
export interface RescheduleAtOptions extends CallOptions {
  readonly runAt: Date | Instant;
}
export interface QueueCounts {
  readonly waiting: number;
  readonly delayed: number;
  readonly active: number;
  readonly dead: number;
  readonly workers: number;
}
export interface DeadLetter<V = string> extends JobOrigin {
  readonly id: string;
  readonly value: V | undefined;
  readonly attempts: number;
  readonly error: string;
  readonly stack?: string;
  readonly failedAt: Date;
}
export interface DeadLetterOptions extends CallOptions {
  readonly limit?: number | undefined;
  readonly after?: string | Pick<DeadLetter, "id"> | undefined;
}
export interface WorkQueueMembers<V = string, K = string> {
  readonly name: string;
  readonly add: (value: ValueInput<V>, options?: JobOptions & WaitOptions) => Promise<string>;
  readonly tryAdd: (
    value: ValueInput<V>,
    options: JobOptions &
      WaitOptions & {
        readonly id: string;
      },
  ) => Promise<boolean>;
  readonly addOp: (value: ValueInput<V>, options?: JobOptions) => Op<never, never>;
  readonly work: (handler: (job: Job<V, K>) => unknown, options?: WorkOptions) => Worker;
  readonly get: (id: string, options?: CallOptions) => Promise<JobStatus<V> | undefined>;
  readonly list: (options?: ListOptions) => AsyncIterable<JobStatus<V>>;
  readonly cancel: (id: string, options?: CallOptions) => Promise<boolean>;
  readonly cancelKey: (key: string, options?: CallOptions) => Promise<number>;
  readonly abort: (id: string, options?: CallOptions) => Promise<boolean>;
  readonly pause: (options?: CallOptions) => Promise<void>;
  readonly resume: (options?: CallOptions) => Promise<void>;
  readonly isPaused: (options?: CallOptions) => Promise<boolean>;
  readonly reschedule: (id: string, options: RescheduleOptions | RescheduleAtOptions) => Promise<boolean>;
  readonly counts: (options?: CallOptions) => Promise<QueueCounts>;
  readonly deadLetters: (options?: DeadLetterOptions) => Promise<DeadLetter<V>[]>;
  readonly retry: (letter: string | Pick<DeadLetter, "id">, options?: CallOptions) => Promise<boolean>;
  readonly discard: (letter: string | Pick<DeadLetter, "id">, options?: CallOptions) => Promise<boolean>;
}
export type SessionParts = Extract<keyof concurrency.Session, "lease" | "lost" | "over">;
export interface QueueOptions {
  readonly session?: Pick<concurrency.Session, SessionParts> | undefined;
}
export interface QueueItem<V = string> {
  readonly value: V;
  readonly key: string;
  readonly revision: number;
}
export interface QueuedMembers<V, _K> {
  readonly dequeue: (options?: WaitOptions) => Promise<QueueItem<V>>;
  readonly tryDequeue: (options?: CallOptions) => Promise<QueueItem<V> | undefined>;
  readonly size: (options?: CallOptions) => Promise<number>;
}
export interface PriorityQueueMembers<V = string, K = string> extends QueuedMembers<V, K> {
  readonly enqueue: (value: ValueInput<V>, priority: number, options?: CallOptions) => Promise<string>;
}
export interface QueueMembers<V = string, K = string> extends QueuedMembers<V, K> {
  readonly enqueue: (value: ValueInput<V>, options?: CallOptions) => Promise<string>;
}
export interface RateLimitStoreOptions {
  readonly timeoutMs?: number | undefined;
}
export interface RateLimiterOptions extends RateLimitStoreOptions {
  readonly limit: number;
  readonly windowMs: number;
}
export interface RateLimit {
  readonly allowed: boolean;
  readonly remaining: number;
  readonly resetAt: Date;
  readonly retryAfterMs: number;
}
export interface RateLimiterMembers {
  readonly name: string;
  readonly limit: number;
  readonly windowMs: number;
  readonly consume: (key: string, cost?: number) => Promise<RateLimit>;
  readonly peek: (key: string) => Promise<RateLimit>;
  readonly refund: (key: string, cost?: number) => Promise<void>;
  readonly reset: (key: string) => Promise<void>;
}
export interface ExpressHits {
  readonly totalHits: number;
  readonly resetTime: Date;
}
export interface ExpressRateLimitStore {
  readonly prefix: string;
  readonly localKeys: false;
  readonly init: (options: { readonly windowMs: number }) => void;
  readonly get: (key: string) => Promise<ExpressHits | undefined>;
  readonly increment: (key: string) => Promise<ExpressHits>;
  readonly decrement: (key: string) => Promise<void>;
  readonly resetKey: (key: string) => Promise<void>;
  readonly resetAll: () => Promise<void>;
}
export type FastifyCallback = (
  error: Error | null,
  result?: {
    current: number;
    ttl: number;
  },
) => void;
export interface FastifyRateLimitStore {
  readonly incr: (key: string, callback: FastifyCallback, timeWindow: number, max: number) => void;
  readonly read: (key: string, callback: FastifyCallback) => void;
  readonly decr: (key: string, callback: FastifyCallback) => void;
  readonly child: (options: object) => FastifyRateLimitStore;
}
export interface RegisterOptions {
  readonly id?: string | undefined;
  readonly address: string;
  readonly metadata?: unknown;
  readonly ttlSeconds?: number | undefined;
  readonly health?: ((signal: AbortSignal) => Promise<boolean> | boolean) | undefined;
  readonly healthEveryMs?: number | undefined;
}
export interface ServiceRegistryMembers {
  readonly register: (service: string, options: RegisterOptions) => concurrency.Registration;
  readonly discover: (
    service: string,
    options?: {
      readonly signal?: AbortSignal | undefined;
    },
  ) => concurrency.ServiceView;
}
export interface LeaderContext<V = string, K = string> {
  readonly token: number;
  readonly signal: AbortSignal;
  readonly txn: () => client.TxnBuilder<V, K>;
  readonly proclaim: (value: ValueInput<V>) => Promise<void>;
}
export interface LeaderOptions<V> extends ReplaceOptions {
  readonly ttlSeconds?: number | undefined;
  readonly value?: ValueInput<V> | undefined;
  readonly identity?: string | undefined;
  readonly signal?: AbortSignal | undefined;
}
export interface ScheduledRun<V = string, K = string> extends AttemptContext<V, K> {
  readonly scheduledAt: Date;
}
export type MissedPolicy = "latest" | "all" | "skip";
export type OverlapPolicy = "allow" | "wait" | "skip";
export interface ScheduleOptions extends RetryOptions, ReplaceOptions {
  readonly timeZone?: string | undefined;
  readonly missed?: MissedPolicy | undefined;
  readonly graceMs?: number | undefined;
  readonly overlap?: OverlapPolicy | undefined;
  readonly timeoutMs?: number | undefined;
}
export interface FinishedRun {
  readonly scheduledAt: Date;
  readonly finishedAt: Date;
  readonly attempts: number;
  readonly error: string | undefined;
  readonly stack?: string;
}
export interface ScheduleStatus {
  readonly next: Date | undefined;
  readonly runs: number;
  readonly lastSuccess: FinishedRun | undefined;
  readonly lastFailure: FinishedRun | undefined;
}
export interface Schedule extends Worker {
  readonly name: string;
  readonly status: (options?: CallOptions) => Promise<ScheduleStatus>;
}
export interface SessionOptions extends CallOptions {
  readonly ttlSeconds?: number | undefined;
  readonly lease?: LeaseInput | undefined;
  readonly identity?: string | undefined;
}
export type Isolation = "serializable-snapshot" | "serializable" | "repeatable-reads" | "read-committed";
export interface StmOptions extends Pick<CallOptions, "signal" | "timeoutMs"> {
  readonly isolation?: Isolation | undefined;
  readonly attemptsMax?: number | undefined;
}
export interface StmResult<T> {
  readonly value: T;
  readonly revision: number;
  readonly attempts: number;
}
export interface TypedKeysTransaction<S extends Schemas> extends Omit<Transaction<OutputOf<S[keyof S & string]>>, "get" | "put"> {
  readonly get: (<T>(key: string, options: CodecOption<T>) => Promise<T | undefined>) &
    (<Key extends keyof S & string>(key: Key) => Promise<OutputOf<S[Key]> | undefined>);
  readonly put: (<T, Given extends ValueInput<T>>(key: string, value: Given, options: WriteOptions & CodecOption<T>) => void) &
    (<Key extends keyof S & string>(key: Key, value: InputOf<S[Key]>, options?: WriteOptions) => void);
}
export interface LockContext<V = string, K = string> {
  readonly token: number;
  readonly signal: AbortSignal;
  readonly txn: () => client.TxnBuilder<V, K>;
  readonly finish: concurrency.HeldLock<V, K>["finish"];
}
export type LockOptions = WaitOptions & Pick<SessionOptions, "ttlSeconds" | "identity">;
export interface ConcurrencyExports {
  readonly Barrier: { readonly prototype: unknown; new (client: Pick<holdfast.EtcdClient, "raw">, name: string): BarrierMembers };
  readonly Collection: {
    readonly prototype: unknown;
    new <T, Id extends KeyParts = KeyParts, const Indexes extends IndexDefinitions<T> = IndexDefinitions<T>>(
      client: Pick<holdfast.EtcdClient, "text">,
      name: string,
      options: CollectionOptions<T, Id, Indexes>,
    ): CollectionMembers<T, Id, Indexes>;
  };
  readonly Counter: { readonly prototype: unknown; new (client: Pick<holdfast.EtcdClient, "text">, key: string): CounterMembers };
  readonly Sequence: {
    readonly prototype: unknown;
    new (client: Pick<holdfast.EtcdClient, "text">, key: string, options?: SequenceOptions): SequenceMembers;
  };
  readonly leaderOf: <V, K>(client: holdfast.EtcdClient<V, K>, name: string, options?: CallOptions) => Promise<Leader<V> | undefined>;
  readonly observeLeader: <V, K>(
    client: holdfast.EtcdClient<V, K>,
    name: string,
    options?: {
      readonly signal?: AbortSignal | undefined;
    },
  ) => AsyncGenerator<Leader<V>, void, undefined>;
  readonly BarrierHeldError: { readonly prototype: unknown; new (name: string): BarrierHeldErrorMembers };
  readonly DuplicateError: {
    readonly prototype: unknown;
    new ({ collection, index, duplicates }: { collection: string; index: string; duplicates: readonly Duplicate[] }): DuplicateErrorMembers;
  };
  // The manual does not show its constructor.
  readonly IndexMismatchError: { readonly prototype: unknown };
  readonly IndexNotReadyError: {
    readonly prototype: unknown;
    new (
      {
        collection,
        index,
        hasOldWriter,
      }: {
        collection: string;
        index: string;
        hasOldWriter?: boolean;
      },
      options?: {
        cause?: unknown;
      },
    ): IndexNotReadyErrorMembers;
  };
  readonly JobExistsError: { readonly prototype: unknown; new (message: string): JobExistsErrorMembers };
  readonly JobLostError: {
    readonly prototype: unknown;
    new (
      facts: {
        key: string;
      },
      options?: {
        cause?: unknown;
      },
    ): JobLostErrorMembers;
  };
  readonly LockLostError: {
    readonly prototype: unknown;
    new (
      facts: {
        key: string;
      },
      options?: {
        cause?: unknown;
      },
    ): LockLostErrorMembers;
  };
  readonly QueueFullError: {
    readonly prototype: unknown;
    new (
      queue: string,
      options?: {
        cause?: unknown;
      },
    ): QueueFullErrorMembers;
  };
  readonly RecordExistsError: {
    readonly prototype: unknown;
    new ({ collection, id }: { collection: string; id: KeyParts }): RecordExistsErrorMembers;
  };
  readonly ScheduleClockError: {
    readonly prototype: unknown;
    new ({
      key,
      reachedMs,
      nowMs,
      continues,
    }: {
      key: string;
      reachedMs: number;
      nowMs: number;
      continues: boolean;
    }): ScheduleClockErrorMembers;
  };
  readonly StmConflictError: { readonly prototype: unknown; new (attempts: number): StmConflictErrorMembers };
  readonly TooManyClientsError: { readonly prototype: unknown; new (name: string): TooManyClientsErrorMembers };
  readonly NonRetryableError: {
    readonly prototype: unknown;
    new (
      message: string,
      options?: {
        readonly cause?: unknown;
      },
    ): NonRetryableErrorMembers;
  };
  readonly RetryAfterError: { readonly prototype: unknown; new (message: string, options: RetryAfterOptions): RetryAfterErrorMembers };
  readonly WorkQueue: {
    readonly prototype: unknown;
    new <V = string, K = string>(client: holdfast.EtcdClient<V, K>, name: string, options?: WorkQueueOptions): WorkQueueMembers<V, K>;
  };
  readonly PriorityQueue: {
    readonly prototype: unknown;
    new <V = string, K = string>(client: holdfast.EtcdClient<V, K>, name: string, options?: QueueOptions): PriorityQueueMembers<V, K>;
  };
  readonly Queue: {
    readonly prototype: unknown;
    new <V = string, K = string>(client: holdfast.EtcdClient<V, K>, name: string, options?: QueueOptions): QueueMembers<V, K>;
  };
  readonly RateLimiter: {
    readonly prototype: unknown;
    new (client: Pick<holdfast.EtcdClient, "raw">, name: string, options: RateLimiterOptions): RateLimiterMembers;
  };
  readonly expressRateLimitStore: (
    client: Pick<holdfast.EtcdClient, "raw">,
    name: string,
    options?: RateLimitStoreOptions,
  ) => ExpressRateLimitStore;
  readonly fastifyRateLimitStore: (
    client: Pick<holdfast.EtcdClient, "raw">,
    name: string,
    options?: RateLimitStoreOptions,
  ) => new (
    settings: object,
  ) => FastifyRateLimitStore;
  readonly ServiceRegistry: { readonly prototype: unknown; new (client: Pick<holdfast.EtcdClient, "raw">): ServiceRegistryMembers };
  readonly runWhileLeader: <V, K, T>(
    client: holdfast.EtcdClient<V, K>,
    name: string,
    fn: (leader: LeaderContext<V, K>) => Promise<T> | T,
    options?: LeaderOptions<V>,
  ) => Promise<T>;
  readonly schedule: <V, K>(
    client: holdfast.EtcdClient<V, K>,
    name: string,
    cron: string,
    handler: (run: ScheduledRun<V, K>) => unknown,
    options?: ScheduleOptions,
  ) => Schedule;
  readonly openSession: <V, K>(client: holdfast.EtcdClient<V, K>, options?: SessionOptions) => Promise<concurrency.Session<V, K>>;
  readonly stm: (<V, K, T>(
    client: holdfast.EtcdClient<V, K>,
    fn: (transaction: Transaction<V, K>) => Promise<T> | T,
    options?: StmOptions,
  ) => Promise<StmResult<T>>) &
    (<S extends Schemas, T>(
      client: TypedKeysClient<S>,
      fn: (transaction: TypedKeysTransaction<S>) => Promise<T> | T,
      options?: StmOptions,
    ) => Promise<StmResult<T>>);
  readonly withLock: <V, K, T>(
    client: holdfast.EtcdClient<V, K>,
    name: string,
    fn: (lock: LockContext<V, K>) => Promise<T> | T,
    options?: LockOptions,
  ) => Promise<T>;
}
export interface RecordChange<T> {
  readonly type: "enter" | "change" | "leave";
  readonly id: KeyParts;
  readonly record: T;
  readonly revision: number;
}
export interface RecordBatch<T> {
  readonly changes: readonly RecordChange<T>[];
  readonly revision: number;
}
export interface Provider {
  readonly id: string;
  readonly address: string;
  readonly metadata: unknown;
}
export type ConsoleAccess2<Request, Response> =
  | {
      readonly password: string;
    }
  | {
      authorize(request: Request, response: Response): boolean | Promise<boolean>;
    };
export type ConsoleAccess = ConsoleAccess2<FastifyRequest, FastifyReply>;
export interface ConsoleTarget {
  readonly url?: string | undefined;
}
export interface HoldfastOptions {
  readonly join?: JoinConfig | undefined;
  readonly member?: Anything;
  readonly client?: holdfast.EtcdClient | undefined;
  readonly prefix?: string;
  readonly health?: boolean | undefined;
  readonly console?: (ConsoleAccess & ConsoleTarget) | false | undefined;
}
export interface FastifyExports {
  readonly holdfast: FastifyPluginAsync<HoldfastOptions>;
}
export interface MsgpackExports {
  readonly msgpack: (<Output>(schema: StandardSchema<unknown, Output>) => Codec<Output>) & (<T = unknown>() => Codec<T>);
}
export interface FaultEvent {
  readonly atMs: number;
  readonly what: string;
}
export interface FaultRunErrorMembers extends Error {
  readonly seed: number;
  readonly faults: readonly FaultEvent[];
}
export type FaultKind = "kill" | "pause" | "partition" | "client-cut" | "client-pause";
export interface FaultRun {
  readonly seed: number;
  readonly random: Random;
  readonly clock: Clock;
  readonly signal: AbortSignal;
  readonly client: (name?: string) => holdfast.EtcdClient;
  readonly sleep: (ms: number) => Promise<void>;
}
export interface FaultRunOptions<T> {
  readonly seed: number;
  readonly members?: number | undefined;
  readonly durationMs?: number | undefined;
  readonly settleMs?: number | undefined;
  readonly faults?: readonly FaultKind[] | undefined;
  readonly body: (run: FaultRun) => Promise<T>;
}
export interface FaultRunResult<T> {
  readonly value: T;
  readonly seed: number;
  readonly faults: readonly FaultEvent[];
  readonly simulatedMs: number;
  readonly fingerprint: string;
}
export interface TestClusterOptions {
  readonly size?: number | undefined;
  readonly listen?: boolean | undefined;
  readonly watchSilenceMs?: number | undefined;
  readonly config?: EtcdConfig | undefined;
}
export interface Hooks {
  readonly before: (fn: () => Promise<void>) => unknown;
  readonly after: (fn: () => Promise<void>) => unknown;
}
export interface TestEtcdOptions {
  readonly onDisk?: boolean | undefined;
  readonly listen?: boolean | undefined;
  readonly config?: EtcdConfig | undefined;
}
export interface VirtualClockMembers {
  readonly monotonicMs: () => number;
  readonly wallMs: () => number;
  readonly timer: (ms: number, fn: () => void) => Timer;
  readonly advance: (ms: number) => Promise<void>;
}
export interface TestingExports {
  readonly FaultRunError: {
    readonly prototype: unknown;
    new (
      facts: {
        seed: number;
        faults: readonly FaultEvent[];
        what: string;
      },
      options?: {
        cause?: unknown;
      },
    ): FaultRunErrorMembers;
  };
  readonly faultRun: <T>(options: FaultRunOptions<T>) => Promise<FaultRunResult<T>>;
  readonly startTestCluster: (options?: TestClusterOptions) => Promise<testing.TestCluster>;
  readonly TestCluster: { readonly prototype: unknown };
  readonly useTestCluster: (hooks: Hooks, options?: TestClusterOptions) => () => testing.TestCluster;
  readonly startTestEtcd: (options?: TestEtcdOptions) => Promise<testing.TestEtcd>;
  readonly TestEtcd: { readonly prototype: unknown };
  readonly useTestEtcd: (hooks: Hooks, options?: TestEtcdOptions) => () => testing.TestEtcd;
  readonly VirtualClock: { readonly prototype: unknown; new (): VirtualClockMembers };
}
export interface EtcdClientMembers<V = string, K = string> {
  readonly leases: client.LeaseClient<K>;
  readonly cluster: client.ClusterClient;
  readonly maintenance: client.MaintenanceClient;
  readonly auth: client.AuthClient;
  readonly namespace: ((prefix: string | Uint8Array) => holdfast.EtcdClient<V, K>) &
    (<S extends Schemas>(prefix: string | Uint8Array, schemas: S) => TypedKeysClient<S>);
  readonly withValues: <Other>(codec: Codec<Other>) => holdfast.EtcdClient<Other, K>;
  readonly withKeys: <Other>(codec: Codec<Other>) => holdfast.EtcdClient<V, Other>;
  readonly raw: () => holdfast.EtcdClient<Uint8Array, Uint8Array>;
  readonly text: () => holdfast.EtcdClient<string, string>;
  readonly withTextKeys: () => holdfast.EtcdClient<V, string>;
  readonly encodeKey: (key: KeyInput<K>) => Uint8Array;
  readonly encodeValue: (value: ValueInput<V>) => Uint8Array;
  readonly decodeValue: (stored: Uint8Array) => V;
  readonly get: (key: KeyInput<K>, options?: GetOptions) => Promise<KeyValue2<V, K> | undefined>;
  readonly getMany: (keys: readonly KeyInput<K>[], options?: GetOptions) => Promise<(KeyValue2<V, K> | undefined)[]>;
  readonly range: (key: KeyInput<K>, options?: RangeOptions<K>) => Promise<RangeResult<V, K>>;
  readonly keys: (key: KeyInput<K>, options?: RangeOptions<K>) => Promise<KeysResult<K>>;
  readonly count: (key: KeyInput<K>, options?: RangeOptions<K>) => Promise<number>;
  readonly pages: (key: KeyInput<K>, options?: PageOptions<K>) => AsyncGenerator<RangeResult<V, K>, void, undefined>;
  readonly entries: (key: KeyInput<K>, options?: PageOptions<K>) => AsyncGenerator<KeyValue2<V, K>, void, undefined>;
  readonly page: (key: KeyInput<K>, options?: CursorOptions<K>) => Promise<Page<V, K>>;
  readonly put: (key: KeyInput<K>, value: ValueInput<V>, options?: PutOptions) => Promise<PutResult<V, K>>;
  readonly touch: (key: KeyInput<K>, options?: CallOptions & Pick<PutOptions, "lease" | "ttlSeconds">) => Promise<PutResult<V, K>>;
  readonly delete: (key: KeyInput<K>, options?: DeleteOptions<K>) => Promise<DeleteResult<V, K>>;
  readonly txn: () => client.TxnBuilder<V, K>;
  readonly compact: (
    revision: number,
    options?: CallOptions & {
      readonly physical?: boolean;
    },
  ) => Promise<void>;
  readonly revision: (options?: CallOptions) => Promise<number>;
  readonly watch: (key: KeyInput<K>, options?: WatchOptions<K>) => holdfast.Watcher<V, K>;
  readonly history: (key: KeyInput<K>, options?: CallOptions) => Promise<WatchEvent<V, K>[]>;
  readonly deleted: (prefix?: KeyInput<K>, options?: CallOptions) => Promise<DeletedPair<V, K>[]>;
  readonly view: (key?: KeyInput<K>, options?: ViewOptions<K>) => holdfast.View<V, K>;
  readonly lease: (options: LeaseOptions) => Promise<client.Lease>;
  readonly endpoints: readonly string[];
  readonly clock: Clock;
  readonly closed: boolean;
  readonly onClose: (listener: () => void) => () => void;
  readonly close: () => void;
  readonly [Symbol.asyncDispose]: () => Promise<void>;
}
export interface ViewMembers<V = string, K = string> {
  readonly ready: Promise<void>;
  readonly ended: Promise<holdfast.EtcdError>;
  readonly revision: number;
  readonly size: number;
  readonly open: boolean;
  readonly get: (key: KeyInput<K>) => KeyValue2<V, K> | undefined;
  readonly has: (key: KeyInput<K>) => boolean;
  readonly list: () => readonly KeyValue2<V, K>[];
  readonly [Symbol.iterator]: () => IterableIterator<KeyValue2<V, K>>;
  readonly atLeast: (revision: number, options?: Pick<CallOptions, "signal" | "timeoutMs">) => Promise<this>;
  readonly until: <T>(condition: (view: this) => T | undefined, options?: Pick<CallOptions, "signal" | "timeoutMs">) => Promise<T>;
  readonly untilTrue: (
    condition: (view: this) => boolean | undefined,
    options?: Pick<CallOptions, "signal" | "timeoutMs">,
  ) => Promise<void>;
  readonly onChange: (listener: (change: ViewChange<V, K>) => void) => () => void;
  readonly close: () => void;
  readonly [Symbol.asyncDispose]: () => Promise<void>;
}
export interface WatcherMembers<V = string, K = string> {
  readonly ready: Promise<number>;
  readonly position: number;
  readonly next: () => Promise<IteratorResult<WatchBatch<V, K>, undefined>>;
  readonly return: () => Promise<IteratorResult<WatchBatch<V, K>, undefined>>;
  readonly close: () => void;
  readonly [Symbol.asyncIterator]: () => this;
  readonly [Symbol.asyncDispose]: () => Promise<void>;
}
export type PermissionName = "READ" | "WRITE" | "READWRITE";
export interface AuthClientMembers {
  readonly status: (options?: CallOptions) => Promise<AuthStatusResponse>;
  readonly enable: (options?: CallOptions) => Promise<void>;
  readonly disable: (options?: CallOptions) => Promise<void>;
  readonly addUser: (name: string, password: string | undefined, options?: CallOptions) => Promise<void>;
  readonly deleteUser: (name: string, options?: CallOptions) => Promise<void>;
  readonly changePassword: (name: string, password: string, options?: CallOptions) => Promise<void>;
  readonly rolesOf: (user: string, options?: CallOptions) => Promise<readonly string[]>;
  readonly users: (options?: CallOptions) => Promise<readonly string[]>;
  readonly grantRole: (user: string, role: string, options?: CallOptions) => Promise<void>;
  readonly revokeRole: (user: string, role: string, options?: CallOptions) => Promise<void>;
  readonly addRole: (name: string, options?: CallOptions) => Promise<void>;
  readonly deleteRole: (role: string, options?: CallOptions) => Promise<void>;
  readonly permissionsOf: (role: string, options?: CallOptions) => Promise<readonly Permission[]>;
  readonly roles: (options?: CallOptions) => Promise<readonly string[]>;
  readonly grantPermission: (
    role: string,
    permission:
      | (KeyChoice & {
          readonly type: PermissionName;
        })
      | Permission,
    options?: CallOptions,
  ) => Promise<void>;
  readonly revokePermission: (role: string, permission: KeyChoice | Permission, options?: CallOptions) => Promise<void>;
}
export type MemberInput =
  | bigint
  | string
  | {
      readonly id: bigint | string;
    };
export interface ClusterClientMembers {
  readonly members: (
    options?: MemberCallOptions & {
      readonly linearizable?: boolean;
    },
  ) => Promise<readonly Member[]>;
  readonly addMember: (
    member: {
      peerUrls: readonly string[];
      isLearner?: boolean;
    },
    options?: CallOptions,
  ) => Promise<MemberAddResponse>;
  readonly removeMember: (member: MemberInput, options?: CallOptions) => Promise<MemberRemoveResponse>;
  readonly updateMember: (member: MemberInput, peerUrls: readonly string[], options?: CallOptions) => Promise<MemberUpdateResponse>;
  readonly promoteMember: (member: MemberInput, options?: CallOptions) => Promise<MemberPromoteResponse>;
}
export type AlarmName = "NOSPACE" | "CORRUPT";
export interface MaintenanceClientMembers {
  readonly usage: (prefix?: string | Uint8Array, options?: UsageOptions) => Promise<UsageReport>;
  readonly setLimit: (prefix: string | Uint8Array, limit: PrefixLimit, options?: CallOptions) => Promise<void>;
  readonly removeLimit: (prefix: string | Uint8Array, options?: CallOptions) => Promise<boolean>;
  readonly status: (options?: MemberCallOptions) => Promise<StatusResponse>;
  readonly alarms: (options?: CallOptions) => Promise<readonly AlarmMember[]>;
  readonly disarm: (
    alarm: {
      memberId: bigint | string;
      alarm: AlarmName | number;
    },
    options?: CallOptions,
  ) => Promise<readonly AlarmMember[]>;
  readonly defragment: (options?: MemberCallOptions) => Promise<void>;
  readonly hashKv: (
    options?: MemberCallOptions & {
      readonly revision?: number;
    },
  ) => Promise<HashKVResponse>;
  readonly moveLeader: (target: MemberInput, options?: MemberCallOptions) => Promise<void>;
  readonly snapshot: (options?: MemberCallOptions) => AsyncGenerator<Uint8Array, void, undefined>;
}
export interface LeaseMembers {
  readonly id: bigint;
  readonly ttlSeconds: number;
  readonly lost: AbortSignal;
  readonly safeForMs: number;
  readonly throwIfLost: () => void;
  readonly renew: (options?: CallOptions) => Promise<void>;
  readonly abandon: () => void;
  readonly close: (options?: CallOptions) => Promise<void>;
  readonly [Symbol.asyncDispose]: () => Promise<void>;
}
export interface LeaseClientMembers<K> {
  readonly open: (options: LeaseOptions) => Promise<client.Lease>;
  readonly adopt: (lease: LeaseInput, options?: CallOptions) => Promise<client.Lease>;
  readonly grant: (options: GrantOptions) => Promise<{
    readonly id: bigint;
    readonly ttlSeconds: number;
  }>;
  readonly revoke: (lease: LeaseInput, options?: CallOptions) => Promise<void>;
  readonly keepAliveOnce: (lease: LeaseInput, options?: CallOptions) => Promise<number>;
  readonly timeToLive: (
    lease: LeaseInput,
    options?: CallOptions & {
      readonly keys?: boolean;
    },
  ) => Promise<TimeToLive<K> | undefined>;
  readonly list: (options?: CallOptions) => Promise<readonly bigint[]>;
}
export type OpResult<O, V, K> = O extends {
  readonly op: "get";
}
  ? KeyValue2<V, K> | undefined
  : O extends {
        readonly op: "range";
      }
    ? RangeResult<V, K>
    : O extends {
          readonly op: "put";
        }
      ? PutResult<V, K>
      : O extends {
            readonly op: "delete";
          }
        ? DeleteResult<V, K>
        : O extends {
              readonly op: "txn";
              readonly do: infer S extends readonly unknown[];
              readonly else: infer F extends readonly unknown[];
            }
          ? TxnResult<S, F, V, K>
          : never;
export type OpResults<List extends readonly unknown[], V, K> = {
  readonly [I in keyof List]: OpResult<List[I], V, K>;
};
export type TxnResult<S extends readonly unknown[], F extends readonly unknown[], V = string, K = string> = {
  readonly revision: number;
  readonly header: ResponseHeader2;
} & (
  | {
      readonly succeeded: true;
      readonly results: OpResults<S, V, K>;
    }
  | {
      readonly succeeded: false;
      readonly results: OpResults<F, V, K>;
    }
);
export interface TxnBuilderMembers<V, K, S extends readonly Op<V, K>[] = [], F extends readonly Op<V, K>[] = []> {
  readonly if: (...conditions: readonly Compare<V, K>[]) => client.TxnBuilder<V, K, S, F>;
  readonly do: <const More extends readonly Op<V, K>[]>(...ops: More) => client.TxnBuilder<V, K, [...S, ...More], F>;
  readonly else: <const More extends readonly Op<V, K>[]>(...ops: More) => client.TxnBuilder<V, K, S, [...F, ...More]>;
  readonly commit: (options?: CallOptions) => Promise<TxnResult<S, F, V, K>>;
}
export interface RecordWatcherMembers<T> {
  readonly ready: Promise<number>;
  readonly next: () => Promise<IteratorResult<RecordBatch<T>, undefined>>;
  readonly return: () => Promise<IteratorResult<RecordBatch<T>, undefined>>;
  readonly close: () => void;
  readonly [Symbol.asyncIterator]: () => this;
  readonly [Symbol.asyncDispose]: () => Promise<void>;
}
export interface DoubleBarrierMembers<_V = string, _K = string> {
  readonly name: string;
  readonly count: number;
  readonly enter: (options?: WaitOptions) => Promise<void>;
  readonly leave: (options?: WaitOptions) => Promise<void>;
}
export interface ElectionMembers<V = string, K = string> {
  readonly name: string;
  readonly campaign: (value: ValueInput<V>, options?: WaitOptions & ReplaceOptions) => Promise<concurrency.Leadership<V, K>>;
  readonly leader: (options?: CallOptions) => Promise<Leader<V> | undefined>;
  readonly observe: (options?: { readonly signal?: AbortSignal | undefined }) => AsyncGenerator<Leader<V>, void, undefined>;
}
export interface LeadershipMembers<V = string, K = string> {
  readonly key: string;
  readonly token: number;
  readonly signal: AbortSignal;
  readonly safeForMs: number;
  readonly txn: () => client.TxnBuilder<V, K>;
  readonly proclaim: (value: ValueInput<V>, options?: CallOptions) => Promise<void>;
  readonly resign: (options?: WaitOptions) => Promise<boolean>;
  readonly [Symbol.asyncDispose]: () => Promise<void>;
}
export interface HeldLockMembers<V = string, K = string> {
  readonly key: string;
  readonly token: number;
  readonly signal: AbortSignal;
  readonly txn: () => client.TxnBuilder<V, K>;
  readonly throwIfLost: () => void;
  readonly finish: (...ops: readonly Op<V, K>[]) => Promise<{
    readonly revision: number;
  }>;
  readonly finished: boolean;
  readonly unlock: (options?: WaitOptions) => Promise<void>;
  readonly release: (options?: WaitOptions) => Promise<boolean>;
  readonly [Symbol.asyncDispose]: () => Promise<void>;
}
export interface MutexMembers<V = string, K = string> {
  readonly name: string;
  readonly lock: (options?: WaitOptions) => Promise<concurrency.HeldLock<V, K>>;
  readonly tryLock: (options?: WaitOptions) => Promise<concurrency.HeldLock<V, K> | undefined>;
  readonly run: <T>(fn: (lock: LockContext<V, K>) => Promise<T> | T, options?: WaitOptions) => Promise<T>;
}
export interface RegistrationMembers {
  readonly service: string;
  readonly id: string;
  readonly ready: Promise<void>;
  readonly announced: boolean;
  readonly update: (metadata: unknown) => void;
  readonly close: () => Promise<void>;
  readonly [Symbol.asyncDispose]: () => Promise<void>;
}
export interface ServiceViewMembers {
  readonly ready: Promise<void>;
  readonly list: () => readonly Provider[];
  readonly pick: () => Provider | undefined;
  readonly waitForOne: (options?: WaitOptions) => Promise<Provider>;
  readonly onChange: (listener: (providers: readonly Provider[]) => void) => () => void;
  readonly close: () => void;
  readonly [Symbol.asyncDispose]: () => Promise<void>;
}
export interface RwMutexMembers<V = string, K = string> {
  readonly name: string;
  readonly readLock: (options?: WaitOptions) => Promise<concurrency.HeldLock<V, K>>;
  readonly writeLock: (options?: WaitOptions) => Promise<concurrency.HeldLock<V, K>>;
}
export interface SessionMembers<V = string, K = string> {
  readonly client: holdfast.EtcdClient<V, K>;
  readonly raw: holdfast.EtcdClient<Uint8Array, Uint8Array>;
  readonly lease: client.Lease;
  readonly lost: AbortSignal;
  readonly suffix: string;
  readonly mutex: (name: string) => concurrency.Mutex<V, K>;
  readonly withLock: <T>(name: string, fn: (lock: LockContext<V, K>) => Promise<T> | T, options?: WaitOptions) => Promise<T>;
  readonly rwMutex: (name: string) => concurrency.RwMutex<V, K>;
  readonly election: (name: string) => concurrency.Election<V, K>;
  readonly doubleBarrier: (name: string, count: number) => concurrency.DoubleBarrier<V, K>;
  readonly close: (options?: CallOptions) => Promise<void>;
  readonly end: () => Promise<void>;
  readonly [Symbol.asyncDispose]: () => Promise<void>;
}
export interface TestClusterMembers {
  readonly clock: testing.VirtualClock;
  readonly names: readonly string[];
  readonly client: holdfast.EtcdClient;
  readonly endpoints: readonly string[];
  readonly newClient: (...names: readonly string[]) => holdfast.EtcdClient;
  readonly member: (name: string) => EtcdServer;
  readonly leader: () => Promise<string>;
  readonly follower: () => Promise<string>;
  readonly kill: (name: string) => Promise<void>;
  readonly stop: (name: string) => Promise<void>;
  readonly restart: (name: string) => Promise<void>;
  readonly start: (name: string) => Promise<void>;
  readonly partition: (...groups: readonly (readonly string[])[]) => void;
  readonly heal: () => void;
  readonly pause: (name: string) => void;
  readonly resume: (name: string) => void;
  readonly advance: (ms: number) => Promise<void>;
  readonly close: () => Promise<void>;
  readonly [Symbol.asyncDispose]: () => Promise<void>;
}
export interface TestEtcdMembers {
  readonly clock: testing.VirtualClock;
  readonly server: EtcdServer;
  readonly client: holdfast.EtcdClient;
  readonly endpoints: readonly string[];
  readonly advance: (ms: number) => Promise<void>;
  readonly restart: () => Promise<void>;
  readonly close: () => Promise<void>;
  readonly [Symbol.asyncDispose]: () => Promise<void>;
}

export const holdfastExports: HoldfastExports = holdfast;
export type {
  AttachOptions as HoldfastAttachOptions,
  Clock as HoldfastClock,
  ConfigError as HoldfastConfigError,
  ConfigProblem as HoldfastConfigProblem,
  Disk as HoldfastDisk,
  DiskFile as HoldfastDiskFile,
  EtcdClient as HoldfastEtcdClient,
  EtcdConfig as HoldfastEtcdConfig,
  EtcdError as HoldfastEtcdError,
  EtcdServer as HoldfastEtcdServer,
  EtcdStatus as HoldfastEtcdStatus,
  GrpcCode as HoldfastGrpcCode,
  InvalidCursorError as HoldfastInvalidCursorError,
  JoinConfig as HoldfastJoinConfig,
  JoinOptions as HoldfastJoinOptions,
  KeyValue as HoldfastKeyValue,
  LogFields as HoldfastLogFields,
  Logger as HoldfastLogger,
  Random as HoldfastRandom,
  Replica as HoldfastReplica,
  Timer as HoldfastTimer,
  View as HoldfastView,
  WatchBatch as HoldfastWatchBatch,
  Watcher as HoldfastWatcher,
} from "../../../../src/index.ts";
export type HoldfastClockMembers = Nothing<Exclude<keyof Clock, keyof holdfast.Clock>>;
export type HoldfastTimerMembers = Nothing<Exclude<keyof Timer, keyof holdfast.Timer>>;
export type HoldfastDiskMembers = Nothing<Exclude<keyof Disk, keyof holdfast.Disk>>;
export type HoldfastDiskFileMembers = Nothing<Exclude<keyof DiskFile, keyof holdfast.DiskFile>>;
export type HoldfastLoggerMembers = Nothing<Exclude<keyof Logger, keyof holdfast.Logger>>;
export type HoldfastRandomMembers = Nothing<Exclude<keyof Random, keyof holdfast.Random>>;
export type HoldfastKeyValueMembers = Nothing<Exclude<keyof KeyValue2, keyof holdfast.KeyValue>>;
export type HoldfastWatchBatchMembers = Nothing<Exclude<keyof WatchBatch, keyof holdfast.WatchBatch>>;
export type HoldfastConfigProblemMembers = Nothing<Exclude<keyof ConfigProblem, keyof holdfast.ConfigProblem>>;
export type HoldfastEtcdConfigMembers = Nothing<Exclude<keyof EtcdConfig, keyof holdfast.EtcdConfig>>;
export type HoldfastAttachOptionsMembers = Nothing<Exclude<keyof AttachOptions, keyof holdfast.AttachOptions>>;
export type HoldfastJoinConfigMembers = Nothing<Exclude<keyof JoinConfig, keyof holdfast.JoinConfig>>;
export type HoldfastJoinOptionsMembers = Nothing<Exclude<keyof JoinOptions, keyof holdfast.JoinOptions>>;
export type HoldfastReplicaMembers = Nothing<Exclude<keyof Replica, keyof holdfast.Replica>>;
export type HoldfastEtcdServerMembers = Nothing<Exclude<keyof EtcdServer, keyof holdfast.EtcdServer>>;
export const clientExports: ClientExports = client;
export type {
  AlarmName as ClientAlarmName,
  AuthClient as ClientAuthClient,
  BadAnswerError as ClientBadAnswerError,
  CallContext as ClientCallContext,
  CallOptions as ClientCallOptions,
  CertificateError as ClientCertificateError,
  Channel as ClientChannel,
  ClientError as ClientClientError,
  ClientErrorReason as ClientClientErrorReason,
  ClientTls as ClientClientTls,
  Clock as ClientClock,
  ClosedError as ClientClosedError,
  ClusterClient as ClientClusterClient,
  Codec as ClientCodec,
  CodecOption as ClientCodecOption,
  CompactedError as ClientCompactedError,
  Compare as ClientCompare,
  ConnectOptions as ClientConnectOptions,
  Credentials as ClientCredentials,
  CursorOptions as ClientCursorOptions,
  DeletedPair as ClientDeletedPair,
  DeleteEvent as ClientDeleteEvent,
  DeleteOptions as ClientDeleteOptions,
  DeleteResult as ClientDeleteResult,
  EtcdClient as ClientEtcdClient,
  EtcdError as ClientEtcdError,
  Fetch as ClientFetch,
  GetOptions as ClientGetOptions,
  GrantOptions as ClientGrantOptions,
  GrpcCode as ClientGrpcCode,
  HttpJsonOptions as ClientHttpJsonOptions,
  InputOf as ClientInputOf,
  Instant as ClientInstant,
  InvalidCursorError as ClientInvalidCursorError,
  InvalidUseError as ClientInvalidUseError,
  KeyChoice as ClientKeyChoice,
  KeyInfo as ClientKeyInfo,
  KeyInput as ClientKeyInput,
  KeyPart as ClientKeyPart,
  KeyPath as ClientKeyPath,
  KeySelection as ClientKeySelection,
  KeysResult as ClientKeysResult,
  KeyValue as ClientKeyValue,
  Lease as ClientLease,
  LeaseClient as ClientLeaseClient,
  LeaseEnd as ClientLeaseEnd,
  LeaseInput as ClientLeaseInput,
  LeaseLostError as ClientLeaseLostError,
  LeaseOptions as ClientLeaseOptions,
  LocalClientOptions as ClientLocalClientOptions,
  LocalMember as ClientLocalMember,
  LocalServices as ClientLocalServices,
  MaintenanceClient as ClientMaintenanceClient,
  MemberCallOptions as ClientMemberCallOptions,
  MemberInput as ClientMemberInput,
  MixedTxnResult as ClientMixedTxnResult,
  Op as ClientOp,
  OpResult as ClientOpResult,
  OutputOf as ClientOutputOf,
  Page as ClientPage,
  PageOptions as ClientPageOptions,
  PermissionName as ClientPermissionName,
  PrefixLimit as ClientPrefixLimit,
  PutEvent as ClientPutEvent,
  PutOptions as ClientPutOptions,
  PutResult as ClientPutResult,
  RangeOptions as ClientRangeOptions,
  RangeResult as ClientRangeResult,
  Relation as ClientRelation,
  ResponseHeader as ClientResponseHeader,
  RpcError as ClientRpcError,
  RpcErrorReason as ClientRpcErrorReason,
  Schemas as ClientSchemas,
  SortBy as ClientSortBy,
  StandardSchema as ClientStandardSchema,
  Timer as ClientTimer,
  TimeToLive as ClientTimeToLive,
  Transport as ClientTransport,
  TxnBuilder as ClientTxnBuilder,
  TxnResult as ClientTxnResult,
  TypedKeysClient as ClientTypedKeysClient,
  TypedKeysView as ClientTypedKeysView,
  UnavailableError as ClientUnavailableError,
  UndecodableError as ClientUndecodableError,
  Usage as ClientUsage,
  UsageOptions as ClientUsageOptions,
  UsageReport as ClientUsageReport,
  ValueInput as ClientValueInput,
  View as ClientView,
  ViewChange as ClientViewChange,
  ViewOptions as ClientViewOptions,
  WatchBatch as ClientWatchBatch,
  WatchEvent as ClientWatchEvent,
  Watcher as ClientWatcher,
  WatchOptions as ClientWatchOptions,
  WatchSession as ClientWatchSession,
} from "../../../../src/client/index.ts";
export type ClientClockMembers = Nothing<Exclude<keyof Clock, keyof client.Clock>>;
export type ClientTimerMembers = Nothing<Exclude<keyof Timer, keyof client.Timer>>;
export type ClientPrefixLimitMembers = Nothing<Exclude<keyof PrefixLimit, keyof client.PrefixLimit>>;
export type ClientKeyChoiceMembers = Nothing<Exclude<keyof KeyChoice, keyof client.KeyChoice>>;
export type ClientMemberCallOptionsMembers = Nothing<Exclude<keyof MemberCallOptions, keyof client.MemberCallOptions>>;
export type ClientUsageOptionsMembers = Nothing<Exclude<keyof UsageOptions, keyof client.UsageOptions>>;
export type ClientCodecMembers = Nothing<Exclude<keyof Codec<unknown>, keyof client.Codec<unknown>>>;
export type ClientCodecOptionMembers = Nothing<Exclude<keyof CodecOption<unknown>, keyof client.CodecOption<unknown>>>;
export type ClientKeySelectionMembers = Nothing<Exclude<keyof KeySelection, keyof client.KeySelection>>;
export type ClientKeyValueMembers = Nothing<Exclude<keyof KeyValue2, keyof client.KeyValue>>;
export type ClientCursorOptionsMembers = Nothing<Exclude<keyof CursorOptions, keyof client.CursorOptions>>;
export type ClientPageMembers = Nothing<Exclude<keyof Page, keyof client.Page>>;
export type ClientCallOptionsMembers = Nothing<Exclude<keyof CallOptions, keyof client.CallOptions>>;
export type ClientDeletedPairMembers = Nothing<Exclude<keyof DeletedPair, keyof client.DeletedPair>>;
export type ClientHttpJsonOptionsMembers = Nothing<Exclude<keyof HttpJsonOptions, keyof client.HttpJsonOptions>>;
export type ClientLocalMemberMembers = Nothing<Exclude<keyof LocalMember, keyof client.LocalMember>>;
export type ClientLocalServicesMembers = Nothing<Exclude<keyof LocalServices, keyof client.LocalServices>>;
export type ClientInstantMembers = Nothing<Exclude<keyof Instant, keyof client.Instant>>;
export type ClientKeyPathMembers = Nothing<Exclude<keyof KeyPath, keyof client.KeyPath>>;
export type ClientGrantOptionsMembers = Nothing<Exclude<keyof GrantOptions, keyof client.GrantOptions>>;
export type ClientLeaseOptionsMembers = Nothing<Exclude<keyof LeaseOptions, keyof client.LeaseOptions>>;
export type ClientTimeToLiveMembers = Nothing<Exclude<keyof TimeToLive, keyof client.TimeToLive>>;
export type ClientLocalClientOptionsMembers = Nothing<Exclude<keyof LocalClientOptions, keyof client.LocalClientOptions>>;
export type ClientPageOptionsMembers = Nothing<Exclude<keyof PageOptions, keyof client.PageOptions>>;
export type ClientUsageMembers = Nothing<Exclude<keyof Usage2, keyof client.Usage>>;
export type ClientUsageReportMembers = Nothing<Exclude<keyof UsageReport, keyof client.UsageReport>>;
export type ClientDeleteOptionsMembers = Nothing<Exclude<keyof DeleteOptions, keyof client.DeleteOptions>>;
export type ClientGetOptionsMembers = Nothing<Exclude<keyof GetOptions, keyof client.GetOptions>>;
export type ClientPutOptionsMembers = Nothing<Exclude<keyof PutOptions, keyof client.PutOptions>>;
export type ClientRangeOptionsMembers = Nothing<Exclude<keyof RangeOptions, keyof client.RangeOptions>>;
export type ClientDeleteResultMembers = Nothing<Exclude<keyof DeleteResult, keyof client.DeleteResult>>;
export type ClientKeysResultMembers = Nothing<Exclude<keyof KeysResult, keyof client.KeysResult>>;
export type ClientPutResultMembers = Nothing<Exclude<keyof PutResult, keyof client.PutResult>>;
export type ClientRangeResultMembers = Nothing<Exclude<keyof RangeResult, keyof client.RangeResult>>;
export type ClientResponseHeaderMembers = Nothing<Exclude<keyof ResponseHeader2, keyof client.ResponseHeader>>;
export type ClientStandardSchemaMembers = Nothing<Exclude<keyof StandardSchema, keyof client.StandardSchema>>;
export type ClientClientTlsMembers = Nothing<Exclude<keyof TlsOptions, keyof client.ClientTls>>;
export type ClientCredentialsMembers = Nothing<Exclude<keyof Credentials, keyof client.Credentials>>;
export type ClientCallContextMembers = Nothing<Exclude<keyof CallContext2, keyof client.CallContext>>;
export type ClientChannelMembers = Nothing<Exclude<keyof Channel, keyof client.Channel>>;
export type ClientTransportMembers = Nothing<Exclude<keyof Transport, keyof client.Transport>>;
export type ClientWatchSessionMembers = Nothing<Exclude<keyof WatchSession2, keyof client.WatchSession>>;
export type ClientCompareMembers = Nothing<Exclude<keyof Compare, keyof client.Compare>>;
export type ClientTypedKeysClientMembers = Nothing<Exclude<keyof TypedKeysClient<never>, keyof client.TypedKeysClient<never>>>;
export type ClientTypedKeysViewMembers = Nothing<Exclude<keyof TypedKeysView<never>, keyof client.TypedKeysView<never>>>;
export type ClientViewChangeMembers = Nothing<Exclude<keyof ViewChange, keyof client.ViewChange>>;
export type ClientViewOptionsMembers = Nothing<Exclude<keyof ViewOptions, keyof client.ViewOptions>>;
export type ClientDeleteEventMembers = Nothing<Exclude<keyof DeleteEvent, keyof client.DeleteEvent>>;
export type ClientPutEventMembers = Nothing<Exclude<keyof PutEvent, keyof client.PutEvent>>;
export type ClientWatchBatchMembers = Nothing<Exclude<keyof WatchBatch, keyof client.WatchBatch>>;
export type ClientWatchOptionsMembers = Nothing<Exclude<keyof WatchOptions, keyof client.WatchOptions>>;
export type ClientConnectOptionsMembers = Nothing<Exclude<keyof ConnectOptions, keyof client.ConnectOptions>>;
export const grpcExports: GrpcExports = grpc;
export type { ClientTls as GrpcClientTls, GrpcOptions as GrpcGrpcOptions } from "../../../../src/client/grpc/index.ts";
export type GrpcClientTlsMembers = Nothing<Exclude<keyof TlsOptions, keyof grpc.ClientTls>>;
export type GrpcGrpcOptionsMembers = Nothing<Exclude<keyof GrpcOptions, keyof grpc.GrpcOptions>>;
export const concurrencyExports: ConcurrencyExports = concurrency;
export type {
  AnyTransaction as ConcurrencyAnyTransaction,
  AttemptContext as ConcurrencyAttemptContext,
  BackfillProgress as ConcurrencyBackfillProgress,
  Barrier as ConcurrencyBarrier,
  BarrierHeldError as ConcurrencyBarrierHeldError,
  BulkResult as ConcurrencyBulkResult,
  CheckedSelection as ConcurrencyCheckedSelection,
  CloseOptions as ConcurrencyCloseOptions,
  CodecTransaction as ConcurrencyCodecTransaction,
  Collection as ConcurrencyCollection,
  CollectionOptions as ConcurrencyCollectionOptions,
  CollectionTransaction as ConcurrencyCollectionTransaction,
  Counter as ConcurrencyCounter,
  DeadLetter as ConcurrencyDeadLetter,
  DeadLetterOptions as ConcurrencyDeadLetterOptions,
  DoubleBarrier as ConcurrencyDoubleBarrier,
  Duplicate as ConcurrencyDuplicate,
  DuplicateError as ConcurrencyDuplicateError,
  Election as ConcurrencyElection,
  ExpressRateLimitStore as ConcurrencyExpressRateLimitStore,
  FailedAttempt as ConcurrencyFailedAttempt,
  FastifyRateLimitStore as ConcurrencyFastifyRateLimitStore,
  FinishedRun as ConcurrencyFinishedRun,
  GivenUpJob as ConcurrencyGivenUpJob,
  HeldLock as ConcurrencyHeldLock,
  IndexDefinition as ConcurrencyIndexDefinition,
  IndexDefinitions as ConcurrencyIndexDefinitions,
  IndexKey as ConcurrencyIndexKey,
  IndexMismatchError as ConcurrencyIndexMismatchError,
  IndexNotReadyError as ConcurrencyIndexNotReadyError,
  Isolation as ConcurrencyIsolation,
  Job as ConcurrencyJob,
  JobExistsError as ConcurrencyJobExistsError,
  JobLostError as ConcurrencyJobLostError,
  JobOptions as ConcurrencyJobOptions,
  JobOrigin as ConcurrencyJobOrigin,
  JobStatus as ConcurrencyJobStatus,
  KeyParts as ConcurrencyKeyParts,
  Leader as ConcurrencyLeader,
  LeaderContext as ConcurrencyLeaderContext,
  LeaderOptions as ConcurrencyLeaderOptions,
  Leadership as ConcurrencyLeadership,
  ListOptions as ConcurrencyListOptions,
  LockContext as ConcurrencyLockContext,
  LockLostError as ConcurrencyLockLostError,
  MissedPolicy as ConcurrencyMissedPolicy,
  MultiKeyIndexDefinition as ConcurrencyMultiKeyIndexDefinition,
  Mutex as ConcurrencyMutex,
  NonRetryableError as ConcurrencyNonRetryableError,
  OverlapPolicy as ConcurrencyOverlapPolicy,
  PriorityQueue as ConcurrencyPriorityQueue,
  Provider as ConcurrencyProvider,
  Queue as ConcurrencyQueue,
  QueueCounts as ConcurrencyQueueCounts,
  QueueFullError as ConcurrencyQueueFullError,
  QueueItem as ConcurrencyQueueItem,
  QueueOptions as ConcurrencyQueueOptions,
  QueueRateLimit as ConcurrencyQueueRateLimit,
  RangeEntry as ConcurrencyRangeEntry,
  RateLimit as ConcurrencyRateLimit,
  RateLimiter as ConcurrencyRateLimiter,
  RateLimiterOptions as ConcurrencyRateLimiterOptions,
  RateLimitStoreOptions as ConcurrencyRateLimitStoreOptions,
  RecordBatch as ConcurrencyRecordBatch,
  RecordChange as ConcurrencyRecordChange,
  RecordExistsError as ConcurrencyRecordExistsError,
  RecordPage as ConcurrencyRecordPage,
  RecordPageOptions as ConcurrencyRecordPageOptions,
  RecordRangeOptions as ConcurrencyRecordRangeOptions,
  RecordSelection as ConcurrencyRecordSelection,
  RecordWatcher as ConcurrencyRecordWatcher,
  RecordWatchOptions as ConcurrencyRecordWatchOptions,
  RegisterOptions as ConcurrencyRegisterOptions,
  Registration as ConcurrencyRegistration,
  ReplaceOptions as ConcurrencyReplaceOptions,
  RescheduleAtOptions as ConcurrencyRescheduleAtOptions,
  RescheduleOptions as ConcurrencyRescheduleOptions,
  RetryAfterError as ConcurrencyRetryAfterError,
  RetryAfterOptions as ConcurrencyRetryAfterOptions,
  RetryOptions as ConcurrencyRetryOptions,
  RwMutex as ConcurrencyRwMutex,
  Schedule as ConcurrencySchedule,
  ScheduleClockError as ConcurrencyScheduleClockError,
  ScheduledRun as ConcurrencyScheduledRun,
  ScheduleOptions as ConcurrencyScheduleOptions,
  ScheduleStatus as ConcurrencyScheduleStatus,
  Sequence as ConcurrencySequence,
  SequenceOptions as ConcurrencySequenceOptions,
  ServiceRegistry as ConcurrencyServiceRegistry,
  ServiceView as ConcurrencyServiceView,
  Session as ConcurrencySession,
  SessionOptions as ConcurrencySessionOptions,
  StmConflictError as ConcurrencyStmConflictError,
  StmOptions as ConcurrencyStmOptions,
  StmResult as ConcurrencyStmResult,
  TooManyClientsError as ConcurrencyTooManyClientsError,
  Transaction as ConcurrencyTransaction,
  TypedKeysTransaction as ConcurrencyTypedKeysTransaction,
  UndecodableRecord as ConcurrencyUndecodableRecord,
  UniqueIndex as ConcurrencyUniqueIndex,
  WaitOptions as ConcurrencyWaitOptions,
  Worker as ConcurrencyWorker,
  WorkOptions as ConcurrencyWorkOptions,
  WorkQueue as ConcurrencyWorkQueue,
  WorkQueueOptions as ConcurrencyWorkQueueOptions,
} from "../../../../src/client/concurrency/index.ts";
export type ConcurrencyBackfillProgressMembers = Nothing<Exclude<keyof BackfillProgress, keyof concurrency.BackfillProgress>>;
export type ConcurrencyBulkResultMembers = Nothing<Exclude<keyof BulkResult, keyof concurrency.BulkResult>>;
export type ConcurrencyCollectionOptionsMembers = Nothing<
  Exclude<keyof CollectionOptions<unknown, unknown, unknown>, keyof concurrency.CollectionOptions<unknown, unknown, unknown>>
>;
export type ConcurrencyCollectionTransactionMembers = Nothing<
  Exclude<keyof CollectionTransaction<unknown, unknown, unknown>, keyof concurrency.CollectionTransaction<unknown, unknown, unknown>>
>;
export type ConcurrencyIndexDefinitionMembers = Nothing<
  Exclude<keyof IndexDefinition<unknown>, keyof concurrency.IndexDefinition<unknown>>
>;
export type ConcurrencyMultiKeyIndexDefinitionMembers = Nothing<
  Exclude<keyof MultiKeyIndexDefinition<unknown>, keyof concurrency.MultiKeyIndexDefinition<unknown>>
>;
export type ConcurrencyRecordBatchMembers = Nothing<Exclude<keyof RecordBatch<unknown>, keyof concurrency.RecordBatch<unknown>>>;
export type ConcurrencyRecordChangeMembers = Nothing<Exclude<keyof RecordChange<unknown>, keyof concurrency.RecordChange<unknown>>>;
export type ConcurrencyRecordPageMembers = Nothing<Exclude<keyof RecordPage<unknown>, keyof concurrency.RecordPage<unknown>>>;
export type ConcurrencyRecordPageOptionsMembers = Nothing<Exclude<keyof RecordPageOptions, keyof concurrency.RecordPageOptions>>;
export type ConcurrencyRecordRangeOptionsMembers = Nothing<Exclude<keyof RecordRangeOptions, keyof concurrency.RecordRangeOptions>>;
export type ConcurrencyRecordSelectionMembers = Nothing<Exclude<keyof RecordSelection, keyof concurrency.RecordSelection>>;
export type ConcurrencyRecordWatchOptionsMembers = Nothing<Exclude<keyof RecordWatchOptions, keyof concurrency.RecordWatchOptions>>;
export type ConcurrencyUndecodableRecordMembers = Nothing<Exclude<keyof UndecodableRecord, keyof concurrency.UndecodableRecord>>;
export type ConcurrencySequenceOptionsMembers = Nothing<Exclude<keyof SequenceOptions, keyof concurrency.SequenceOptions>>;
export type ConcurrencyLeaderMembers = Nothing<Exclude<keyof Leader, keyof concurrency.Leader>>;
export type ConcurrencyDuplicateMembers = Nothing<Exclude<keyof Duplicate, keyof concurrency.Duplicate>>;
export type ConcurrencyAttemptContextMembers = Nothing<Exclude<keyof AttemptContext, keyof concurrency.AttemptContext>>;
export type ConcurrencyQueueCountsMembers = Nothing<Exclude<keyof QueueCounts, keyof concurrency.QueueCounts>>;
export type ConcurrencyCloseOptionsMembers = Nothing<Exclude<keyof CloseOptions, keyof concurrency.CloseOptions>>;
export type ConcurrencyWorkerMembers = Nothing<Exclude<keyof Worker, keyof concurrency.Worker>>;
export type ConcurrencyDeadLetterMembers = Nothing<Exclude<keyof DeadLetter, keyof concurrency.DeadLetter>>;
export type ConcurrencyDeadLetterOptionsMembers = Nothing<Exclude<keyof DeadLetterOptions, keyof concurrency.DeadLetterOptions>>;
export type ConcurrencyJobMembers = Nothing<Exclude<keyof Job, keyof concurrency.Job>>;
export type ConcurrencyJobOptionsMembers = Nothing<Exclude<keyof JobOptions, keyof concurrency.JobOptions>>;
export type ConcurrencyJobOriginMembers = Nothing<Exclude<keyof JobOrigin, keyof concurrency.JobOrigin>>;
export type ConcurrencyJobStatusMembers = Nothing<Exclude<keyof JobStatus, keyof concurrency.JobStatus>>;
export type ConcurrencyListOptionsMembers = Nothing<Exclude<keyof ListOptions, keyof concurrency.ListOptions>>;
export type ConcurrencyRescheduleAtOptionsMembers = Nothing<Exclude<keyof RescheduleAtOptions, keyof concurrency.RescheduleAtOptions>>;
export type ConcurrencyRescheduleOptionsMembers = Nothing<Exclude<keyof RescheduleOptions, keyof concurrency.RescheduleOptions>>;
export type ConcurrencyWorkOptionsMembers = Nothing<Exclude<keyof WorkOptions, keyof concurrency.WorkOptions>>;
export type ConcurrencyWorkQueueOptionsMembers = Nothing<Exclude<keyof WorkQueueOptions, keyof concurrency.WorkQueueOptions>>;
export type ConcurrencyQueueRateLimitMembers = Nothing<Exclude<keyof QueueRateLimit, keyof concurrency.QueueRateLimit>>;
export type ConcurrencyFailedAttemptMembers = Nothing<Exclude<keyof FailedAttempt, keyof concurrency.FailedAttempt>>;
export type ConcurrencyGivenUpJobMembers = Nothing<Exclude<keyof GivenUpJob, keyof concurrency.GivenUpJob>>;
export type ConcurrencyRetryOptionsMembers = Nothing<Exclude<keyof RetryOptions, keyof concurrency.RetryOptions>>;
export type ConcurrencyLockContextMembers = Nothing<Exclude<keyof LockContext, keyof concurrency.LockContext>>;
export type ConcurrencyQueueItemMembers = Nothing<Exclude<keyof QueueItem, keyof concurrency.QueueItem>>;
export type ConcurrencyQueueOptionsMembers = Nothing<Exclude<keyof QueueOptions, keyof concurrency.QueueOptions>>;
export type ConcurrencyRateLimitMembers = Nothing<Exclude<keyof RateLimit, keyof concurrency.RateLimit>>;
export type ConcurrencyRateLimiterOptionsMembers = Nothing<Exclude<keyof RateLimiterOptions, keyof concurrency.RateLimiterOptions>>;
export type ConcurrencyExpressRateLimitStoreMembers = Nothing<
  Exclude<keyof ExpressRateLimitStore, keyof concurrency.ExpressRateLimitStore>
>;
export type ConcurrencyFastifyRateLimitStoreMembers = Nothing<
  Exclude<keyof FastifyRateLimitStore, keyof concurrency.FastifyRateLimitStore>
>;
export type ConcurrencyRateLimitStoreOptionsMembers = Nothing<
  Exclude<keyof RateLimitStoreOptions, keyof concurrency.RateLimitStoreOptions>
>;
export type ConcurrencyProviderMembers = Nothing<Exclude<keyof Provider, keyof concurrency.Provider>>;
export type ConcurrencyRegisterOptionsMembers = Nothing<Exclude<keyof RegisterOptions, keyof concurrency.RegisterOptions>>;
export type ConcurrencyReplaceOptionsMembers = Nothing<Exclude<keyof ReplaceOptions, keyof concurrency.ReplaceOptions>>;
export type ConcurrencyLeaderContextMembers = Nothing<Exclude<keyof LeaderContext, keyof concurrency.LeaderContext>>;
export type ConcurrencyLeaderOptionsMembers = Nothing<Exclude<keyof LeaderOptions<unknown>, keyof concurrency.LeaderOptions<unknown>>>;
export type ConcurrencyFinishedRunMembers = Nothing<Exclude<keyof FinishedRun, keyof concurrency.FinishedRun>>;
export type ConcurrencyScheduleMembers = Nothing<Exclude<keyof Schedule, keyof concurrency.Schedule>>;
export type ConcurrencyScheduledRunMembers = Nothing<Exclude<keyof ScheduledRun, keyof concurrency.ScheduledRun>>;
export type ConcurrencyScheduleOptionsMembers = Nothing<Exclude<keyof ScheduleOptions, keyof concurrency.ScheduleOptions>>;
export type ConcurrencyScheduleStatusMembers = Nothing<Exclude<keyof ScheduleStatus, keyof concurrency.ScheduleStatus>>;
export type ConcurrencySessionOptionsMembers = Nothing<Exclude<keyof SessionOptions, keyof concurrency.SessionOptions>>;
export type ConcurrencyRangeEntryMembers = Nothing<Exclude<keyof RangeEntry, keyof concurrency.RangeEntry>>;
export type ConcurrencyStmOptionsMembers = Nothing<Exclude<keyof StmOptions, keyof concurrency.StmOptions>>;
export type ConcurrencyStmResultMembers = Nothing<Exclude<keyof StmResult<unknown>, keyof concurrency.StmResult<unknown>>>;
export type ConcurrencyTransactionMembers = Nothing<Exclude<keyof Transaction, keyof concurrency.Transaction>>;
export type ConcurrencyTypedKeysTransactionMembers = Nothing<
  Exclude<keyof TypedKeysTransaction<never>, keyof concurrency.TypedKeysTransaction<never>>
>;
export const fastifyExports: FastifyExports = fastify;
export type { ConsoleAccess as FastifyConsoleAccess, HoldfastOptions as FastifyHoldfastOptions } from "../../../../src/fastify/index.ts";
export type FastifyHoldfastOptionsMembers = Nothing<Exclude<keyof HoldfastOptions, keyof fastify.HoldfastOptions>>;
export const msgpackExports: MsgpackExports = msgpack;
export const testingExports: TestingExports = testing;
export type {
  FaultEvent as TestingFaultEvent,
  FaultKind as TestingFaultKind,
  FaultRun as TestingFaultRun,
  FaultRunError as TestingFaultRunError,
  FaultRunOptions as TestingFaultRunOptions,
  FaultRunResult as TestingFaultRunResult,
  Hooks as TestingHooks,
  TestCluster as TestingTestCluster,
  TestClusterOptions as TestingTestClusterOptions,
  TestEtcd as TestingTestEtcd,
  TestEtcdOptions as TestingTestEtcdOptions,
  VirtualClock as TestingVirtualClock,
} from "../../../../src/testing/index.ts";
export type TestingFaultRunMembers = Nothing<Exclude<keyof FaultRun, keyof testing.FaultRun>>;
export type TestingFaultRunOptionsMembers = Nothing<Exclude<keyof FaultRunOptions<unknown>, keyof testing.FaultRunOptions<unknown>>>;
export type TestingFaultRunResultMembers = Nothing<Exclude<keyof FaultRunResult<unknown>, keyof testing.FaultRunResult<unknown>>>;
export type TestingHooksMembers = Nothing<Exclude<keyof Hooks, keyof testing.Hooks>>;
export type TestingFaultEventMembers = Nothing<Exclude<keyof FaultEvent, keyof testing.FaultEvent>>;
export type TestingTestClusterOptionsMembers = Nothing<Exclude<keyof TestClusterOptions, keyof testing.TestClusterOptions>>;
export type TestingTestEtcdOptionsMembers = Nothing<Exclude<keyof TestEtcdOptions, keyof testing.TestEtcdOptions>>;
export const etcdErrorMembers = (now: holdfast.EtcdError): EtcdErrorMembers => now;
export const etcdClientMembers = <V, K>(now: holdfast.EtcdClient<V, K>): EtcdClientMembers<V, K> => now;
export const invalidCursorErrorMembers = (now: holdfast.InvalidCursorError): InvalidCursorErrorMembers => now;
export const viewMembers = <V, K>(now: holdfast.View<V, K>): ViewMembers<V, K> => now;
export const watcherMembers = <V, K>(now: holdfast.Watcher<V, K>): WatcherMembers<V, K> => now;
export const configErrorMembers = (now: holdfast.ConfigError): ConfigErrorMembers => now;
export const compactedErrorMembers = (now: client.CompactedError): CompactedErrorMembers => now;
export const rpcErrorMembers = (now: client.RpcError): RpcErrorMembers => now;
export const authClientMembers = (now: client.AuthClient): AuthClientMembers => now;
export const clusterClientMembers = (now: client.ClusterClient): ClusterClientMembers => now;
export const maintenanceClientMembers = (now: client.MaintenanceClient): MaintenanceClientMembers => now;
export const badAnswerErrorMembers = (now: client.BadAnswerError): BadAnswerErrorMembers => now;
export const clientErrorMembers = (now: client.ClientError): ClientErrorMembers => now;
export const closedErrorMembers = (now: client.ClosedError): ClosedErrorMembers => now;
export const invalidUseErrorMembers = (now: client.InvalidUseError): InvalidUseErrorMembers => now;
export const unavailableErrorMembers = (now: client.UnavailableError): UnavailableErrorMembers => now;
export const undecodableErrorMembers = (now: client.UndecodableError): UndecodableErrorMembers => now;
export const leaseMembers = (now: client.Lease): LeaseMembers => now;
export const leaseClientMembers = <K>(now: client.LeaseClient<K>): LeaseClientMembers<K> => now;
export const leaseLostErrorMembers = (now: client.LeaseLostError): LeaseLostErrorMembers => now;
export const certificateErrorMembers = (now: client.CertificateError): CertificateErrorMembers => now;
export const txnBuilderMembers = <V, K, S extends readonly Op<V, K>[], F extends readonly Op<V, K>[]>(
  now: client.TxnBuilder<V, K, S, F>,
): TxnBuilderMembers<V, K, S, F> => now;
export const barrierMembers = (now: concurrency.Barrier): BarrierMembers => now;
export const collectionMembers = <T, Id extends KeyParts = KeyParts, const Indexes extends IndexDefinitions<T> = IndexDefinitions<T>>(
  now: concurrency.Collection<T, Id, Indexes>,
): CollectionMembers<T, Id, Indexes> => now;
export const recordWatcherMembers = <T>(now: concurrency.RecordWatcher<T>): RecordWatcherMembers<T> => now;
export const counterMembers = (now: concurrency.Counter): CounterMembers => now;
export const sequenceMembers = (now: concurrency.Sequence): SequenceMembers => now;
export const doubleBarrierMembers = <V, K>(now: concurrency.DoubleBarrier<V, K>): DoubleBarrierMembers<V, K> => now;
export const electionMembers = <V, K>(now: concurrency.Election<V, K>): ElectionMembers<V, K> => now;
export const leadershipMembers = <V, K>(now: concurrency.Leadership<V, K>): LeadershipMembers<V, K> => now;
export const barrierHeldErrorMembers = (now: concurrency.BarrierHeldError): BarrierHeldErrorMembers => now;
export const duplicateErrorMembers = (now: concurrency.DuplicateError): DuplicateErrorMembers => now;
export const indexMismatchErrorMembers = (now: concurrency.IndexMismatchError): IndexMismatchErrorMembers => now;
export const indexNotReadyErrorMembers = (now: concurrency.IndexNotReadyError): IndexNotReadyErrorMembers => now;
export const jobExistsErrorMembers = (now: concurrency.JobExistsError): JobExistsErrorMembers => now;
export const jobLostErrorMembers = (now: concurrency.JobLostError): JobLostErrorMembers => now;
export const lockLostErrorMembers = (now: concurrency.LockLostError): LockLostErrorMembers => now;
export const queueFullErrorMembers = (now: concurrency.QueueFullError): QueueFullErrorMembers => now;
export const recordExistsErrorMembers = (now: concurrency.RecordExistsError): RecordExistsErrorMembers => now;
export const scheduleClockErrorMembers = (now: concurrency.ScheduleClockError): ScheduleClockErrorMembers => now;
export const stmConflictErrorMembers = (now: concurrency.StmConflictError): StmConflictErrorMembers => now;
export const tooManyClientsErrorMembers = (now: concurrency.TooManyClientsError): TooManyClientsErrorMembers => now;
export const nonRetryableErrorMembers = (now: concurrency.NonRetryableError): NonRetryableErrorMembers => now;
export const retryAfterErrorMembers = (now: concurrency.RetryAfterError): RetryAfterErrorMembers => now;
export const workQueueMembers = <V, K>(now: concurrency.WorkQueue<V, K>): WorkQueueMembers<V, K> => now;
export const heldLockMembers = <V, K>(now: concurrency.HeldLock<V, K>): HeldLockMembers<V, K> => now;
export const mutexMembers = <V, K>(now: concurrency.Mutex<V, K>): MutexMembers<V, K> => now;
export const priorityQueueMembers = <V, K>(now: concurrency.PriorityQueue<V, K>): PriorityQueueMembers<V, K> => now;
export const queueMembers = <V, K>(now: concurrency.Queue<V, K>): QueueMembers<V, K> => now;
export const rateLimiterMembers = (now: concurrency.RateLimiter): RateLimiterMembers => now;
export const registrationMembers = (now: concurrency.Registration): RegistrationMembers => now;
export const serviceRegistryMembers = (now: concurrency.ServiceRegistry): ServiceRegistryMembers => now;
export const serviceViewMembers = (now: concurrency.ServiceView): ServiceViewMembers => now;
export const rwMutexMembers = <V, K>(now: concurrency.RwMutex<V, K>): RwMutexMembers<V, K> => now;
export const sessionMembers = <V, K>(now: concurrency.Session<V, K>): SessionMembers<V, K> => now;
export const faultRunErrorMembers = (now: testing.FaultRunError): FaultRunErrorMembers => now;
export const testClusterMembers = (now: testing.TestCluster): TestClusterMembers => now;
export const testEtcdMembers = (now: testing.TestEtcd): TestEtcdMembers => now;
export const virtualClockMembers = (now: testing.VirtualClock): VirtualClockMembers => now;

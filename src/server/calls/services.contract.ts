/**
 * The service interfaces: plain objects with functions that take decoded requests. The JSON
 * gateway, the gRPC server and the in-process client all wrap the same objects, which know no
 * transport. Functions reject only with EtcdError. Any other error is a bug and stops the member.
 */
import type * as api from "../../api/index.ts";
import type { LightSignal } from "../../base/async/abort-listeners.ts";
import type { Carried } from "../../base/async/byte-pool.ts";
import type { Flow } from "../../base/scheduler/flow.ts";

/**
 * A caller that takes one form also takes the earlier ones:
 * - `lazy`: the response is only encoded, so its key-values need not be plain objects.
 * - `wire`: the response to a range may be an `EncodedRange`.
 * - `pieces`: an `EncodedRange` may have a `rest`. That needs `carry`, whose release ends the read.
 *   A watch response may come as several `WatchResponsePart`s, each alone in its batch.
 *   The blob of a snapshot is valid only until the next response is requested.
 * @internal
 */
export type ResponseForm = "lazy" | "wire" | "pieces";

export function takesWire(context: CallContext): boolean {
  const { form } = context;
  return form === "wire" || form === "pieces";
}

export interface CallContext {
  /**
   * The caller went away or its deadline passed: the reason is an EtcdError (canceled / deadline
   * exceeded) or anything else (treated as canceled).
   */
  readonly signal?: AbortSignal | undefined;
  /** @internal A cheaper alternative to `signal` for code that only listens for the abort. See `signalOf`. */
  readonly lightSignal?: LightSignal | undefined;
  /** The caller's deadline in monotonic ms. 0 or undefined means none. */
  readonly deadlineMs?: number | undefined;
  /** Reports time spent in deliberate queueing, which does not make the request count as slow. */
  onWaited?(milliseconds: number): void;
  /** @internal The connection, for the scheduler. Undefined for a caller in this process. */
  readonly flow?: Flow | undefined;
  /** Auth token as sent (metadata `token` or `authorization`, "Bearer " removed). */
  readonly token?: string | undefined;
  /** CommonName of a verified client certificate; never set for calls through the JSON gateway. */
  readonly commonName?: string | undefined;
  /** Replaces the credentials in a call that the member makes itself. No transport sets it. */
  actingUser?(): string;
  /** Metadata `hasleader: true`. */
  readonly requireLeader?: boolean | undefined;
  /** Metadata `client-api-version`, for metrics. */
  readonly clientApiVersion?: string | undefined;
  /** @internal The cheapest form of response that the caller takes. Default: plain objects. */
  readonly form?: ResponseForm | undefined;
  /**
   * Takes over the pool's bytes for the next response. The transport releases them when that
   * response has left, or the call has ended. Undefined for a caller in this thread.
   * @internal
   */
  carry?(bytes: Carried): void;
}

export interface KvService {
  range(request: api.RangeRequest, context: CallContext): Promise<api.RangeResponse>;
  rangeStream(request: api.RangeRequest, context: CallContext): AsyncIterable<api.RangeStreamResponse>;
  put(request: api.PutRequest, context: CallContext): Promise<api.PutResponse>;
  deleteRange(request: api.DeleteRangeRequest, context: CallContext): Promise<api.DeleteRangeResponse>;
  txn(request: api.TxnRequest, context: CallContext): Promise<api.TxnResponse>;
  compact(request: api.CompactionRequest, context: CallContext): Promise<api.CompactionResponse>;
}

/** One bidirectional watch stream. */
export interface WatchSession {
  /**
   * Requests are handled in the order of the calls. Never blocks; what cannot be taken is answered
   * by a cancelled create.
   */
  send(request: api.WatchRequest): void;
  /**
   * Waits for responses, then returns all that are ready: at least one, and about `bytesMax` bytes
   * at most. Returns undefined after a normal close. Rejects with the EtcdError that ended the
   * stream (no leader, canceled ...). Only one call may be pending.
   */
  next(bytesMax?: number): Promise<readonly api.WatchResponse[] | undefined>;
  /**
   * Backpressure: true while too many responses are unread. The caller must read before it sends
   * more requests, or the stream is ended.
   */
  readonly congested?: boolean;
  /** Removes all watchers; idempotent. Pending and later `next` calls give undefined. */
  close(): void;
}

export interface WatchService {
  /** Throws synchronously if the call is rejected (no leader, learner). */
  watch(context: CallContext): WatchSession;
}

export interface LeaseService {
  leaseGrant(request: api.LeaseGrantRequest, context: CallContext): Promise<api.LeaseGrantResponse>;
  leaseRevoke(request: api.LeaseRevokeRequest, context: CallContext): Promise<api.LeaseRevokeResponse>;
  /**
   * One keep-alive. The transports process a stream of them in order. A rejection ends the stream.
   */
  leaseKeepAlive(request: api.LeaseKeepAliveRequest, context: CallContext): Promise<api.LeaseKeepAliveResponse>;
  leaseTimeToLive(request: api.LeaseTimeToLiveRequest, context: CallContext): Promise<api.LeaseTimeToLiveResponse>;
  leaseLeases(request: api.LeaseLeasesRequest, context: CallContext): Promise<api.LeaseLeasesResponse>;
}

export interface ClusterService {
  memberAdd(request: api.MemberAddRequest, context: CallContext): Promise<api.MemberAddResponse>;
  memberRemove(request: api.MemberRemoveRequest, context: CallContext): Promise<api.MemberRemoveResponse>;
  memberUpdate(request: api.MemberUpdateRequest, context: CallContext): Promise<api.MemberUpdateResponse>;
  memberList(request: api.MemberListRequest, context: CallContext): Promise<api.MemberListResponse>;
  memberPromote(request: api.MemberPromoteRequest, context: CallContext): Promise<api.MemberPromoteResponse>;
}

export interface MaintenanceService {
  alarm(request: api.AlarmRequest, context: CallContext): Promise<api.AlarmResponse>;
  status(request: api.StatusRequest, context: CallContext): Promise<api.StatusResponse>;
  defragment(request: api.DefragmentRequest, context: CallContext): Promise<api.DefragmentResponse>;
  hash(request: api.HashRequest, context: CallContext): Promise<api.HashResponse>;
  hashKv(request: api.HashKVRequest, context: CallContext): Promise<api.HashKVResponse>;
  snapshot(request: api.SnapshotRequest, context: CallContext): AsyncIterable<api.SnapshotResponse>;
  moveLeader(request: api.MoveLeaderRequest, context: CallContext): Promise<api.MoveLeaderResponse>;
  downgrade(request: api.DowngradeRequest, context: CallContext): Promise<api.DowngradeResponse>;
}

export interface AuthService {
  authEnable(request: api.AuthEnableRequest, context: CallContext): Promise<api.AuthEnableResponse>;
  authDisable(request: api.AuthDisableRequest, context: CallContext): Promise<api.AuthDisableResponse>;
  authStatus(request: api.AuthStatusRequest, context: CallContext): Promise<api.AuthStatusResponse>;
  authenticate(request: api.AuthenticateRequest, context: CallContext): Promise<api.AuthenticateResponse>;
  userAdd(request: api.AuthUserAddRequest, context: CallContext): Promise<api.AuthUserAddResponse>;
  userGet(request: api.AuthUserGetRequest, context: CallContext): Promise<api.AuthUserGetResponse>;
  userList(request: api.AuthUserListRequest, context: CallContext): Promise<api.AuthUserListResponse>;
  userDelete(request: api.AuthUserDeleteRequest, context: CallContext): Promise<api.AuthUserDeleteResponse>;
  userChangePassword(request: api.AuthUserChangePasswordRequest, context: CallContext): Promise<api.AuthUserChangePasswordResponse>;
  userGrantRole(request: api.AuthUserGrantRoleRequest, context: CallContext): Promise<api.AuthUserGrantRoleResponse>;
  userRevokeRole(request: api.AuthUserRevokeRoleRequest, context: CallContext): Promise<api.AuthUserRevokeRoleResponse>;
  roleAdd(request: api.AuthRoleAddRequest, context: CallContext): Promise<api.AuthRoleAddResponse>;
  roleGet(request: api.AuthRoleGetRequest, context: CallContext): Promise<api.AuthRoleGetResponse>;
  roleList(request: api.AuthRoleListRequest, context: CallContext): Promise<api.AuthRoleListResponse>;
  roleDelete(request: api.AuthRoleDeleteRequest, context: CallContext): Promise<api.AuthRoleDeleteResponse>;
  roleGrantPermission(request: api.AuthRoleGrantPermissionRequest, context: CallContext): Promise<api.AuthRoleGrantPermissionResponse>;
  roleRevokePermission(request: api.AuthRoleRevokePermissionRequest, context: CallContext): Promise<api.AuthRoleRevokePermissionResponse>;
}

export interface LockService {
  lock(request: api.LockRequest, context: CallContext): Promise<api.LockResponse>;
  unlock(request: api.UnlockRequest, context: CallContext): Promise<api.UnlockResponse>;
}

export interface ElectionService {
  campaign(request: api.CampaignRequest, context: CallContext): Promise<api.CampaignResponse>;
  proclaim(request: api.ProclaimRequest, context: CallContext): Promise<api.ProclaimResponse>;
  leader(request: api.LeaderRequest, context: CallContext): Promise<api.LeaderResponse>;
  observe(request: api.LeaderRequest, context: CallContext): AsyncIterable<api.LeaderResponse>;
  resign(request: api.ResignRequest, context: CallContext): Promise<api.ResignResponse>;
}

/** holdfast's own service. */
export interface DiagnosticsService {
  report(request: api.ReportRequest, context: CallContext): Promise<api.ReportResponse>;
  usage(request: api.UsageRequest, context: CallContext): Promise<api.UsageResponse>;
}

/** The data source of the health endpoints. */
export interface HealthService {
  /** Active alarms, by name and member. */
  alarms(): readonly { readonly memberId: bigint; readonly alarm: "NOSPACE" | "CORRUPT" | "UNKNOWN" }[];
  /** 0n when there is none. */
  leader(): bigint;
  /** False for a replica without a vote, because it serves every request. */
  isLearner(): boolean;
  /**
   * Why this member cannot serve clients although it listens (disk full, being healed). Undefined
   * if it can.
   */
  outage(): string | undefined;
  /** True during a defragmentation if the feature gate StopGRPCServiceOnDefrag is enabled. */
  defragmenting(): boolean;
  /**
   * A range of limit 1, keys only, with root permissions. Rejects with the error that a client
   * would see.
   */
  probeRead(options: { serializable: boolean; signal?: AbortSignal }): Promise<void>;
  versions(): { readonly server: string; readonly cluster: string; readonly storage: string };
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

/** The part of the health service that gRPC and gateway calls use. */
export type CallHealth = Pick<HealthService, "leader" | "isLearner" | "outage" | "defragmenting">;

/** The services that gRPC and the gateway need. A client thread has only these. */
export interface CallServices extends Omit<Services, "health"> {
  readonly health: CallHealth;
}

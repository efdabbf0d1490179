/**
 * Requests as log entries. The encoding is etcd's InternalRaftRequest (`proto/`), so the request
 * size limit matches etcd's. In memory a request is a tagged union instead of about forty optional
 * fields.
 */
import * as api from "../../api/index.ts";
import { Reader } from "../../api/wire/reader.ts";
import { Writer } from "../../api/wire/writer.ts";
import type { LeaseId, LogIndex, Term } from "../../base/ids.ts";
import {
  DEADLINE_FIELD,
  ENDS_ETCD_RULES_FIELD,
  ETCD_RULES_FIELD,
  FORMAT_LEVEL_FIELD,
  IN_SYNC_FIELD,
  LEADER_TERM_FIELD,
} from "../../storage/etcd-compat/raft/index.ts";

interface Bodies {
  put: api.PutRequest;
  "delete-range": api.DeleteRangeRequest;
  txn: api.TxnRequest;
  compaction: api.CompactionRequest;
  "lease-grant": api.LeaseGrantRequest;
  "lease-revoke": api.LeaseRevokeRequest;
  "lease-checkpoint": api.LeaseCheckpointRequest;
  alarm: api.AlarmRequest;
  "cluster-version-set": api.ClusterVersionSetRequest;
  "member-attributes-set": api.ClusterMemberAttrSetRequest;
  "downgrade-info-set": api.DowngradeInfoSetRequest;
  "auth-enable": api.AuthEnableRequest;
  "auth-disable": api.AuthDisableRequest;
  "auth-status": api.AuthStatusRequest;
  authenticate: api.InternalAuthenticateRequest;
  "auth-user-add": api.AuthUserAddRequest;
  "auth-user-delete": api.AuthUserDeleteRequest;
  "auth-user-get": api.AuthUserGetRequest;
  "auth-user-change-password": api.AuthUserChangePasswordRequest;
  "auth-user-grant-role": api.AuthUserGrantRoleRequest;
  "auth-user-revoke-role": api.AuthUserRevokeRoleRequest;
  "auth-user-list": api.AuthUserListRequest;
  "auth-role-list": api.AuthRoleListRequest;
  "auth-role-add": api.AuthRoleAddRequest;
  "auth-role-delete": api.AuthRoleDeleteRequest;
  "auth-role-get": api.AuthRoleGetRequest;
  "auth-role-grant-permission": api.AuthRoleGrantPermissionRequest;
  "auth-role-revoke-permission": api.AuthRoleRevokePermissionRequest;
}

export type RaftRequestKind = keyof Bodies;

export type RaftRequest = { [Kind in RaftRequestKind]: RaftRequestOf<Kind> }[RaftRequestKind];

export interface RaftRequestOf<Kind extends RaftRequestKind> {
  readonly kind: Kind;
  readonly body: Bodies[Kind];
  /** 0n until it is proposed. */
  id: bigint;
  /** The calling user, set when the request is proposed. Empty without authentication. */
  username: string;
  /** The auth revision at which the user was authenticated, or 0 without a user. */
  authRevision: number;
  /**
   * The leader's term, for requests that a leader decides by its own clock (lease expiry),
   * otherwise 0. An entry with a different term is dropped at apply time. A deposed leader's late
   * or forwarded proposal therefore cannot revoke a lease that the new leader has just extended
   * (test/failure-catalogue.md: BL1).
   *
   * etcd does not know this field. In a mixed cluster it is not encoded, and only the leader itself
   * proposes such a request.
   */
  readonly leaderTerm: Term;
  /**
   * Not 0 if etcd members may apply this request too. Where behaviour differs, etcd's is then used.
   * See `state/etcd-rules.ts`.
   */
  etcdMark: LogIndex;
  /** True in the cluster version that finishes a migration. */
  readonly endsEtcdRules: boolean;
  /**
   * In a member's attributes, the highest format level that it understands. In a checkpoint, the
   * cluster's new level. Otherwise 0. See `state/format-level.ts`.
   */
  readonly formatLevel: number;
  /** In a grant or a checkpoint, the lease's new deadline in Unix milliseconds. Otherwise 0. */
  readonly deadlineMs: number;
  /** In a checkpoint, an `InSyncChange` as JSON. Otherwise empty. */
  readonly inSync: string;
  /** Only on the member that proposes it. It is not encoded. */
  readonly reservation: Reservation | undefined;
}

/** The space that admission has set aside for a write. It is free once every holder has released it. */
export interface Reservation {
  retain(): void;
  release(): void;
}

type OwnFields = Partial<Pick<RaftRequest, "leaderTerm" | "endsEtcdRules" | "formatLevel" | "deadlineMs" | "inSync" | "reservation">>;

export function raftRequest<Kind extends RaftRequestKind>(
  kind: Kind,
  body: Bodies[Kind],
  { leaderTerm = 0, endsEtcdRules = false, formatLevel = 0, deadlineMs = 0, inSync = "", reservation }: OwnFields = {},
): RaftRequestOf<Kind> {
  return {
    kind,
    body,
    id: 0n,
    username: "",
    authRevision: 0,
    leaderTerm,
    etcdMark: 0,
    endsEtcdRules,
    formatLevel,
    deadlineMs,
    inSync,
    reservation,
  };
}

interface KindCodec {
  readonly kind: RaftRequestKind;
  readonly field: number;
  readonly type: api.MessageType<object>;
}

function codec<Kind extends RaftRequestKind>(kind: Kind, field: number, type: api.MessageType<Bodies[Kind]>): KindCodec {
  return { kind, field, type: type as unknown as api.MessageType<object> };
}

const CODECS: readonly KindCodec[] = [
  codec("put", 4, api.PutRequest),
  codec("delete-range", 5, api.DeleteRangeRequest),
  codec("txn", 6, api.TxnRequest),
  codec("compaction", 7, api.CompactionRequest),
  codec("lease-grant", 8, api.LeaseGrantRequest),
  codec("lease-revoke", 9, api.LeaseRevokeRequest),
  codec("alarm", 10, api.AlarmRequest),
  codec("lease-checkpoint", 11, api.LeaseCheckpointRequest),
  codec("auth-enable", 1000, api.AuthEnableRequest),
  codec("auth-disable", 1011, api.AuthDisableRequest),
  codec("authenticate", 1012, api.InternalAuthenticateRequest),
  codec("auth-status", 1013, api.AuthStatusRequest),
  codec("auth-user-add", 1100, api.AuthUserAddRequest),
  codec("auth-user-delete", 1101, api.AuthUserDeleteRequest),
  codec("auth-user-get", 1102, api.AuthUserGetRequest),
  codec("auth-user-change-password", 1103, api.AuthUserChangePasswordRequest),
  codec("auth-user-grant-role", 1104, api.AuthUserGrantRoleRequest),
  codec("auth-user-revoke-role", 1105, api.AuthUserRevokeRoleRequest),
  codec("auth-user-list", 1106, api.AuthUserListRequest),
  codec("auth-role-list", 1107, api.AuthRoleListRequest),
  codec("auth-role-add", 1200, api.AuthRoleAddRequest),
  codec("auth-role-delete", 1201, api.AuthRoleDeleteRequest),
  codec("auth-role-get", 1202, api.AuthRoleGetRequest),
  codec("auth-role-grant-permission", 1203, api.AuthRoleGrantPermissionRequest),
  codec("auth-role-revoke-permission", 1204, api.AuthRoleRevokePermissionRequest),
  codec("cluster-version-set", 1300, api.ClusterVersionSetRequest),
  codec("member-attributes-set", 1301, api.ClusterMemberAttrSetRequest),
  codec("downgrade-info-set", 1302, api.DowngradeInfoSetRequest),
];
const BY_KIND = new Map(CODECS.map((one) => [one.kind, one]));
const BY_FIELD = new Map(CODECS.map((one) => [one.field, one]));

const HEADER_FIELD = 100;

const LENGTH_DELIMITED = 2;

/** Entries leave the log in the order in which they came, so they can share memory. */
const scratch = new Writer(65_536);

/** The writer works back to front. */
export function encodeRaftRequest(request: RaftRequest): Uint8Array {
  const one = BY_KIND.get(request.kind) as KindCodec;
  scratch.reset();
  if (request.etcdMark !== 0) scratch.number(ETCD_RULES_FIELD * 8, request.etcdMark);
  else if (request.leaderTerm !== 0) scratch.number(LEADER_TERM_FIELD * 8, request.leaderTerm);
  if (request.endsEtcdRules) scratch.number(ENDS_ETCD_RULES_FIELD * 8, 1);
  if (request.formatLevel !== 0) scratch.number(FORMAT_LEVEL_FIELD * 8, request.formatLevel);
  if (request.deadlineMs !== 0) scratch.number(DEADLINE_FIELD * 8, request.deadlineMs);
  if (request.inSync !== "") scratch.string(IN_SYNC_FIELD * 8 + LENGTH_DELIMITED, request.inSync);
  const headerEnd = scratch.length;
  if (request.authRevision !== 0) scratch.number(3 * 8, request.authRevision);
  if (request.username !== "") scratch.string(2 * 8 + LENGTH_DELIMITED, request.username);
  scratch.bigint(1 * 8, request.id);
  scratch.close(HEADER_FIELD * 8 + LENGTH_DELIMITED, headerEnd);
  const bodyEnd = scratch.length;
  one.type.encodeTo(scratch, request.body);
  scratch.close(one.field * 8 + LENGTH_DELIMITED, bodyEnd);
  return scratch.take();
}

/** @throws ProtoDecodeError, also for a request that this version does not know. */
export function decodeRaftRequest(bytes: Uint8Array): RaftRequest {
  const reader = new Reader(bytes);
  const end = bytes.length;
  let id = 0n;
  let username = "";
  let authRevision = 0;
  let leaderTerm = 0;
  let etcdMark = 0;
  let endsEtcdRules = false;
  let formatLevel = 0;
  let deadlineMs = 0;
  let inSync = "";
  let kind: RaftRequestKind | undefined;
  let body: object | undefined;
  while (reader.pos < end) {
    const tag = reader.tag(end);
    const field = tag >>> 3;
    const one = BY_FIELD.get(field);
    if (one !== undefined && (tag & 7) === LENGTH_DELIMITED) {
      kind = one.kind;
      body = one.type.decode(reader.view(end));
    } else if (field === HEADER_FIELD && (tag & 7) === LENGTH_DELIMITED) {
      const header = api.RequestHeader.decode(reader.view(end));
      id = header.id;
      username = header.username;
      authRevision = header.authRevision;
    } else if (tag === LEADER_TERM_FIELD * 8) {
      leaderTerm = reader.counterUnsigned(end);
    } else if (tag === ETCD_RULES_FIELD * 8) {
      etcdMark = reader.counterUnsigned(end);
    } else if (tag === ENDS_ETCD_RULES_FIELD * 8) {
      endsEtcdRules = reader.bool(end);
    } else if (tag === FORMAT_LEVEL_FIELD * 8) {
      formatLevel = reader.counterUnsigned(end);
    } else if (tag === DEADLINE_FIELD * 8) {
      deadlineMs = reader.counterUnsigned(end);
    } else if (tag === IN_SYNC_FIELD * 8 + LENGTH_DELIMITED) {
      inSync = reader.string(end);
    } else {
      reader.skip(tag, end);
    }
  }
  if (kind === undefined || body === undefined) throw new api.ProtoDecodeError("invalid-wire-format");
  return {
    kind,
    body,
    id,
    username,
    authRevision,
    leaderTerm,
    etcdMark,
    endsEtcdRules,
    formatLevel,
    deadlineMs,
    inSync,
  } as RaftRequest;
}

/** The lease that an encoded request grants or revokes. Skips the body of every other request. */
export function leaseChangedBy(bytes: Uint8Array): LeaseId | undefined {
  const reader = new Reader(bytes);
  const end = bytes.length;
  while (reader.pos < end) {
    const tag = reader.tag(end);
    const kind = (tag & 7) === LENGTH_DELIMITED ? BY_FIELD.get(tag >>> 3)?.kind : undefined;
    if (kind === "lease-grant") return api.LeaseGrantRequest.decode(reader.view(end)).id as LeaseId;
    if (kind === "lease-revoke") return api.LeaseRevokeRequest.decode(reader.view(end)).id as LeaseId;
    if (kind !== undefined) return undefined;
    reader.skip(tag, end);
  }
  return undefined;
}

/** Thin wrappers around the Cluster, Maintenance and Auth services. IDs are bigints. */

import * as api from "../api/index.ts";
import { concatBytes, utf8Bytes } from "../base/bytes/bytes.ts";
import type { LimitSetting } from "../layouts/prefix-limit.ts";
import { type CallOptions, Deadline } from "./deadline.ts";
import { InvalidUseError } from "./errors.ts";
import { describe, type MemberInput, memberIds, stringifiableCopy } from "./ids.ts";
import { SELECTION_NAMES } from "./kv/call-options.ts";
import { mayBeFolder, requireSelection } from "./kv/missing-selection.ts";
import { CALL_NAMES, choice, FLAG, OptionNames, type Values } from "./option-names.ts";
import { type UsageReport, usageReportOf } from "./prefix-usage.ts";
import type { Caller } from "./transports/retrying-caller.ts";
import { isBytes, type KeyRange, type KeySelection } from "./values/coding.ts";

/** Options for calls that apply to a single member. */
export interface MemberCallOptions extends CallOptions {
  /** One of the client's endpoints. Default: the next one in round-robin order. */
  readonly endpoint?: string | undefined;
}

export interface UsageOptions extends MemberCallOptions {
  /** How many of the largest folders and keys to list, up to 1,000. Default 20. */
  readonly limit?: number | undefined;
  /** Reads the member's own state, without a quorum. */
  readonly serializable?: boolean | undefined;
}

type Unary = <Request extends object, Response extends object>(
  method: api.MethodDescriptor<Request, Response>,
  request: Request,
  options: MemberCallOptions | undefined,
  kind: "read" | "write",
  names?: Pick<OptionNames<unknown>, "check">,
) => Promise<Response>;

const MEMBER_CALL_NAMES = { endpoint: true, ...CALL_NAMES } as const;
const MEMBER_CALL_OPTIONS = new OptionNames<MemberCallOptions>(MEMBER_CALL_NAMES);
const MEMBERS_OPTIONS = new OptionNames<MemberCallOptions & { linearizable: boolean }>({ linearizable: FLAG, ...MEMBER_CALL_NAMES });
const HASH_OPTIONS = new OptionNames<MemberCallOptions & { revision: number }>({ revision: true, ...MEMBER_CALL_NAMES });
const POSITIVE: Values = { expected: "a positive integer", includes: (value) => Number.isSafeInteger(value) && (value as number) > 0 };
const USAGE_OPTIONS = new OptionNames<UsageOptions>({ limit: POSITIVE, serializable: FLAG, ...MEMBER_CALL_NAMES });
const LIMIT_FIELDS = new OptionNames<LimitSetting>({ bytes: POSITIVE, keys: POSITIVE, separate: FLAG });
/** `addMember` also takes an entry of `members()`, whose other fields the cluster assigns. */
const MEMBER_FIELDS = new OptionNames<api.Member>({ peerUrls: true, isLearner: FLAG, id: true, name: true, clientUrls: true });
const PERMISSION_FIELDS = new OptionNames<KeyChoice & { type: string }>({
  key: true,
  type: choice(["READ", "WRITE", "READWRITE"]),
  ...SELECTION_NAMES,
});

function unaryOf(caller: Caller): Unary {
  return async (method, request, options, kind, names = MEMBER_CALL_OPTIONS) => {
    names.check(method.name, options);
    const response =
      options?.endpoint === undefined
        ? caller.unary(method, request, options, kind)
        : caller.unaryAt(options.endpoint, method, request, options);
    return stringifiableCopy(await response);
  };
}

/** The member list decides whether a short string of digits is hexadecimal or decimal. */
async function memberId(unary: Unary, member: MemberInput, options: CallOptions | undefined): Promise<bigint> {
  const ids = memberIds(member);
  if (ids.length === 1) return ids[0];
  const { members } = await unary(api.ClusterService.memberList, { linearizable: false }, options, "read");
  return ids.find((id) => members.some((one) => one.id === id)) ?? ids[0];
}

/** Lists and changes the cluster's members. */
export class ClusterClient {
  readonly #unary: Unary;

  /** @internal */
  constructor(caller: Caller) {
    this.#unary = unaryOf(caller);
  }

  /** @param options.linearizable whether a quorum must confirm the list. Default true. */
  async members(options?: MemberCallOptions & { readonly linearizable?: boolean }): Promise<readonly api.Member[]> {
    const request = { linearizable: options?.linearizable ?? true };
    return (await this.#unary(api.ClusterService.memberList, request, options, "read", MEMBERS_OPTIONS)).members;
  }

  async addMember(member: { peerUrls: readonly string[]; isLearner?: boolean }, options?: CallOptions): Promise<api.MemberAddResponse> {
    MEMBER_FIELDS.check("addMember", member);
    const request = { peerUrls: [...member.peerUrls], isLearner: member.isLearner ?? false };
    return this.#unary(api.ClusterService.memberAdd, request, options, "write");
  }

  async removeMember(member: MemberInput, options?: CallOptions): Promise<api.MemberRemoveResponse> {
    const id = await memberId(this.#unary, member, options);
    return this.#unary(api.ClusterService.memberRemove, { id }, options, "write");
  }

  async updateMember(member: MemberInput, peerUrls: readonly string[], options?: CallOptions): Promise<api.MemberUpdateResponse> {
    const id = await memberId(this.#unary, member, options);
    return this.#unary(api.ClusterService.memberUpdate, { id, peerUrls: [...peerUrls] }, options, "write");
  }

  /** Promotes a learner to a voting member. */
  async promoteMember(member: MemberInput, options?: CallOptions): Promise<api.MemberPromoteResponse> {
    const id = await memberId(this.#unary, member, options);
    return this.#unary(api.ClusterService.memberPromote, { id }, options, "write");
  }
}

export type AlarmName = "NOSPACE" | "CORRUPT";

export class MaintenanceClient {
  readonly #caller: Caller;
  readonly #unary: Unary;
  readonly #namespace: Uint8Array;

  /** @internal */
  constructor(caller: Caller, namespace: Uint8Array) {
    this.#caller = caller;
    this.#unary = unaryOf(caller);
    this.#namespace = namespace;
  }

  /**
   * Measures the space of the keys with a prefix, which is relative to the client's namespace. It
   * covers the keys that the user may read. etcd does not have this call.
   */
  async usage(prefix: string | Uint8Array = "", options?: UsageOptions): Promise<UsageReport> {
    const request = {
      prefix: this.#absolute(prefix),
      limit: options?.limit ?? 0,
      serializable: options?.serializable ?? false,
      limitsOnly: false,
    };
    return usageReportOf(await this.#unary(api.DiagnosticsService.usage, request, options, "read", USAGE_OPTIONS), this.#namespace);
  }

  /**
   * Replaces the limit of a prefix, which is relative to the client's namespace. A write beyond it
   * fails with the reason `prefix-limit`. With authentication, this needs the root role. etcd stores
   * the limit, but does not enforce it.
   */
  async setLimit(prefix: string | Uint8Array, limit: LimitSetting, options?: CallOptions): Promise<void> {
    LIMIT_FIELDS.check("setLimit", limit);
    if ((limit?.bytes ?? limit?.keys) === undefined) throw new InvalidUseError("setLimit needs bytes, keys or both");
    await this.#unary(api.KvService.txn, api.setLimitRequest(this.#absolute(prefix), limit), options, "write");
  }

  /** Returns whether the prefix had a limit. */
  async removeLimit(prefix: string | Uint8Array, options?: CallOptions): Promise<boolean> {
    const { responses } = await this.#unary(api.KvService.txn, api.removeLimitRequest(this.#absolute(prefix)), options, "write");
    return responses[0]?.responseDeleteRange?.deleted === 1;
  }

  #absolute(prefix: string | Uint8Array): Uint8Array {
    if (typeof prefix !== "string" && !isBytes(prefix))
      throw new InvalidUseError(`a prefix must be a string or bytes, not ${describe(prefix)}`);
    return concatBytes([this.#namespace, typeof prefix === "string" ? utf8Bytes(prefix) : prefix]);
  }

  status(options?: MemberCallOptions): Promise<api.StatusResponse> {
    return this.#unary(api.MaintenanceService.status, {}, options, "read");
  }

  async alarms(options?: CallOptions): Promise<readonly api.AlarmMember[]> {
    const request = { action: api.AlarmAction.GET, memberId: 0n, alarm: api.AlarmType.NONE };
    return (await this.#unary(api.MaintenanceService.alarm, request, options, "read")).alarms;
  }

  /** Clears an alarm, given by name or as {@link alarms} returned it. */
  async disarm(
    alarm: { memberId: bigint | string; alarm: AlarmName | number },
    options?: CallOptions,
  ): Promise<readonly api.AlarmMember[]> {
    const type = typeof alarm.alarm === "number" ? alarm.alarm : api.AlarmType[alarm.alarm];
    if (type === undefined) throw new InvalidUseError(`alarm must be "NOSPACE" or "CORRUPT", not ${alarm.alarm}`);
    const request = { action: api.AlarmAction.DEACTIVATE, memberId: await memberId(this.#unary, alarm.memberId, options), alarm: type };
    return (await this.#unary(api.MaintenanceService.alarm, request, options, "write")).alarms;
  }

  /** Defragments one member. The member blocks while it runs. */
  async defragment(options?: MemberCallOptions): Promise<void> {
    await this.#unary(api.MaintenanceService.defragment, {}, options, "write");
  }

  /** @param options.revision the revision to hash. If 0 or absent, the current one. */
  hashKv(options?: MemberCallOptions & { readonly revision?: number }): Promise<api.HashKVResponse> {
    return this.#unary(api.MaintenanceService.hashKv, { revision: options?.revision ?? 0 }, options, "read", HASH_OPTIONS);
  }

  /** Transfers leadership. The request must go to the leader, so select it with `endpoint`. */
  async moveLeader(target: MemberInput, options?: MemberCallOptions): Promise<void> {
    const targetId = await memberId(this.#unary, target, options);
    await this.#unary(api.MaintenanceService.moveLeader, { targetId }, options, "write");
  }

  /** Streams a backup of one member in chunks. The last 32 bytes are the SHA-256 of the rest. */
  async *snapshot(options?: MemberCallOptions): AsyncGenerator<Uint8Array, void, undefined> {
    MEMBER_CALL_OPTIONS.check("snapshot", options);
    const caller = this.#caller;
    const channel = options?.endpoint === undefined ? caller.endpoints.pick().channel : caller.endpoints.named(options.endpoint);
    const deadline = new Deadline(caller.clock, options?.timeoutMs ?? 0, options?.signal, caller.closing);
    try {
      const context = await caller.context(deadline, options);
      for await (const { blob } of channel.stream(api.MaintenanceService.snapshot, {}, context)) yield blob;
    } catch (error) {
      throw deadline.error ?? error;
    } finally {
      deadline.done();
    }
  }
}

export type PermissionName = "READ" | "WRITE" | "READWRITE";

/** The key or key range of a permission. */
export interface KeyChoice extends KeySelection {
  readonly key: string | Uint8Array;
}

/** Manages users and roles, and enables or disables authentication. */
export class AuthClient {
  readonly #unary: Unary;
  readonly #range: (keys: KeyChoice) => KeyRange;

  /** @internal */
  constructor(caller: Caller, range: (keys: KeyChoice) => KeyRange) {
    this.#unary = unaryOf(caller);
    this.#range = range;
  }

  status(options?: CallOptions): Promise<api.AuthStatusResponse> {
    return this.#unary(api.AuthService.authStatus, {}, options, "read");
  }

  async enable(options?: CallOptions): Promise<void> {
    await this.#unary(api.AuthService.authEnable, {}, options, "write");
  }

  async disable(options?: CallOptions): Promise<void> {
    await this.#unary(api.AuthService.authDisable, {}, options, "write");
  }

  /** A user without a password can authenticate only with a client certificate. */
  async addUser(name: string, password: string | undefined, options?: CallOptions): Promise<void> {
    const request = api.AuthUserAddRequest.create({
      name,
      password: password ?? "",
      options: api.UserAddOptions.create({ noPassword: password === undefined }),
    });
    await this.#unary(api.AuthService.userAdd, request, options, "write");
  }

  async deleteUser(name: string, options?: CallOptions): Promise<void> {
    await this.#unary(api.AuthService.userDelete, { name }, options, "write");
  }

  async changePassword(name: string, password: string, options?: CallOptions): Promise<void> {
    await this.#unary(api.AuthService.userChangePassword, api.AuthUserChangePasswordRequest.create({ name, password }), options, "write");
  }

  async rolesOf(user: string, options?: CallOptions): Promise<readonly string[]> {
    return (await this.#unary(api.AuthService.userGet, { name: user }, options, "read")).roles;
  }

  async users(options?: CallOptions): Promise<readonly string[]> {
    return (await this.#unary(api.AuthService.userList, {}, options, "read")).users;
  }

  async grantRole(user: string, role: string, options?: CallOptions): Promise<void> {
    await this.#unary(api.AuthService.userGrantRole, { user, role }, options, "write");
  }

  async revokeRole(user: string, role: string, options?: CallOptions): Promise<void> {
    await this.#unary(api.AuthService.userRevokeRole, { name: user, role }, options, "write");
  }

  async addRole(name: string, options?: CallOptions): Promise<void> {
    await this.#unary(api.AuthService.roleAdd, { name }, options, "write");
  }

  async deleteRole(role: string, options?: CallOptions): Promise<void> {
    await this.#unary(api.AuthService.roleDelete, { role }, options, "write");
  }

  async permissionsOf(role: string, options?: CallOptions): Promise<readonly api.Permission[]> {
    return (await this.#unary(api.AuthService.roleGet, { role }, options, "read")).perm;
  }

  async roles(options?: CallOptions): Promise<readonly string[]> {
    return (await this.#unary(api.AuthService.roleList, {}, options, "read")).roles;
  }

  /**
   * Keys are relative to the client's namespace, if it has one. An entry of {@link permissionsOf}
   * is used as it is.
   */
  async grantPermission(
    role: string,
    permission: (KeyChoice & { readonly type: PermissionName }) | api.Permission,
    options?: CallOptions,
  ): Promise<void> {
    if (!("permType" in permission) && mayBeFolder(permission.key, permission))
      requireSelection("grantPermission", permission.key, permission);
    const permType = "permType" in permission ? permission.permType : api.PermissionType[permission.type];
    const perm = api.Permission.create({ permType, ...this.#rangeOf("grantPermission", permission) });
    await this.#unary(api.AuthService.roleGrantPermission, { name: role, perm }, options, "write");
  }

  /** The key range must be exactly the one that was granted. */
  async revokePermission(role: string, permission: KeyChoice | api.Permission, options?: CallOptions): Promise<void> {
    await this.#unary(api.AuthService.roleRevokePermission, { role, ...this.#rangeOf("revokePermission", permission) }, options, "write");
  }

  #rangeOf(call: string, permission: KeyChoice | api.Permission): KeyRange {
    if ("permType" in permission) return { key: permission.key, rangeEnd: permission.rangeEnd };
    PERMISSION_FIELDS.check(call, permission);
    return this.#range(permission);
  }
}

import * as api from "../../api/index.ts";
import { rpcError } from "../../api/rpc-errors.ts";
import { checkPassword, impossibleHash, newSalt, type PasswordHasher, type TokenProvider } from "../../auth/index.ts";
import type { AnySignal } from "../../base/async/abort-listeners.ts";
import { signalOf } from "../../base/async/abort-listeners.ts";
import { base64Text, utf8Bytes } from "../../base/bytes/bytes.ts";
import type { Random } from "../../base/random.ts";
import { CallDeadline } from "../calls/call-deadline.ts";
import type { AuthService, CallContext } from "../calls/services.contract.ts";
import { type RaftRequest, type RaftRequestOf, raftRequest } from "../consensus/raft-request.ts";
import type { AuthRequestKind, AuthResults } from "../state/apply-auth.ts";
import type { Applied } from "../state/state-machine.ts";
import type { ServiceCore } from "./core.ts";

/** The parts of the member that this service uses. */
export type AuthCore = Pick<
  ServiceCore,
  "access" | "state" | "byEtcdRules" | "requireServing" | "linearizable" | "propose" | "clock" | "logger" | "header" | "space"
>;

/** Many clients may log in together, so the wait for a hash may exceed the request timeout. */
const HASHING_TIMEOUT_MS = 120_000;
/** The name in a failed login comes from an unauthenticated client. */
const LOGGED_NAME_LENGTH_MAX = 256;
const GROWING: ReadonlySet<AuthRequestKind> = new Set(["auth-user-add", "auth-role-add", "auth-role-grant-permission"]);

export interface AuthDependencies {
  readonly passwords: PasswordHasher;
  readonly tokens: TokenProvider<AnySignal>;
  readonly random: Random;
  readonly bcryptCost: number;
}

/**
 * The Auth service. Every request goes through the log, including reads. A plaintext password is
 * passed only to the hasher: it is never replicated, sent to a peer or logged.
 */
export function createAuthService(core: AuthCore, deps: AuthDependencies): AuthService {
  const { passwords, tokens, random, bcryptCost } = deps;

  /** Replicates, and gives the header's revision beside what applying it gave. */
  function propose<Kind extends AuthRequestKind>(request: RaftRequestOf<Kind>, context: CallContext): Promise<Applied<AuthResults[Kind]>> {
    return core.propose<Applied<AuthResults[Kind]>>(request as RaftRequest, context);
  }

  /** For changes whose response has only a header. */
  async function change(request: RaftRequestOf<AuthRequestKind>, context: CallContext): Promise<{ header: api.ResponseHeader }> {
    core.requireServing(context);
    if (GROWING.has(request.kind)) core.space.checkRecord();
    const { revision } = await propose(request, context);
    return { header: core.header(revision) };
  }

  async function authStatus(request: api.AuthStatusRequest, context: CallContext): Promise<api.AuthStatusResponse> {
    core.requireServing(context);
    const { response, revision } = await propose(raftRequest("auth-status", request), context);
    return api.AuthStatusResponse.create({ header: core.header(revision), ...response });
  }

  async function authenticate(request: api.AuthenticateRequest, context: CallContext): Promise<api.AuthenticateResponse> {
    core.requireServing(context);
    const barrier = core.linearizable(signalOf(context));
    if (barrier !== undefined) await barrier;
    return within(context, (signal) => logIn(request, signal));
  }

  async function logIn({ name, password }: api.AuthenticateRequest, signal: AbortSignal): Promise<api.AuthenticateResponse> {
    for (;;) {
      const checked = core.state.auth.revision;
      await checkLogin(name, password, signal);
      const { secret, replicated } = tokens.prepare();
      const isPlain = core.byEtcdRules;
      const body = api.InternalAuthenticateRequest.create({ name, simpleToken: isPlain ? secret : replicated });
      // A login needs no identity, so any token sent with it is ignored.
      const { response, revision } = await propose(raftRequest("authenticate", body), { signal });
      // The password may have changed between the check and the apply. If so, check again.
      if (response.revision !== checked) continue;
      // If etcd's rules began or ended meanwhile, no member would accept the token.
      if (response.isPlain !== isPlain || (isPlain && !core.state.etcdRules)) continue;
      return api.AuthenticateResponse.create({ header: core.header(revision), token: await tokens.issue(response, secret) });
    }
  }

  /** @throws auth-not-enabled, or auth-failed, which does not reveal whether the user exists */
  async function checkLogin(name: string, password: string, signal: AbortSignal): Promise<void> {
    const { auth } = core.state;
    if (!auth.enabled) throw rpcError("auth-not-enabled");
    const record = auth.passwordOf(name);
    // Do the same work for an unknown user as for a wrong password, to avoid a timing leak.
    const hash = record === undefined || record.hash === "" ? impossibleHash(bcryptCost) : record.hash;
    const fits = await passwords.verify(password, hash, signal);
    if (record !== undefined && !record.noPassword && fits) return;
    const reason = record === undefined ? "unknown user" : record.noPassword ? "user has no password" : "invalid password";
    core.logger.warn({ "user-name": name.slice(0, LOGGED_NAME_LENGTH_MAX), reason }, "invalid authentication was requested");
    throw rpcError("auth-failed");
  }

  /** Hashes a new password for replication. @throws password-too-long, permission errors */
  async function hashNew(password: string, context: CallContext): Promise<string> {
    checkPassword(password);
    await requireLikelyRoot(context);
    const hash = await within(context, (signal) => passwords.hash(password, newSalt(random, bcryptCost), signal));
    return base64Text(utf8Bytes(hash));
  }

  /**
   * Hashing is expensive, so only root may trigger it. The authoritative check happens at apply
   * time. A lagging member catches up and checks again before it rejects the caller.
   */
  async function requireLikelyRoot(context: CallContext): Promise<void> {
    const caller = await core.access.identify(context);
    const username = caller?.username ?? "";
    if (core.state.auth.adminError(username) === undefined) return;
    const barrier = core.linearizable(signalOf(context));
    if (barrier !== undefined) await barrier;
    core.state.auth.requireAdmin(username);
  }

  /** Runs `work` until the hashing timeout or the caller's cancellation. */
  async function within<Result>(context: CallContext, work: (signal: AbortSignal) => Promise<Result>): Promise<Result> {
    const deadline = new CallDeadline(core.clock, HASHING_TIMEOUT_MS, signalOf(context));
    try {
      return await work(deadline.signal);
    } finally {
      deadline.done();
    }
  }

  async function userAdd(request: api.AuthUserAddRequest, context: CallContext): Promise<api.AuthUserAddResponse> {
    core.requireServing(context);
    const noPassword = request.options?.noPassword === true;
    const hashedPassword = noPassword ? "" : await hashNew(request.password, context);
    const body = api.AuthUserAddRequest.create({ name: request.name, options: request.options, hashedPassword });
    return api.AuthUserAddResponse.create(await change(raftRequest("auth-user-add", body), context));
  }

  async function userChangePassword(
    request: api.AuthUserChangePasswordRequest,
    context: CallContext,
  ): Promise<api.AuthUserChangePasswordResponse> {
    core.requireServing(context);
    // Sic: an empty password is not hashed, and a hash given instead of one is taken as it is.
    const hashedPassword = request.password === "" ? request.hashedPassword : await hashNew(request.password, context);
    const body = api.AuthUserChangePasswordRequest.create({ name: request.name, hashedPassword });
    return api.AuthUserChangePasswordResponse.create(await change(raftRequest("auth-user-change-password", body), context));
  }

  async function userGet(request: api.AuthUserGetRequest, context: CallContext): Promise<api.AuthUserGetResponse> {
    core.requireServing(context);
    const { response, revision } = await propose(raftRequest("auth-user-get", request), context);
    return api.AuthUserGetResponse.create({ header: core.header(revision), roles: [...response] });
  }

  async function userList(request: api.AuthUserListRequest, context: CallContext): Promise<api.AuthUserListResponse> {
    core.requireServing(context);
    const { response, revision } = await propose(raftRequest("auth-user-list", request), context);
    return api.AuthUserListResponse.create({ header: core.header(revision), users: [...response] });
  }

  async function roleGet(request: api.AuthRoleGetRequest, context: CallContext): Promise<api.AuthRoleGetResponse> {
    core.requireServing(context);
    const { response, revision } = await propose(raftRequest("auth-role-get", request), context);
    return api.AuthRoleGetResponse.create({ header: core.header(revision), perm: [...response] });
  }

  async function roleList(request: api.AuthRoleListRequest, context: CallContext): Promise<api.AuthRoleListResponse> {
    core.requireServing(context);
    const { response, revision } = await propose(raftRequest("auth-role-list", request), context);
    return api.AuthRoleListResponse.create({ header: core.header(revision), roles: [...response] });
  }

  /**
   * Invariant: after a successful grant, the role has no other type for that range.
   *
   * A grant entry can leave the former type in place (`AuthStore.grantPermission`, etcd#21845). A
   * revocation removes all types, so the member then proposes one, and the grant again. etcd
   * applies those entries identically, and stored logs replay alike, unlike with a corrected grant.
   */
  async function roleGrantPermission(
    request: api.AuthRoleGrantPermissionRequest,
    context: CallContext,
  ): Promise<api.AuthRoleGrantPermissionResponse> {
    const response = api.AuthRoleGrantPermissionResponse.create(await change(raftRequest("auth-role-grant-permission", request), context));
    const { name, perm } = request;
    if (perm === undefined || core.state.auth.typesOn(name, perm).size <= 1) return response;
    // A caller that hangs up must not stop this between the revocation and the grant.
    const lasting: CallContext = { ...(await core.access.outlastingToken(context)), signal: undefined };
    const revocation = api.AuthRoleRevokePermissionRequest.create({ role: name, key: perm.key, rangeEnd: perm.rangeEnd });
    const grant = (): Promise<unknown> => propose(raftRequest("auth-role-grant-permission", request), lasting);
    // Proposed together, they normally share a batch, and no request sees the role without the range.
    const [revoked, granted] = await Promise.allSettled([
      propose(raftRequest("auth-role-revoke-permission", revocation), lasting),
      grant(),
    ]);
    // After a leader change, the log may have them in the other order.
    if (granted.status === "rejected" || core.state.auth.typesOn(name, perm).size === 0) await grant();
    if (revoked.status === "rejected" && (revoked.reason as api.RpcError).reason !== "permission-not-granted") throw revoked.reason;
    return response;
  }

  return {
    authEnable: async (request, context) => api.AuthEnableResponse.create(await change(raftRequest("auth-enable", request), context)),
    authDisable: async (request, context) => api.AuthDisableResponse.create(await change(raftRequest("auth-disable", request), context)),
    authStatus,
    authenticate,
    userAdd,
    userGet,
    userList,
    userDelete: async (request, context) =>
      api.AuthUserDeleteResponse.create(await change(raftRequest("auth-user-delete", request), context)),
    userChangePassword,
    userGrantRole: async (request, context) =>
      api.AuthUserGrantRoleResponse.create(await change(raftRequest("auth-user-grant-role", request), context)),
    userRevokeRole: async (request, context) =>
      api.AuthUserRevokeRoleResponse.create(await change(raftRequest("auth-user-revoke-role", request), context)),
    roleAdd: async (request, context) => api.AuthRoleAddResponse.create(await change(raftRequest("auth-role-add", request), context)),
    roleGet,
    roleList,
    roleDelete: async (request, context) =>
      api.AuthRoleDeleteResponse.create(await change(raftRequest("auth-role-delete", request), context)),
    roleGrantPermission,
    roleRevokePermission: async (request, context) =>
      api.AuthRoleRevokePermissionResponse.create(await change(raftRequest("auth-role-revoke-permission", request), context)),
  };
}

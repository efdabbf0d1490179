/**
 * The RBAC state: users, roles, their permissions, and whether authentication is enabled. It is
 * replicated: only applied entries change it, and it is equal on every member.
 * docs/reference/semantics.md has the rules. Tokens are local to each member (simple-tokens.ts,
 * jwt-tokens.ts).
 */

import {
  type AuthRoleGrantPermissionRequest,
  type AuthRoleRevokePermissionRequest,
  type AuthUserAddRequest,
  Permission,
  PermissionType,
  Role,
  type RpcError,
  rpcError,
  User,
  UserAddOptions,
} from "../api/index.ts";
import {
  base64BytesLenient,
  compareBytes,
  copyBytes,
  EMPTY_BYTES,
  equalBytes,
  keyStringOf,
  utf8Bytes,
  utf8Text,
} from "../base/bytes/bytes.ts";
import { endOf } from "../base/bytes/range-end.ts";
import { TextMap } from "../base/collections/text-map.ts";
import type { Revision } from "../base/ids.ts";
import type { BackendBatch, BackendRow } from "../storage/backend/backend.ts";
import { type AuthImage, FIRST_AUTH_REVISION, readAuthRows, roleRow, roleRowKey, switchRow, userRow, userRowKey } from "./auth-rows.ts";
import { type KeyInterval, pointInterval } from "./key-intervals.ts";
import { byBytes, NameList } from "./name-list.ts";
import { Permissions } from "./permissions.ts";

/**
 * The name of the user that must exist to enable authentication, and of the role with all
 * permissions.
 */
export const ROOT = "root";

/** The caller, and the auth revision at which it was authenticated. */
export interface Identity {
  readonly username: string;
  /** 0 means anonymous, even if there is a name. */
  readonly revision: Revision;
}

/** A user's login settings. */
export interface PasswordRecord {
  /** The bcrypt hash. If empty, no password matches. */
  readonly hash: string;
  /** The user can authenticate only with a client certificate. */
  readonly noPassword: boolean;
}

interface UserEntry {
  readonly name: string;
  /** The bcrypt hash as bytes. */
  password: Uint8Array;
  readonly noPassword: boolean;
  /**
   * In byte order. Deleted roles are removed, but `root` may be listed without existing as a role.
   */
  roles: readonly string[];
  /** Computed on first use, and valid for one auth revision. */
  cached: { readonly revision: Revision; readonly permissions: Permissions } | undefined;
}

interface RoleEntry {
  readonly name: string;
  /** Ordered by key; several with the same key in the order in which they were granted. */
  permissions: readonly Permission[];
}

const ANONYMOUS = Permissions.nothing("user-empty");
const OUTDATED = Permissions.nothing("auth-old-revision");
const UNKNOWN_USER = Permissions.nothing("permission-denied");

/** What etcd shows for the role root, whatever was granted to it. */
const ROOT_PERMISSION = Permission.create({ permType: PermissionType.READWRITE, rangeEnd: Uint8Array.of(0) });

export class AuthStore {
  #enabled = false;
  #revision: Revision = FIRST_AUTH_REVISION;
  readonly #users = new TextMap<string, UserEntry>();
  readonly #roles = new TextMap<string, RoleEntry>();
  readonly #userNames = new NameList();
  readonly #roleNames = new NameList();

  /** Loads the stored rows. @throws CorruptAuthRowError */
  static open(rows: Iterable<BackendRow>): AuthStore {
    const store = new AuthStore();
    const image = readAuthRows(rows);
    store.#enabled = image.enabled;
    store.#revision = image.revision;
    for (const user of image.users) {
      const name = utf8Text(user.name);
      const noPassword = user.options?.noPassword === true;
      store.#userNames.add(name);
      store.#users.set(name, { name, password: user.password, noPassword, roles: [...user.roles].sort(byBytes), cached: undefined });
    }
    for (const role of image.roles) {
      const name = utf8Text(role.name);
      const permissions = role.keyPermission.map(ownPermission).sort(byKey);
      store.#roleNames.add(name);
      store.#roles.set(name, { name, permissions });
    }
    return store;
  }

  get enabled(): boolean {
    return this.#enabled;
  }

  /**
   * Starts at 1 and increases with each change. Enabling authentication does not count as a change.
   */
  get revision(): Revision {
    return this.#revision;
  }

  // -- authorization --

  /**
   * The key permissions of a user who was authenticated at `revision`. This never throws. The
   * checks of the result do, so a request that touches no key needs no identity.
   */
  userPermissions(username: string, revision: Revision): Permissions {
    if (!this.#enabled) return Permissions.everything;
    if (revision === 0) return ANONYMOUS;
    if (revision < this.#revision) return OUTDATED;
    const user = this.#users.get(username);
    if (user === undefined) return UNKNOWN_USER;
    if (user.cached?.revision !== this.#revision)
      user.cached = { revision: this.#revision, permissions: this.#permissionsOfRoles(user.roles) };
    return user.cached.permissions;
  }

  /**
   * Like `userPermissions`, for lease calls. Here root is recognized by name alone, so an outdated
   * token is accepted. (etcd checks for root first, without looking at the revision.)
   */
  leasePermissions(username: string, revision: Revision): Permissions {
    return this.adminError(username) === undefined ? Permissions.everything : this.userPermissions(username, revision);
  }

  #permissionsOfRoles(roles: readonly string[]): Permissions {
    if (roles.includes(ROOT)) return Permissions.everything;
    const read: KeyInterval[] = [];
    const write: KeyInterval[] = [];
    for (const name of roles) {
      for (const { permType, key, rangeEnd } of this.#roles.get(name)?.permissions ?? []) {
        const start = keyStringOf(key);
        const interval = rangeEnd.length === 0 ? pointInterval(start) : { start, end: endOf(rangeEnd) };
        // Types with unknown numbers are kept, but allow nothing.
        if (permType === PermissionType.READ || permType === PermissionType.READWRITE) read.push(interval);
        if (permType === PermissionType.WRITE || permType === PermissionType.READWRITE) write.push(interval);
      }
    }
    return Permissions.of(read, write);
  }

  /**
   * Why the user is not an administrator: user-empty, user-not-found or permission-denied.
   * Undefined if the user is one, or if authentication is disabled.
   */
  adminError(username: string): RpcError | undefined {
    if (!this.#enabled) return undefined;
    if (username === "") return rpcError("user-empty");
    const user = this.#users.get(username);
    if (user === undefined) return rpcError("user-not-found");
    return user.roles.includes(ROOT) ? undefined : rpcError("permission-denied");
  }

  /** @throws RpcError from {@link adminError} */
  requireAdmin(username: string): void {
    const refusal = this.adminError(username);
    if (refusal !== undefined) throw refusal;
  }

  hasUser(username: string): boolean {
    return this.#users.has(username);
  }

  /** The user's login settings, or undefined if there is no such user. */
  passwordOf(username: string): PasswordRecord | undefined {
    const user = this.#users.get(username);
    return user === undefined ? undefined : { hash: utf8Text(user.password), noPassword: user.noPassword };
  }

  /** The users that `later` lacks, or has with another password hash. */
  usersChangedIn(later: AuthStore): string[] {
    return [...this.#users.keys()].filter((name) => this.passwordOf(name)?.hash !== later.passwordOf(name)?.hash);
  }

  /**
   * Checks that the user can get a token, apart from the password. @throws auth-not-enabled,
   * auth-failed
   */
  requireLogin(username: string): void {
    if (!this.#enabled) throw rpcError("auth-not-enabled");
    const user = this.#users.get(username);
    if (user === undefined || user.noPassword) throw rpcError("auth-failed");
  }

  userHasRole(username: string, role: string): boolean {
    return this.#users.get(username)?.roles.includes(role) === true;
  }

  // -- enabling and disabling --

  /** Does nothing when it is on. @throws root-user-not-exist, root-role-not-exist */
  enable(batch: BackendBatch): void {
    if (this.#enabled) return;
    const root = this.#users.get(ROOT);
    if (root === undefined) throw rpcError("root-user-not-exist");
    if (!root.roles.includes(ROOT)) throw rpcError("root-role-not-exist");
    this.#enabled = true;
    put(batch, switchRow(this));
  }

  /** False when it was off already. */
  disable(batch: BackendBatch): boolean {
    if (!this.#enabled) return false;
    this.#enabled = false;
    this.#changed(batch);
    return true;
  }

  // -- users --

  /**
   * Uses only the hashed password and ignores a plaintext one. @throws user-empty,
   * user-already-exists, no-password-user for an unreadable hash
   */
  addUser(request: AuthUserAddRequest, batch: BackendBatch): void {
    const { name } = request;
    if (name === "") throw rpcError("user-empty");
    if (this.#users.has(name)) throw rpcError("user-already-exists");
    const noPassword = request.options?.noPassword === true;
    const password = noPassword ? EMPTY_BYTES : hashBytes(request.hashedPassword);
    this.#putUser({ name, password, noPassword, roles: [], cached: undefined }, batch);
    this.#changed(batch);
  }

  /** @throws invalid-auth-management, user-not-found */
  deleteUser(name: string, batch: BackendBatch): void {
    if (this.#enabled && name === ROOT) throw rpcError("invalid-auth-management");
    this.#user(name);
    this.#users.delete(name);
    this.#userNames.delete(name);
    batch.delete(userRowKey(name));
    this.#changed(batch);
  }

  /**
   * For a no-password user, this only increments the auth revision. @throws user-not-found,
   * no-password-user for an unreadable hash
   */
  changePassword(name: string, hashedPassword: string, batch: BackendBatch): void {
    const user = this.#user(name);
    if (!user.noPassword) user.password = hashBytes(hashedPassword);
    this.#putUser(user, batch);
    this.#changed(batch);
  }

  /** Granting again changes nothing. @throws user-not-found, role-not-found */
  grantRole(name: string, role: string, batch: BackendBatch): void {
    const user = this.#user(name);
    // The root role can be granted even if it was never created.
    if (role !== ROOT && !this.#roles.has(role)) throw rpcError("role-not-found");
    if (user.roles.includes(role)) return;
    user.roles = [...user.roles, role].sort(byBytes);
    this.#putUser(user, batch);
    this.#changed(batch);
  }

  /** @throws invalid-auth-management, user-not-found, role-not-granted */
  revokeRole(name: string, role: string, batch: BackendBatch): void {
    if (this.#enabled && name === ROOT && role === ROOT) throw rpcError("invalid-auth-management");
    const user = this.#user(name);
    if (!user.roles.includes(role)) throw rpcError("role-not-granted");
    user.roles = user.roles.filter((one) => one !== role);
    this.#putUser(user, batch);
    this.#changed(batch);
  }

  /** The user's roles, in byte order. @throws user-not-found */
  rolesOf(name: string): string[] {
    return [...this.#user(name).roles];
  }

  /** In byte order. */
  userNames(): string[] {
    return this.#userNames.all();
  }

  // -- roles --

  /** @throws role-empty, role-already-exists */
  addRole(name: string, batch: BackendBatch): void {
    if (name === "") throw rpcError("role-empty");
    if (this.#roles.has(name)) throw rpcError("role-already-exists");
    this.#putRole({ name, permissions: [] }, batch);
    this.#changed(batch);
  }

  /** Also revokes the role from all users. @throws invalid-auth-management, role-not-found */
  deleteRole(name: string, batch: BackendBatch): void {
    if (this.#enabled && name === ROOT) throw rpcError("invalid-auth-management");
    this.#role(name);
    this.#roles.delete(name);
    this.#roleNames.delete(name);
    batch.delete(roleRowKey(name));
    for (const user of this.#users.values()) {
      if (!user.roles.includes(name)) continue;
      user.roles = user.roles.filter((one) => one !== name);
      this.#putUser(user, batch);
    }
    this.#changed(batch);
  }

  /** @throws permission-not-given, invalid-auth-management, role-not-found */
  grantPermission(request: AuthRoleGrantPermissionRequest, batch: BackendBatch): void {
    const { perm } = request;
    if (perm === undefined) throw rpcError("permission-not-given");
    if (!isGrantable(perm)) throw rpcError("invalid-auth-management");
    const role = this.#role(request.name);
    const granted = ownPermission(perm);
    const { permissions } = role;
    // Only the first permission with this key can be replaced, so a grant may add a duplicate. etcd
    // and all releases apply the entry that way. The Auth service removes conflicting duplicates.
    const at = permissions.findIndex(({ key }) => compareBytes(key, granted.key) >= 0);
    const found = permissions[at];
    if (found !== undefined && isSameRange(found, granted)) {
      role.permissions = permissions.with(at, granted);
    } else {
      role.permissions = [...permissions, granted].sort(byKey);
    }
    this.#putRole(role, batch);
    this.#changed(batch);
  }

  /** @throws role-not-found, permission-not-granted */
  revokePermission(request: AuthRoleRevokePermissionRequest, batch: BackendBatch): void {
    const role = this.#role(request.role);
    const rest = role.permissions.filter((one) => !isSameRange(one, request));
    if (rest.length === role.permissions.length) throw rpcError("permission-not-granted");
    role.permissions = rest;
    this.#putRole(role, batch);
    this.#changed(batch);
  }

  /** What was granted to the role, ordered by key. @throws role-not-found */
  permissionsOf(name: string): Permission[] {
    const { permissions } = this.#role(name);
    return name === ROOT ? [ROOT_PERMISSION] : [...permissions];
  }

  /** The distinct types that the role has for exactly this range. Empty for an unknown role. */
  typesOn(name: string, range: Pick<Permission, "key" | "rangeEnd">): Set<number> {
    const same = this.#roles.get(name)?.permissions.filter((one) => isSameRange(one, range));
    return new Set(same?.map(({ permType }) => permType));
  }

  /** The roles that have several types for one range, in byte order. */
  rolesWithConflicts(): string[] {
    return this.roleNames().filter((name) => {
      const types = new TextMap<string, number>();
      return this.#role(name).permissions.some(({ key, rangeEnd, permType }) => {
        const range = `${key.length} ${keyStringOf(key)}${keyStringOf(rangeEnd)}`;
        const earlier = types.get(range) ?? permType;
        types.set(range, permType);
        return earlier !== permType;
      });
    });
  }

  /** In byte order. */
  roleNames(): string[] {
    return this.#roleNames.all();
  }

  // -- internals --

  /** The complete state, in byte order of the names. Used for comparing members and for backups. */
  image(): AuthImage {
    const users = this.userNames().map((name) => userMessage(this.#user(name)));
    const roles = this.roleNames().map((name) => roleMessage(this.#role(name)));
    return { enabled: this.#enabled, revision: this.#revision, users, roles };
  }

  #user(name: string): UserEntry {
    const user = this.#users.get(name);
    if (user === undefined) throw rpcError("user-not-found");
    return user;
  }

  #role(name: string): RoleEntry {
    const role = this.#roles.get(name);
    if (role === undefined) throw rpcError("role-not-found");
    return role;
  }

  #putUser(user: UserEntry, batch: BackendBatch): void {
    if (!this.#users.has(user.name)) this.#userNames.add(user.name);
    this.#users.set(user.name, user);
    put(batch, userRow(userMessage(user)));
  }

  #putRole(role: RoleEntry, batch: BackendBatch): void {
    if (!this.#roles.has(role.name)) this.#roleNames.add(role.name);
    this.#roles.set(role.name, role);
    put(batch, roleRow(roleMessage(role)));
  }

  /** Called after every change. The new revision invalidates all cached permissions. */
  #changed(batch: BackendBatch): void {
    this.#revision += 1;
    put(batch, switchRow(this));
  }
}

function put(batch: BackendBatch, [key, value]: BackendRow): void {
  batch.put(key, value);
}

function userMessage({ name, password, roles, noPassword }: UserEntry): User {
  return User.create({ name: utf8Bytes(name), password, roles: [...roles], options: UserAddOptions.create({ noPassword }) });
}

function roleMessage({ name, permissions }: RoleEntry): Role {
  return Role.create({ name: utf8Bytes(name), keyPermission: [...permissions] });
}

/** Copies the permission, because a request holds views of reused buffers. */
function ownPermission({ permType, key, rangeEnd }: Permission): Permission {
  return Permission.create({ permType, key: copyBytes(key), rangeEnd: copyBytes(rangeEnd) });
}

function isSameRange(a: Permission, b: Pick<Permission, "key" | "rangeEnd">): boolean {
  return equalBytes(a.key, b.key) && equalBytes(a.rangeEnd, b.rangeEnd);
}

function isGrantable({ key, rangeEnd }: Permission): boolean {
  if (key.length === 0) return false;
  return rangeEnd.length === 0 || (rangeEnd.length === 1 && rangeEnd[0] === 0) || compareBytes(key, rangeEnd) < 0;
}

const BASE64 = /^(?:[A-Za-z0-9+/]{4})*(?:[A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?$/;

/**
 * The replicated form is the base64 of the bcrypt hash. Like Go's decoder, this skips line breaks.
 */
function hashBytes(hashedPassword: string): Uint8Array {
  const text = hashedPassword.replace(/[\r\n]/g, "");
  if (!BASE64.test(text)) throw rpcError("no-password-user");
  return copyBytes(base64BytesLenient(text));
}

function byKey(a: Permission, b: Permission): number {
  return compareBytes(a.key, b.key);
}

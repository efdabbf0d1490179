/**
 * The `access` call: a user's permissions and the roles that grant them. As in the Auth API, users
 * can query themselves and root can query any user.
 */
import { PermissionType } from "../../../api/index.ts";
import { type KeyInterval, Permissions, ROOT } from "../../../auth/index.ts";
import { base64Text, bytesOfKey, EMPTY_BYTES, keyStringOf } from "../../../base/bytes/bytes.ts";
import { endOf } from "../../../base/bytes/range-end.ts";
import type { AccessResponse } from "../../ui/contract.ts";
import type { ConsoleHandler } from "./console-core.ts";
import { Fields } from "./request.ts";

const TYPES = { [PermissionType.READ]: "READ", [PermissionType.WRITE]: "WRITE", [PermissionType.READWRITE]: "READWRITE" } as const;

interface Granted {
  readonly role: string;
  readonly permType: number;
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
}

export const access: ConsoleHandler = async (core, request, context): Promise<AccessResponse> => {
  const fields = new Fields(request);
  const named = fields.text("user");
  const key = fields.bytes("key");
  const rangeEnd = fields.bytes("rangeEnd");
  fields.end();
  const { member } = core;
  member.requireServing(context, { learnerMay: true });
  const caller = await member.access.requireUser(context);
  const { auth, store } = member.state;
  const user = named ?? caller?.username;
  if (auth.enabled && user !== caller?.username) auth.requireAdmin(caller?.username ?? "");
  const roles = user === undefined ? [] : auth.rolesOf(user);
  const isRoot = user === undefined ? !auth.enabled : roles.includes(ROOT);
  const granted = roles.flatMap((role) =>
    (auth.roleNames().includes(role) ? auth.permissionsOf(role) : []).map((one): Granted => ({ ...one, role })),
  );
  const response = {
    revision: String(store.revision),
    enabled: auth.enabled,
    ...(user === undefined ? {} : { user }),
    isRoot,
    roles,
    ranges: granted.flatMap(({ role, permType, key: from, rangeEnd: end }) => {
      const type = TYPES[permType as keyof typeof TYPES];
      return type === undefined ? [] : [{ role, type, key: base64Text(from), rangeEnd: base64Text(end) }];
    }),
  };
  if (key === undefined) return response;
  const test = (kind: "read" | "write"): { allowed: boolean; role?: string } => {
    const allows = (some: readonly Granted[]): boolean =>
      isAllowed(some, kind, bytesOfKey(key), rangeEnd === undefined ? EMPTY_BYTES : bytesOfKey(rangeEnd));
    if (isRoot) return { allowed: true };
    const role = roles.find((one) => allows(granted.filter((grant) => grant.role === one)));
    return { allowed: allows(granted), ...(role === undefined ? {} : { role }) };
  };
  return { ...response, read: test("read"), write: test("write") };
};

function isAllowed(granted: readonly Granted[], kind: "read" | "write", key: Uint8Array, rangeEnd: Uint8Array): boolean {
  const only = kind === "read" ? PermissionType.READ : PermissionType.WRITE;
  const intervals = granted
    .filter(({ permType }) => permType === only || permType === PermissionType.READWRITE)
    .map(({ key: from, rangeEnd: end }): KeyInterval => {
      const start = keyStringOf(from);
      return { start, end: end.length === 0 ? (`${start}\0` as KeyInterval["end"]) : endOf(end) };
    });
  try {
    Permissions.of(intervals, []).requireRead(key, rangeEnd);
    return true;
  } catch {
    return false;
  }
}

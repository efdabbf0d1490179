/** Logs applied changes to users, roles and authentication, with etcd's messages. */
import * as api from "../../api/index.ts";
import { utf8Text } from "../../base/bytes/bytes.ts";
import type { Logger } from "../../base/logger.ts";
import type { RaftRequest } from "../consensus/raft-request.ts";

/** Logs nothing for other requests. No password or hash is logged. */
export function logAuthChange(logger: Logger, request: RaftRequest): void {
  const by = request.username === "" ? {} : { "requested-by": request.username };
  switch (request.kind) {
    case "auth-enable":
      logger.info(by, "enabled authentication");
      break;
    case "auth-disable":
      logger.info(by, "disabled authentication");
      break;
    case "auth-user-add":
      logger.info({ "user-name": request.body.name, ...by }, "added a user");
      break;
    case "auth-user-delete":
      logger.info({ "user-name": request.body.name, ...by }, "deleted a user");
      break;
    case "auth-user-change-password":
      logger.info({ "user-name": request.body.name, ...by }, "changed a password of a user");
      break;
    case "auth-user-grant-role":
      logger.info({ "user-name": request.body.user, "added-role-name": request.body.role, ...by }, "granted a role to a user");
      break;
    case "auth-user-revoke-role":
      logger.info({ "user-name": request.body.name, "revoked-role-name": request.body.role, ...by }, "revoked a role from a user");
      break;
    case "auth-role-add":
      logger.info({ "role-name": request.body.name, ...by }, "created a role");
      break;
    case "auth-role-delete":
      logger.info({ "role-name": request.body.role, ...by }, "deleted a role");
      break;
    case "auth-role-grant-permission": {
      const { name, perm = api.Permission.create() } = request.body;
      const permission = ["READ", "WRITE", "READWRITE"][perm.permType];
      logger.info({ "role-name": name, "permission-name": permission, ...rangeOf(perm), ...by }, "granted/updated a permission to a user");
      break;
    }
    case "auth-role-revoke-permission":
      logger.info({ "role-name": request.body.role, ...rangeOf(request.body), ...by }, "revoked a permission on range");
      break;
  }
}

function rangeOf({ key, rangeEnd }: { readonly key: Uint8Array; readonly rangeEnd: Uint8Array }): Record<string, string> {
  return { key: utf8Text(key), "range-end": utf8Text(rangeEnd) };
}

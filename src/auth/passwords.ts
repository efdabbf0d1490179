/**
 * Passwords are stored as bcrypt hashes in etcd's text format, so backups work in both directions.
 */
import type * as Bcrypt from "bcryptjs";
import { rpcError } from "../api/index.ts";
import { utf8Bytes } from "../base/bytes/bytes.ts";
import type { Random } from "../base/random.ts";
import { requirePackage } from "../base/system/require.ts";

/**
 * Hashes passwords off the serving thread, because a hash takes tens of milliseconds or more,
 * depending on the cost.
 */
export interface PasswordHasher {
  /**
   * Returns the bcrypt hash. `salt` comes from {@link newSalt}. Rejects with an EtcdError, also
   * when aborted.
   */
  hash(password: string, salt: string, signal?: AbortSignal): Promise<string>;
  /** Returns false for an invalid hash. */
  verify(password: string, hash: string, signal?: AbortSignal): Promise<boolean>;
  close(): Promise<void>;
}

/** bcrypt ignores bytes past this length, so longer passwords are rejected. */
const PASSWORD_BYTES_MAX = 72;
const SALT_BYTES = 16;

/** @throws password-too-long */
export function checkPassword(password: string): void {
  if (utf8Bytes(password).length > PASSWORD_BYTES_MAX) throw rpcError("password-too-long");
}

/** A random salt with version and cost, as bcrypt writes it: `$2a$10$` and 22 chars. */
export function newSalt(random: Random, cost: number): string {
  const { encodeBase64 } = requirePackage("bcryptjs") as typeof Bcrypt;
  const bytes: number[] = [];
  for (let n = 0; n < SALT_BYTES; n++) bytes.push(random.below(256));
  return `$2a$${String(cost).padStart(2, "0")}$${encodeBase64(bytes, SALT_BYTES)}`;
}

/**
 * A hash that matches no password. Used for unknown users, so that they take as long to fail as a
 * wrong password.
 */
export function impossibleHash(cost: number): string {
  return `$2a$${String(cost).padStart(2, "0")}$${".".repeat(53)}`;
}

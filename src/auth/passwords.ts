/**
 * Passwords are stored as bcrypt hashes in etcd's text format, so backups work in both directions.
 */
import { rpcError } from "../api/index.ts";
import { utf8Bytes } from "../base/bytes/bytes.ts";
import type { Random } from "../base/random.ts";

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
const ALPHABET = "./ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789";

/** @throws password-too-long */
export function checkPassword(password: string): void {
  if (utf8Bytes(password).length > PASSWORD_BYTES_MAX) throw rpcError("password-too-long");
}

/** A random salt with version and cost, as bcrypt writes it: `$2a$10$` and 22 chars. */
export function newSalt(random: Random, cost: number): string {
  const bytes: number[] = [];
  for (let n = 0; n < SALT_BYTES; n++) bytes.push(random.below(256));
  return `$2a$${String(cost).padStart(2, "0")}$${bcryptBase64(bytes)}`;
}

/**
 * A hash that matches no password. Used for unknown users, so that they take as long to fail as a
 * wrong password.
 */
export function impossibleHash(cost: number): string {
  return `$2a$${String(cost).padStart(2, "0")}$${".".repeat(53)}`;
}

/** Base64 with an alphabet of its own, unpadded. */
function bcryptBase64(bytes: readonly number[]): string {
  let text = "";
  let bits = 0;
  let held = 0;
  for (const byte of bytes) {
    held = ((held << 8) | byte) & 0xffff;
    bits += 8;
    while (bits >= 6) {
      bits -= 6;
      text += ALPHABET.charAt((held >> bits) & 63);
    }
  }
  return bits === 0 ? text : text + ALPHABET.charAt((held << (6 - bits)) & 63);
}

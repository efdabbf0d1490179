import type * as Bcrypt from "bcryptjs";
import { requirePackage } from "../base/system/require.ts";
import type { PasswordHasher } from "./passwords.ts";

/**
 * Hashes synchronously, for single-threaded, deterministic simulations. Use it with the lowest
 * cost.
 */
export function inThreadHasher(): PasswordHasher {
  const { compareSync, hashSync } = requirePackage("bcryptjs") as typeof Bcrypt;
  return {
    async hash(password, salt) {
      return hashSync(password, salt);
    },
    async verify(password, hash) {
      try {
        return compareSync(password, hash);
      } catch (error) {
        // An invalid hash matches no password.
        if (Error.isError(error)) return false;
        throw error;
      }
    },
    async close() {},
  };
}

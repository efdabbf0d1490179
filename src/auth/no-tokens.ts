import { rpcError } from "../api/index.ts";
import type { TokenProvider } from "./tokens.ts";

/**
 * The provider for `--auth-token ""`. Password logins fail and no token is valid, so only client
 * certificates work.
 */
export const noTokens: TokenProvider = {
  identify() {
    throw rpcError("invalid-auth-token");
  },
  prepare() {
    throw rpcError("auth-failed");
  },
  remember() {},
  issue() {
    throw rpcError("auth-failed");
  },
  forgetUser() {},
  forgetAll() {},
};

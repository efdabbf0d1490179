import type { Revision } from "../base/ids.ts";
import type { Identity } from "./auth-store.ts";

/** The part of AbortSignal that src/auth needs. */
export interface CancelSignal {
  readonly aborted: boolean;
  readonly reason: unknown;
}

/** An applied Authenticate. */
export interface TokenGrant {
  readonly username: string;
  /** What the entry carried: {@link TokenSecret.replicated}. */
  readonly replicated: string;
  /** The entry carried the secret itself, as etcd members require. */
  readonly isPlain?: boolean;
  /** The entry's log index. */
  readonly index: number;
  /** The auth revision when the entry was applied. */
  readonly revision: Revision;
}

/** The random part of a token that is being issued. */
export interface TokenSecret {
  /** Returned only to the caller. */
  readonly secret: string;
  /**
   * The value written to the log. It identifies the secret without revealing it. Empty for
   * stateless tokens.
   */
  readonly replicated: string;
}

/** Issues and validates tokens on one member. */
export interface TokenProvider<Signal extends CancelSignal = CancelSignal> {
  /**
   * Returns the token's identity. Throws or rejects with invalid-auth-token. Returns a promise only
   * if it has to wait. If the signal is aborted, that promise rejects with the signal's reason.
   */
  identify(token: string, signal: Signal | undefined): Identity | Promise<Identity>;
  /**
   * Called before an Authenticate is proposed. @throws auth-failed if this provider issues no
   * tokens
   */
  prepare(): TokenSecret;
  /** An Authenticate was applied, on this or another member. */
  remember(grant: TokenGrant): void;
  /**
   * The token itself, for the caller, once the Authenticate with this secret is applied. @throws
   * verify-only-key
   */
  issue(grant: TokenGrant, secret: string): string | Promise<string>;
  /** Invalidates the user's tokens. */
  forgetUser(username: string): void;
  /** Invalidates all tokens. */
  forgetAll(): void;
}

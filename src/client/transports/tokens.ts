/**
 * Manages the auth token of a client with credentials. The token is fetched on first use and again
 * whenever a member rejects it.
 */
import { type AuthenticateRequest, AuthService } from "../../api/index.ts";
import { EtcdError } from "../../base/errors.ts";

export interface Credentials {
  /** The name of a user of the cluster. */
  readonly username: string;
  /** The password that was passed to `auth.addUser`. */
  readonly password: string;
}

type Authenticate = (method: typeof AuthService.authenticate, request: AuthenticateRequest) => Promise<{ token: string }>;

export class Tokens {
  readonly #credentials: Credentials;
  readonly #authenticate: Authenticate;
  #token: string | undefined;
  #fetching: Promise<string> | undefined;

  /** @param authenticate sends the request to any member and applies its own deadline */
  constructor(credentials: Credentials, authenticate: Authenticate) {
    this.#credentials = credentials;
    this.#authenticate = authenticate;
  }

  /** The cached token. It is empty while authentication is disabled on the server. */
  get current(): string | undefined {
    return this.#token;
  }

  /** Concurrent callers share one request. */
  get(): Promise<string> {
    if (this.#token !== undefined) return Promise.resolve(this.#token);
    this.#fetching ??= this.#fetch().finally(() => {
      this.#fetching = undefined;
    });
    return this.#fetching;
  }

  /**
   * Invalidates a rejected token, unless it was already replaced. The next `get` fetches a new one.
   */
  refused(token: string | undefined): void {
    if (token === this.#token) this.#token = undefined;
  }

  async #fetch(): Promise<string> {
    try {
      const { token } = await this.#authenticate(AuthService.authenticate, {
        name: this.#credentials.username,
        password: this.#credentials.password,
      });
      this.#token = token;
    } catch (error) {
      // Credentials may be configured before authentication is enabled. Once it is, the server
      // rejects the empty token and a real one is fetched.
      if (!EtcdError.is(error) || error.reason !== "auth-not-enabled") throw error;
      this.#token = "";
    }
    return this.#token;
  }
}

const WANT_NEW_TOKEN: ReadonlySet<string> = new Set(["invalid-auth-token", "auth-old-revision", "user-empty"]);

/**
 * Whether the request was rejected for its token before it had any effect, so a new token may help.
 */
export function wantsNewToken(error: unknown): boolean {
  return EtcdError.is(error) && WANT_NEW_TOKEN.has(error.reason);
}

/**
 * Authentication and permission checks before replication and around reads (see
 * docs/reference/semantics.md). Writes are checked again at apply time, and that check decides.
 * With authentication disabled, every check passes and tokens are ignored.
 */

import { rpcError } from "../../api/rpc-errors.ts";
import type { AuthStore, Identity, Permissions, TokenProvider } from "../../auth/index.ts";
import { type Ending, endingOf } from "../../base/async/abort-listeners.ts";
import type { Revision } from "../../base/ids.ts";
import type { CallContext } from "../calls/services.contract.ts";

export interface AccessOptions {
  /** The current one: a snapshot from the leader replaces it. */
  auth(): AuthStore;
  readonly tokens: TokenProvider<Ending>;
  /** Use the CN of a verified client certificate as the user name. */
  readonly clientCertAuth: boolean;
}

export class Access {
  readonly #options: AccessOptions;

  constructor(options: AccessOptions) {
    this.#options = options;
  }

  get enabled(): boolean {
    return this.#options.auth().enabled;
  }

  /**
   * Identifies the caller. Undefined without credentials or with authentication disabled. Returns a
   * promise only if it has to wait.
   * @throws invalid-auth-token
   */
  identify(context: CallContext): Identity | undefined | Promise<Identity> {
    const { tokens, clientCertAuth } = this.#options;
    const auth = this.#options.auth();
    if (!auth.enabled) return undefined;
    if (context.token !== undefined) return tokens.identify(context.token, endingOf(context));
    if (clientCertAuth && context.commonName !== undefined && context.commonName !== "")
      return { username: context.commonName, revision: auth.revision };
    return undefined;
  }

  /** The caller's current permissions on keys. */
  userPermissions(caller: Identity | undefined): Permissions {
    return this.#options.auth().userPermissions(caller?.username ?? "", caller?.revision ?? 0);
  }

  /** The same for calls about leases. */
  leasePermissions(caller: Identity | undefined): Permissions {
    return this.#options.auth().leasePermissions(caller?.username ?? "", caller?.revision ?? 0);
  }

  get revision(): Revision {
    return this.#options.auth().revision;
  }

  /** Checks after a read that the auth revision has not changed. @throws auth-old-revision */
  confirm(caller: Identity | undefined): void {
    if (caller !== undefined && caller.revision !== 0 && caller.revision !== this.#options.auth().revision)
      throw rpcError("auth-old-revision");
  }

  /** Requires any authenticated user. @throws user-empty, invalid-auth-token */
  async requireUser(context: CallContext): Promise<Identity | undefined> {
    if (!this.enabled) return undefined;
    const caller = await this.identify(context);
    if (caller === undefined && this.enabled) throw rpcError("user-empty");
    return caller;
  }

  /**
   * For calls of administrators. @throws user-empty, user-not-found, permission-denied,
   * invalid-auth-token
   */
  async requireRoot(context: CallContext): Promise<void> {
    if (!this.enabled) return;
    const caller = await this.identify(context);
    this.#options.auth().requireAdmin(caller?.username ?? "");
  }
}

/**
 * Authentication and permission checks before replication and around reads (see
 * docs/reference/semantics.md). Writes are checked again at apply time, and that check decides.
 * With authentication disabled, every check passes and tokens are ignored.
 */

import { DeleteRangeRequest } from "../../api/index.ts";
import { rpcError } from "../../api/rpc-errors.ts";
import { type AuthStore, type Identity, type Permissions, requireDeleteRange, type TokenProvider } from "../../auth/index.ts";
import { type AnySignal, signalOf } from "../../base/async/abort-listeners.ts";
import type { Revision } from "../../base/ids.ts";
import type { Logger } from "../../base/logger.ts";
import type { CallContext } from "../calls/services.contract.ts";
import { Subscriptions } from "./subscriptions.ts";

export interface AccessOptions {
  /** The current one: a snapshot from the leader replaces it. */
  auth(): AuthStore;
  readonly tokens: TokenProvider<AnySignal>;
  /** Use the CN of a verified client certificate as the user name. */
  readonly clientCertAuth: boolean;
  awaitCurrentState(context: CallContext): Promise<void>;
  readonly defer: (fn: () => void) => void;
  readonly logger: Logger;
}

const LOGGED_NAMES_MAX = 100;

export class Access {
  readonly subscriptions: Subscriptions;
  readonly #options: AccessOptions;
  readonly #loggedNames = new Set<string>();

  constructor(options: AccessOptions) {
    this.#options = options;
    this.subscriptions = new Subscriptions(options.auth, options.defer);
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
    const auth = this.#options.auth();
    if (!auth.enabled) return undefined;
    if (context.actingUser !== undefined) return { username: context.actingUser(), revision: auth.revision };
    if (context.token !== undefined) return this.#options.tokens.identify(context.token, signalOf(context));
    const username = this.usernameWithoutToken(context);
    return username === undefined ? undefined : { username, revision: auth.revision };
  }

  /** The user that the client certificate names. A token takes precedence. */
  usernameWithoutToken({ token, commonName }: CallContext): string | undefined {
    return this.#options.clientCertAuth && token === undefined && commonName !== "" ? commonName : undefined;
  }

  /**
   * The context for a call that may wait for longer than its token lives. It has the user's current
   * permissions, and becomes invalid when the user is deleted or gets another password.
   */
  async outlastingToken(context: CallContext): Promise<CallContext> {
    const caller = context.token === undefined ? undefined : await this.identify(context);
    if (caller === undefined || caller.revision < this.revision) return context;
    const currentHash = (): string | undefined => this.#options.auth().passwordOf(caller.username)?.hash;
    const hash = currentHash();
    const actingUser = (): string => {
      if (currentHash() !== hash) throw rpcError("invalid-auth-token");
      return caller.username;
    };
    return { flow: context.flow, signal: context.signal, requireLeader: context.requireLeader, actingUser };
  }

  /** @throws as a deletion of `key` would */
  async requireWrite(key: Uint8Array, context: CallContext): Promise<void> {
    requireDeleteRange(this.userPermissions(await this.identify(context)), DeleteRangeRequest.create({ key }));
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

  /** Requires a token or a certificate with a name. @throws user-empty, invalid-auth-token */
  async requireCredentials(context: CallContext): Promise<Identity | undefined> {
    if (!this.enabled) return undefined;
    const caller = await this.identify(context);
    if (caller === undefined && this.enabled) throw rpcError("user-empty");
    return caller;
  }

  /**
   * Requires any user that exists. A certificate and a JWT outlive their user.
   * @throws user-empty, invalid-auth-token
   */
  async requireUser(context: CallContext): Promise<Identity | undefined> {
    const caller = await this.requireCredentials(context);
    if (caller === undefined || this.#options.auth().hasUser(caller.username)) return caller;
    // This member may lag behind the user's creation.
    await this.#options.awaitCurrentState(context);
    const current = await this.requireCredentials(context);
    if (current === undefined || this.#options.auth().hasUser(current.username)) return current;
    if (context.token !== undefined) throw rpcError("invalid-auth-token");
    this.#logUnknownName(current.username);
    throw rpcError("user-empty");
  }

  /** The client receives etcd's error, which does not name the cause. */
  #logUnknownName(name: string): void {
    if (this.#loggedNames.has(name) || this.#loggedNames.size >= LOGGED_NAMES_MAX) return;
    this.#loggedNames.add(name);
    const message = "rejected a client certificate whose name is no user; to allow it, run: holdfastctl user add NAME --no-password";
    this.#options.logger.warn({ "user-name": name }, message);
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

/**
 * Checks the permissions of open watches again after they may have been reduced.
 *
 * Invariant: each subscriber is checked between such a change and the next revision's events. The
 * check waits until then, or for the next event-loop iteration, so that a permission that is revoked
 * and granted again in one batch ends nothing.
 */
import type { AuthStore, Permissions } from "../../auth/index.ts";

export interface Subscriber {
  /** Undefined for an anonymous caller. A user stays known after its token has expired. */
  username(): string | undefined;
  /** Ends what these permissions do not allow. It must not throw. */
  restrict(permissions: Permissions): void;
}

export class Subscriptions {
  readonly #auth: () => AuthStore;
  readonly #defer: (fn: () => void) => void;
  readonly #subscribers = new Set<Subscriber>();
  #isDue = false;

  constructor(auth: () => AuthStore, defer: (fn: () => void) => void) {
    this.#auth = auth;
    this.#defer = defer;
  }

  add(subscriber: Subscriber): void {
    this.#subscribers.add(subscriber);
  }

  delete(subscriber: Subscriber): void {
    this.#subscribers.delete(subscriber);
  }

  /** A user may have lost a read permission. */
  onReduced(): void {
    if (this.#isDue || this.#subscribers.size === 0) return;
    this.#isDue = true;
    this.#defer(() => this.checkIfDue());
  }

  /** Call before any subscriber gets events. */
  checkIfDue(): void {
    if (!this.#isDue) return;
    this.#isDue = false;
    const auth = this.#auth();
    if (!auth.enabled) return;
    for (const subscriber of this.#subscribers) {
      const username = subscriber.username();
      const permissions = auth.userPermissions(username ?? "", username === undefined ? 0 : auth.revision);
      if (!permissions.unlimited) subscriber.restrict(permissions);
    }
  }
}

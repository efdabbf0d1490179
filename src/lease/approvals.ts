/**
 * Caches which permission sets may write every key of a lease. Attaching a key and sending a
 * keep-alive both require that, and checking a million keys per keep-alive would block the member.
 * A cached result stays valid until a key is attached that the permissions do not cover.
 */
import type { KeyString } from "../base/bytes/bytes.ts";

/** An immutable set of permissions. */
export interface KeyGuard {
  mayWriteKey(key: KeyString): boolean;
}

/** Only the most recently added guards are cached. */
const KNOWN_MAX = 8;

/** One permission check of all keys. */
export interface Inspection {
  isOver: boolean;
}

export class Approvals {
  readonly #known = new Map<KeyGuard, Inspection>();

  has(guard: KeyGuard): boolean {
    return this.#known.get(guard)?.isOver === true;
  }

  /**
   * Starts checking new keys as they are attached. The caller checks the existing keys and sets
   * `isOver` if all are permitted. The result is discarded if a forbidden key is attached
   * meanwhile. Several callers may check concurrently.
   */
  begin(guard: KeyGuard): Inspection {
    const inspection = this.#known.getOrInsertComputed(guard, () => ({ isOver: false }));
    const [first] = this.#known.keys();
    if (this.#known.size > KNOWN_MAX && first !== undefined) this.#known.delete(first);
    return inspection;
  }

  /** A key was attached. */
  added(key: KeyString): void {
    for (const guard of this.#known.keys()) if (!guard.mayWriteKey(key)) this.#known.delete(guard);
  }
}

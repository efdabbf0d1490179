/**
 * A readers-writer lock with the same key layout as etcd's recipe: `name/read/<nanoseconds>` and
 * `name/write/<nanoseconds>`.
 */

import type { Session, WaitOptions } from "../concurrency/session.ts";
import { uniqueNanos } from "../concurrency/unique-key.ts";
import { claim, hasLease, type LockClaim } from "./claim.ts";
import { HeldLock } from "./mutex.ts";

/**
 * A reader waits for all earlier writers, and a writer waits for all earlier readers and writers.
 * One session can hold the lock several times. It cannot upgrade: requesting the write lock while
 * holding a read lock deadlocks.
 */
export class RwMutex<V = string, K = string> {
  readonly name: string;
  readonly #session: Session<V, K>;

  /** Use `session.rwMutex(name)`. */
  constructor(session: Session<V, K>, name: string) {
    this.#session = session;
    this.name = name;
  }

  /** @throws the same errors as `Mutex.lock` */
  async readLock(options?: WaitOptions): Promise<HeldLock<V, K>> {
    return new HeldLock(await this.#claim("read", `${this.name}/write`, options));
  }

  /** @throws the same errors as `Mutex.lock` */
  async writeLock(options?: WaitOptions): Promise<HeldLock<V, K>> {
    return new HeldLock(await this.#claim("write", `${this.name}/`, options));
  }

  #claim(kind: "read" | "write", ahead: string, options: WaitOptions | undefined): Promise<LockClaim<V, K>> {
    const key = `${this.name}/${kind}/${uniqueNanos(this.#session.client.clock)}`;
    return claim(this.#session, { key, ahead, all: `${this.name}/`, isClaim: hasLease }, options);
  }
}

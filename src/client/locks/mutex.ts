/**
 * A distributed lock with the same key layout as etcd's recipe, so it interoperates with Go
 * programs and with the Lock service.
 */
import { rpcError } from "../../api/index.ts";
import { LockLostError } from "../concurrency/errors.ts";
import type { Session, WaitOptions } from "../concurrency/session.ts";
import { linked } from "../deadline.ts";
import type { Op, TxnBuilder } from "../kv/txn.ts";
import { type ClaimQueue, claim, isSessionKey, type LockClaim, tryClaim } from "./claim.ts";

/** The context passed to code that holds a lock. */
export interface LockContext<V = string, K = string> {
  /**
   * The fencing token, which increases with each holder. Pass it to external systems so that they
   * can reject older holders.
   */
  readonly token: number;
  /**
   * Aborted before the cluster can grant the lock to another client, and soon after another
   * client deletes its key or revokes its lease. Stop working when it fires.
   */
  readonly signal: AbortSignal;
  /**
   * A transaction that runs only if the lock is still held, and otherwise rejects with
   * {@link LockLostError}.
   */
  readonly txn: () => TxnBuilder<V, K>;
  /** See {@link HeldLock.finish}. */
  readonly finish: HeldLock<V, K>["finish"];
}

/**
 * A lock shared by all clients of the cluster. Each contender has a key `name/<lease>`, and the
 * oldest key holds the lock.
 *
 * No distributed lock can stop a holder with a paused process or a wrong clock from acting after
 * the lock has passed to another client. Writes through `txn()` are safe from this. Systems outside
 * the cluster must check the fencing `token`.
 *
 * Callers that share a session queue locally. Sessions acquire the lock in request order.
 */
export class Mutex<V = string, K = string> {
  readonly name: string;
  readonly #session: Session<V, K>;

  /** Use `session.mutex(name)`. */
  constructor(session: Session<V, K>, name: string) {
    this.#session = session;
    this.name = name;
  }

  /**
   * Waits until the lock is acquired.
   * @throws `canceled`, `deadline-exceeded`, `lease-lost`, {@link LockLostError}. No key is left
   * over.
   */
  async lock(options?: WaitOptions): Promise<HeldLock<V, K>> {
    return new HeldLock(await claim(this.#session, this.#place, options));
  }

  /** Acquires the lock if it is free, and otherwise returns undefined. */
  async tryLock(options?: WaitOptions): Promise<HeldLock<V, K> | undefined> {
    const held = await tryClaim(this.#session, this.#place, options);
    return held === undefined ? undefined : new HeldLock(held);
  }

  /**
   * Runs `fn` while holding the lock, and releases the lock when `fn` returns or throws.
   *
   * Rejects with the error of `fn`, or with {@link LockLostError} if the lock was lost before `fn`
   * finished, even if `fn` did not notice. It always waits for `fn`: `signal` can only ask it to
   * stop.
   */
  async run<T>(fn: (lock: LockContext<V, K>) => Promise<T> | T, options?: WaitOptions): Promise<T> {
    const held = await this.lock(options);
    const stop = linked(held.signal, options?.signal);
    let result: T;
    try {
      result = await fn({ token: held.token, signal: stop.signal, txn: () => held.txn(), finish: (...ops) => held.finish(...ops) });
    } catch (error) {
      await held.release();
      throw error;
    } finally {
      stop.done();
    }
    if (held.finished) return result;
    const lostBefore = held.signal.aborted;
    const heldUntilNow = await held.release();
    if (lostBefore || !heldUntilNow) throw new LockLostError({ key: held.key });
    return result;
  }

  get #place(): ClaimQueue {
    const ahead = `${this.name}/`;
    return { key: ahead + this.#session.suffix, ahead, isClaim: isSessionKey(ahead) };
  }
}

/** An acquired lock. Call `unlock`, or use `await using`. */
export class HeldLock<V = string, K = string> {
  readonly #claim: LockClaim<V, K>;

  /** @internal Use `mutex.lock()`. */
  constructor(held: LockClaim<V, K>) {
    this.#claim = held;
  }

  /** The key that represents the lock. */
  get key(): string {
    return this.#claim.key;
  }

  /** See {@link LockContext.token}. */
  get token(): number {
    return this.#claim.token;
  }

  /** See {@link LockContext.signal}. Also aborted when the lock is released. */
  get signal(): AbortSignal {
    return this.#claim.signal;
  }

  /** See {@link LockContext.txn}. */
  txn(): TxnBuilder<V, K> {
    return this.#claim.txn();
  }

  /**
   * @throws LockLostError if the lock is lost according to the local clock. This detects a deleted
   * key only once {@link signal} has.
   */
  throwIfLost(): void {
    this.#claim.throwIfLost();
  }

  /**
   * Applies the final writes and releases the lock in one transaction, which saves a commit.
   * Nothing is written if the lock is lost.
   * @throws LockLostError. After any other error, the writes may have been applied (see
   * `mayHaveHappened`), and the lock is released regardless.
   */
  async finish(...ops: readonly Op<V, K>[]): Promise<{ readonly revision: number }> {
    const { revision } = await this.#claim.finish(ops, undefined);
    return { revision };
  }

  /** Whether the lock was held until {@link finish} released it. */
  get finished(): boolean {
    return this.#claim.finished;
  }

  /**
   * Releases the lock. If the cluster is unreachable, the release is retried in the background.
   * @throws RpcError `mutex-lock-released` on a second call, or {@link LockLostError} if the lock
   * was already lost
   */
  async unlock(options?: WaitOptions): Promise<void> {
    if (this.#claim.released) throw rpcError("mutex-lock-released");
    if (!(await this.#claim.release(options))) throw new LockLostError({ key: this.key });
  }

  /** Like {@link unlock}, but does not throw. Returns true if the lock was held until now. */
  release(options?: WaitOptions): Promise<boolean> {
    return this.#claim.release(options);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.release();
  }
}

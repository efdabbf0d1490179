/**
 * A double barrier with the same key layout as etcd's recipe: `name/waiters/<nanoseconds>` for each
 * participant, and `name/ready` once all have entered.
 */

import { EtcdError } from "../../base/errors.ts";
import { LockLostError, TooManyClientsError } from "../concurrency/errors.ts";
import { despiteOutages } from "../concurrency/outages.ts";
import type { Session, WaitOptions } from "../concurrency/session.ts";
import { uniqueNanos } from "../concurrency/unique-key.ts";
import { type CallOptions, Deadline } from "../deadline.ts";
import { ClosedError, InvalidUseError } from "../errors.ts";
import { describeNumber } from "../ids.ts";
import { compare, op } from "../kv/txn.ts";
import { WAIT_OPTIONS } from "../option-names.ts";
import { untilDeleted } from "./claim.ts";

/**
 * Lets a fixed number of participants start together and finish together. Each participant's key is
 * attached to its session. A participant that dies does not block the others from leaving, but
 * entering still waits for the full count.
 */
export class DoubleBarrier<V = string, K = string> {
  readonly name: string;
  readonly count: number;
  readonly #session: Session<V, K>;
  #own: { readonly key: string; readonly revision: number } | undefined;

  /** Use `session.doubleBarrier(name, count)`. */
  constructor(session: Session<V, K>, name: string, count: number) {
    if (!Number.isInteger(count) || count < 1)
      throw new InvalidUseError(`a double barrier needs at least one participant, not ${describeNumber(count)}`);
    this.#session = session;
    this.name = name;
    this.count = count;
  }

  /**
   * Enters the barrier and waits until all participants have entered. If the wait ends early, the
   * participant is removed.
   * @throws TooManyClientsError, `canceled`, `deadline-exceeded`, `lease-lost`
   */
  async enter(options?: WaitOptions): Promise<void> {
    WAIT_OPTIONS.check("enter", options);
    if (this.#own !== undefined) throw new InvalidUseError("this participant has already entered");
    const session = this.#session;
    const { raw } = session;
    const ready = `${this.name}/ready`;
    const key = `${this.name}/waiters/${uniqueNanos(session.client.clock)}`;
    const deadline = new Deadline(session.client.clock, options?.timeoutMs ?? 0, options?.signal, session.over);
    const { signal } = deadline;
    let revision: number | undefined;
    let taken = false;
    try {
      deadline.throwIfOver();
      if ((await this.#waiters(signal)).length >= this.count) throw new TooManyClientsError(this.name);
      taken = true;
      const join = raw
        .txn()
        .if(compare.absent(key))
        .do(op.put(key, new Uint8Array(0), { lease: session.lease.id }))
        .else(op.get(key));
      const put = await this.#retried(signal, (call) => join.commit(call));
      revision = put.succeeded ? put.revision : put.results[0]?.createRevision;
      if (revision === undefined) throw new LockLostError({ key });
      const waiters = await this.#waiters(signal);
      const last = waiters[this.count - 1];
      if (last !== undefined && revision > last.createRevision) throw new TooManyClientsError(this.name);
      if (last?.createRevision === revision) await this.#retried(signal, (call) => raw.put(ready, new Uint8Array(0), call));
      else await this.#untilReady(ready, revision, signal);
      this.#own = { key, revision };
    } catch (error) {
      if (taken) void session.discard(key, revision);
      throw deadline.error ?? error;
    } finally {
      deadline.done();
    }
  }

  /**
   * Leaves the barrier and waits until all other participants have left.
   * @throws `canceled`, `deadline-exceeded`, `lease-lost`. The participant may or may not have
   * left, so call it again.
   */
  async leave(options?: WaitOptions): Promise<void> {
    WAIT_OPTIONS.check("leave", options);
    const own = this.#own;
    if (own === undefined) throw new InvalidUseError("this participant has not entered");
    const session = this.#session;
    const { raw } = session;
    const deadline = new Deadline(session.client.clock, options?.timeoutMs ?? 0, options?.signal, session.over);
    const { signal } = deadline;
    try {
      // Iterate rather than recurse, since there may be many participants.
      for (;;) {
        deadline.throwIfOver();
        const waiters = await this.#waiters(signal);
        const lowest = waiters[0];
        const highest = waiters.at(-1);
        if (lowest === undefined || highest === undefined) break;
        const isLowest = lowest.name === own.key;
        if (isLowest && waiters.length === 1) {
          await this.#retried(signal, (call) => raw.delete(`${this.name}/ready`, call));
          await this.#retried(signal, (call) => raw.delete(own.key, call));
          break;
        }
        // The first participant waits for the last. All others delete their keys and wait for the
        // first. Each thus sees all the others leave, and dead participants do not block.
        if (!isLowest) await this.#retried(signal, (call) => raw.delete(own.key, call));
        const other = isLowest ? highest : lowest;
        await untilDeleted(session, other.name, other.revision + 1, signal);
      }
      this.#own = undefined;
    } catch (error) {
      throw deadline.error ?? error;
    } finally {
      deadline.done();
    }
  }

  /** Every request of the barrier is idempotent. */
  #retried<T>(signal: AbortSignal, request: (options: CallOptions) => Promise<T>): Promise<T> {
    return despiteOutages(this.#session.client.clock, signal, () => request({ retry: "always", signal }));
  }

  /** The participants in order of entry. */
  async #waiters(signal: AbortSignal): Promise<{ name: string; createRevision: number; revision: number }[]> {
    const client = this.#session.client.withTextKeys();
    const { keys, revision } = await this.#retried(signal, (call) =>
      client.keys(`${this.name}/waiters`, { ...call, prefix: true, sort: { by: "createRevision" } }),
    );
    return keys.map(({ key, createRevision }) => ({ name: key, createRevision, revision }));
  }

  async #untilReady(ready: string, fromRevision: number, signal: AbortSignal): Promise<void> {
    const watch = this.#session.raw.watch(ready, { fromRevision, only: "puts", signal });
    try {
      // A watch ends without an error when its client is closed.
      if ((await watch.next()).done === true) throw new ClosedError();
    } catch (error) {
      // If the put has been compacted, read the key instead. It exists until all participants have
      // left.
      if (!EtcdError.is(error) || error.reason !== "compacted") throw error;
      const present = await this.#retried(signal, (call) => this.#session.raw.range(ready, call));
      if (present.kvs.length === 0) await this.#untilReady(ready, present.revision + 1, signal);
    } finally {
      watch.close();
    }
  }
}

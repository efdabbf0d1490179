/**
 * A session is a lease that is kept alive and owns locks, elections and barriers. If the process
 * dies, they are all released when the lease expires.
 */

import { addAbortListener } from "../../base/async/abort-listeners.ts";
import { EtcdError } from "../../base/errors.ts";
import type { EtcdClient } from "../client.ts";
import { type CallOptions, pause } from "../deadline.ts";
import { EndSignal } from "../end-signal.ts";
import { InvalidUseError } from "../errors.ts";
import type { LeaseInput } from "../ids.ts";
import { compare, op } from "../kv/txn.ts";
import type { Lease } from "../leases/lease.ts";
import { DoubleBarrier } from "../locks/double-barrier.ts";
import { Election } from "../locks/election.ts";
import { holderOf } from "../locks/embedded-holder.ts";
import { type LockContext, Mutex } from "../locks/mutex.ts";
import { RwMutex } from "../locks/rw-mutex.ts";
import { CALL_NAMES, OptionNames } from "../option-names.ts";
import { hexLease } from "../values/coding.ts";
import { KeyedMutex } from "./keyed-mutex.ts";

export interface SessionOptions extends CallOptions {
  /**
   * How long the session's keys outlive the process. Default 60, as in etcd's recipes. The cluster
   * raises it to its minimum TTL if necessary.
   */
  readonly ttlSeconds?: number | undefined;
  /** An existing lease to use instead of granting a new one. */
  readonly lease?: LeaseInput | undefined;
  /**
   * Names the holder of the session's locks in the console, such as by host and task. It is stored
   * in the locks' keys, and need not be unique. Unlike the option of `runWhileLeader`, it ends no
   * other session.
   */
  readonly identity?: string | undefined;
}

/** Options for calls that wait for other clients. Without a timeout, they wait indefinitely. */
export type WaitOptions = Pick<CallOptions, "signal" | "timeoutMs">;

const OPTIONS = new OptionNames<SessionOptions>({ ttlSeconds: true, lease: true, identity: true, ...CALL_NAMES });
const IDENTITY = /^.{1,256}$/;
const TTL_SECONDS = 60;
const DISCARD_ATTEMPT_MS = 5000;
const DISCARD_PAUSE_MS = 250;

export class Session<V = string, K = string> {
  /** The client that the session was opened with. */
  readonly client: EtcdClient<V, K>;
  /** The same client with byte keys and values, for the recipes. */
  readonly raw: EtcdClient<Uint8Array, Uint8Array>;
  readonly lease: Lease;
  /** @internal Ends with a `LeaseLostError` when the lease is lost. */
  readonly over = new EndSignal();
  /**
   * Serializes the local callers that want the same key.
   * @internal
   */
  readonly turns = new KeyedMutex();
  /**
   * Claim prefixes for which a warning about unrelated keys was already emitted.
   * @internal
   */
  readonly warnedPrefixes = new Set<string>();
  /**
   * Keys that are being released. A key that still has this create revision is the old claim.
   * @internal
   */
  readonly leaving = new Map<string, { readonly token: number; readonly gone: Promise<void> }>();

  /**
   * The greatest tokens of this session's claims: in all clusters, and in those before `clusterId`.
   * @internal
   */
  readonly tokens = { clusterId: 0n, latest: 0, beforeRecovery: 0 };

  /**
   * Set if the session cannot outlive its client, and that is the client of an embedded member.
   * @internal
   */
  readonly holder: string | undefined;

  /**
   * Whether the lease existed before the session, so that another process may share it.
   * @internal
   */
  readonly isAdopted: boolean;

  /** @internal */
  readonly identity: string | undefined;

  /** @internal Use {@link openSession}. */
  constructor(client: EtcdClient<V, K>, lease: Lease, holder?: string, isAdopted = false, identity?: string) {
    this.identity = identity;
    this.holder = holder;
    this.isAdopted = isAdopted;
    this.client = client;
    this.raw = client.raw();
    this.lease = lease;
    // A failed member renews no lease, so the session's users need not wait for it to run out.
    const forget = client.failure.onEnd(() => lease.abandon());
    const onLost = (): void => {
      forget();
      this.over.end(lease.lost.reason as EtcdError);
    };
    addAbortListener(lease.lost, onLost);
    if (lease.lost.aborted) onLost();
  }

  /**
   * Aborted before the cluster can expire the lease, and when the session is closed. The reason is
   * a `LeaseLostError`.
   */
  get lost(): AbortSignal {
    return this.lease.lost;
  }

  /** The suffix that etcd's recipes append to a prefix to form this session's key. */
  get suffix(): string {
    return hexLease(this.lease.id);
  }

  mutex(name: string): Mutex<V, K> {
    return new Mutex(this, name);
  }

  /** Runs `fn` while holding the lock `name`: see {@link Mutex.run}. */
  withLock<T>(name: string, fn: (lock: LockContext<V, K>) => Promise<T> | T, options?: WaitOptions): Promise<T> {
    return this.mutex(name).run(fn, options);
  }

  rwMutex(name: string): RwMutex<V, K> {
    return new RwMutex(this, name);
  }

  election(name: string): Election<V, K> {
    return new Election(this, name);
  }

  doubleBarrier(name: string, count: number): DoubleBarrier<V, K> {
    return new DoubleBarrier(this, name, count);
  }

  /**
   * Revokes the lease, which immediately ends all locks and leaderships of the session. Idempotent.
   */
  close(options?: CallOptions): Promise<void> {
    return this.lease.close(options);
  }

  /** Like {@link close}, but ignores errors. A lease that cannot be revoked expires by itself. */
  async end(): Promise<void> {
    try {
      await this.close();
    } catch (error) {
      if (!EtcdError.is(error)) throw error;
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.end();
  }

  /**
   * Deletes a key of this session unless it has been recreated, retrying until that is certain.
   * Resolves when the key is gone, or when the session ends and the cluster will delete it. Never
   * rejects.
   * @internal
   * @param createRevision if undefined, deletes the key as long as it is attached to this session's
   * lease
   * @param record another key, which is deleted with it
   */
  async discard(key: string, createRevision: number | undefined, record?: string): Promise<void> {
    const own = createRevision === undefined ? compare.lease(key, "=", this.lease.id) : compare.createRevision(key, "=", createRevision);
    const deletes = record === undefined ? [op.delete(key)] : [op.delete(key), op.delete(record)];
    while (!this.over.over && !this.client.closed) {
      try {
        await this.raw
          .txn()
          .if(own)
          .do(...deletes)
          .commit({ retry: "always", timeoutMs: DISCARD_ATTEMPT_MS });
        return;
      } catch (error) {
        if (!EtcdError.is(error)) throw error;
      }
      try {
        await pause(this.client.clock, DISCARD_PAUSE_MS, this.lost);
      } catch {
        return; // The session is over.
      }
    }
  }
}

/** Opens a session: grants a lease and keeps it alive. Close the session when done. */
export async function openSession<V, K>(client: EtcdClient<V, K>, options: SessionOptions = {}): Promise<Session<V, K>> {
  OPTIONS.check("openSession", options);
  if (options.lease !== undefined && options.ttlSeconds !== undefined)
    throw new InvalidUseError("an existing lease keeps its own TTL, so pass only one of lease and ttlSeconds");
  const { ttlSeconds = TTL_SECONDS, lease, identity, signal, timeoutMs, retry, requireLeader } = options;
  if (identity !== undefined && (typeof identity !== "string" || !IDENTITY.test(identity)))
    throw new InvalidUseError("identity must be a string of 1 to 256 characters on one line");
  const call = { signal, timeoutMs, retry, requireLeader };
  // Another process may keep an adopted lease alive, so its locks can outlive this one.
  if (lease !== undefined) return new Session(client, await client.leases.adopt(lease, call), undefined, true, identity);
  return new Session(client, await client.leases.open({ ...call, ttlSeconds }), holderOf(client), false, identity);
}

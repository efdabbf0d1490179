/**
 * The building block of locks and elections. A claim is a key attached to the session's lease,
 * queued with other sessions' keys under a common prefix. The claim with the lowest create revision
 * is the holder. That revision is also the fencing token, since it increases with each holder.
 */

import { isRpcError } from "../../api/index.ts";
import { equalBytes, utf8Bytes, utf8Text } from "../../base/bytes/bytes.ts";
import type { Timer } from "../../base/clock.ts";
import { EtcdError } from "../../base/errors.ts";
import type { EtcdClient } from "../client.ts";
import { LockLostError } from "../concurrency/errors.ts";
import { despiteOutages } from "../concurrency/outages.ts";
import type { Session, WaitOptions } from "../concurrency/session.ts";
import { type CallOptions, Deadline, unlessAborted } from "../deadline.ts";
import type { RangeResult } from "../kv/results.ts";
import { type AnyTxnResult, type Compare, compare, type Op, op, TxnBuilder } from "../kv/txn.ts";
import { WAIT_OPTIONS } from "../option-names.ts";
import { hexLease } from "../values/coding.ts";
import { AbandonedClaims } from "./abandoned-claims.ts";
import { disownCandidacy, recordKeyOf } from "./candidate-records.ts";
import { claimValue, holderInValue } from "./embedded-holder.ts";

const EMPTY = new Uint8Array(0);
const RELEASE_MS_MIN = 100;
/** How long one holder may block a lock without a timeout before the waiter emits a warning. */
const SILENT_WAIT_MS = 5000;
/** How long a holder waits before it watches its key. Most locks are released sooner. */
const WATCH_AFTER_MS = 500;

/** Identifies a claim and the queue that it waits in. */
export interface ClaimQueue {
  readonly key: string;
  /** The prefix of the claims to wait for. Those created earlier are ahead of this one. */
  readonly ahead: string;
  /** The prefix of all claims of the lock, if those ahead can in turn wait for others. */
  readonly all?: string;
  /**
   * Whether a key with that prefix is a claim. Other keys, such as application data or the claims
   * of nested locks, do not block.
   */
  readonly isClaim: (key: string, lease: bigint) => boolean;
  /** A candidate's value. A lock has none, and its key names the session's holder instead. */
  readonly value?: Uint8Array | undefined;
  /** The prefix of the records that name the holders of an election's candidates. */
  readonly records?: string | undefined;
}

/** Matches the claims of mutexes and elections: `name/<lease in hex>`, attached to that lease. */
export function isSessionKey(ahead: string): ClaimQueue["isClaim"] {
  return (key, lease) => lease !== 0n && key === ahead + hexLease(lease);
}

/** Treats every leased key under the prefix as a claim. */
export function hasLease(_key: string, lease: bigint): boolean {
  return lease !== 0n;
}

/** A position in a lock's queue, from its creation to its release. */
export class LockClaim<V, K> {
  readonly key: string;
  /** The key's create revision, used as the fencing token. */
  readonly token: number;
  readonly #session: Session<V, K>;
  /** The key of a candidate's record, which is deleted with the claim. */
  readonly #record: string | undefined;
  readonly #forget: () => void;
  /**
   * Created lazily. Most locks are held briefly, and a signal with its reason would double the
   * cost.
   */
  #ending: AbortController | undefined;
  #watchTimer: Timer | undefined;
  #ended = false;
  #cause: unknown;
  #leave: (() => void) | undefined;
  #released: Promise<void> | undefined;
  /** The claim was released by {@link finish}, together with its last writes. */
  #finished = false;

  constructor(session: Session<V, K>, key: string, token: number, leave: () => void, record?: string) {
    this.#session = session;
    this.#record = record;
    this.key = key;
    this.token = token;
    this.#leave = leave;
    this.#forget = session.over.onEnd((cause) => this.#end(cause));
    if (session.over.error !== undefined) this.#end(session.over.error);
  }

  /**
   * Aborted with a {@link LockLostError} when the claim may have been lost, and when it is
   * released.
   */
  get signal(): AbortSignal {
    if (this.#ending === undefined) {
      this.#ending = new AbortController();
      if (this.#ended) this.#ending.abort(this.#reason);
      else this.#watchTimer = this.#session.client.clock.timer(WATCH_AFTER_MS, () => void this.#watchKey());
    }
    return this.#ending.signal;
  }

  get released(): boolean {
    return this.#released !== undefined;
  }

  /** Whether the claim was held until {@link finish} released it. */
  get finished(): boolean {
    return this.#finished;
  }

  /** The condition of every guarded write. It holds while this claim's key still exists. */
  get guard(): Compare<never, never> {
    return compare.createRevision(this.key, "=", this.token);
  }

  /**
   * @throws LockLostError if the claim is lost according to the local clock. The cluster is not
   * consulted.
   */
  throwIfLost(): void {
    if (this.#ended) throw this.signal.reason;
    try {
      this.#session.lease.throwIfLost();
    } catch (error) {
      throw new LockLostError({ key: this.key }, { cause: error });
    }
  }

  /**
   * A transaction that runs only if the claim still exists, and otherwise rejects with
   * {@link LockLostError}.
   */
  txn(): TxnBuilder<V, K> {
    const { client } = this.#session;
    return new TxnBuilder<V, K>(
      async (conditions, success, failure, options) => {
        if (this.released) throw new LockLostError({ key: this.key });
        const inner = op.txn({ if: conditions as Compare[], do: success as Op[], else: failure as Op[] });
        const outer = await client.txn().if(this.guard).do(inner).commit(options);
        if (!outer.succeeded) throw this.#lost();
        return { ...outer.results[0], revision: outer.revision, header: outer.header } as unknown as AnyTxnResult<V, K>;
      },
      [],
      [],
      [],
    );
  }

  /**
   * Returns true if the claim was held until now, and false if it was already lost. It rejects only
   * invalid options. If the deletion fails, it is retried in the background.
   */
  async release(options?: WaitOptions): Promise<boolean> {
    WAIT_OPTIONS.check("release", options);
    const { raw, over, client } = this.#session;
    if (this.#released !== undefined) return false;
    if (over.over) {
      this.#leaving(Promise.resolve());
      return false;
    }
    // No automatic retry here: if a retry found the key gone, it could not tell who deleted it. The
    // claim ends with the lease anyway, so do not wait longer than that.
    const timeoutMs = Math.max(RELEASE_MS_MIN, this.#session.lease.safeForMs);
    const releasing = raw
      .txn()
      .if(this.guard)
      .do(op.delete(this.key), ...(this.#record === undefined ? [] : [op.delete(this.#record)]))
      .commit({ timeoutMs, ...options });
    this.#leaving(releasing);
    try {
      return (await releasing).succeeded;
    } catch (error) {
      if (!EtcdError.is(error)) throw error;
      // The claim was held when the release began. Nothing more is known.
      return !client.closed;
    }
  }

  /**
   * Applies `ops` and releases the claim in one transaction.
   * @throws LockLostError if nothing was applied. After any other error, `ops` may have been
   * applied, and the claim is released regardless.
   */
  async finish(ops: readonly Op<V, K>[], options: CallOptions | undefined): Promise<AnyTxnResult<V, K>> {
    WAIT_OPTIONS.check("finish", options);
    if (this.released) throw new LockLostError({ key: this.key });
    const { client } = this.#session;
    const finishing = client
      .txn()
      .if(this.guard)
      .do(op.delete(this.key), ...ops)
      .commit(options);
    this.#leaving(finishing);
    const result = (await finishing) as AnyTxnResult<V, K>;
    if (!result.succeeded) throw new LockLostError({ key: this.key });
    this.#finished = true;
    return { ...result, results: result.results.slice(1) } as AnyTxnResult<V, K>;
  }

  /** Records that `request` is deleting the key, and retries the deletion if the request fails. */
  #leaving(request: Promise<unknown>): void {
    const { leaving, over } = this.#session;
    this.#released = request.then(
      () => undefined,
      () => (over.over ? undefined : this.#session.discard(this.key, this.token, this.#record)),
    );
    const entry = { token: this.token, gone: this.#released };
    leaving.set(this.key, entry);
    const forget = (): void => {
      if (leaving.get(this.key) === entry) leaving.delete(this.key);
    };
    entry.gone.then(forget, forget);
    this.#end(undefined);
    // Let the next local caller request the same key now. The two requests are then pipelined, and
    // the cluster can commit them in one batch.
    this.#leave?.();
    this.#leave = undefined;
  }

  /**
   * Ends the claim when another client deletes its key or revokes its lease. Keep-alives never
   * reveal the former, and reveal the latter up to a third of the TTL late.
   */
  async #watchKey(): Promise<void> {
    const { key, signal } = this;
    const { raw } = this.#session;
    try {
      for (;;) {
        const { kvs, revision } = await despiteOutages(raw.clock, signal, () => raw.range(key, { signal }));
        if (kvs[0]?.createRevision !== this.token) break;
        await untilDeleted(this.#session, key, revision + 1, signal);
      }
      this.#lost();
    } catch (error) {
      // The claim has ended, or the key cannot be read. The lease still reports its own loss.
      if (!EtcdError.is(error)) throw error;
    }
  }

  #lost(): LockLostError {
    const error = new LockLostError({ key: this.key });
    this.#end(error);
    return error;
  }

  #end(cause: unknown): void {
    if (this.#ended) return;
    this.#ended = true;
    this.#cause = cause;
    this.#watchTimer?.cancel();
    this.#forget?.();
    this.#ending?.abort(this.#reason);
  }

  get #reason(): LockLostError {
    return this.#cause instanceof LockLostError ? this.#cause : new LockLostError({ key: this.key }, { cause: this.#cause });
  }
}

/**
 * Joins the queue and waits until no claim is ahead. If the wait ends early, the key is deleted.
 * @throws `canceled`, `deadline-exceeded`, `lease-lost`, or LockLostError if the key was deleted
 * while waiting
 */
export async function claim<V, K>(session: Session<V, K>, options: ClaimQueue, wait: WaitOptions | undefined): Promise<LockClaim<V, K>> {
  return (await take(session, options, wait, true)) as LockClaim<V, K>;
}

/** Like {@link claim}, but returns undefined instead of waiting if another claim is ahead. */
export function tryClaim<V, K>(
  session: Session<V, K>,
  options: ClaimQueue,
  wait: WaitOptions | undefined,
): Promise<LockClaim<V, K> | undefined> {
  return take(session, options, wait, false);
}

async function take<V, K>(
  session: Session<V, K>,
  queue: ClaimQueue,
  wait: WaitOptions | undefined,
  waitsInQueue: boolean,
): Promise<LockClaim<V, K> | undefined> {
  WAIT_OPTIONS.check(queue.value === undefined ? "lock" : "campaign", wait);
  const { key, ahead, records, value = utf8Bytes(claimValue(session.identity, session.holder)) } = queue;
  const deadline = new Deadline(session.client.clock, wait?.timeoutMs ?? 0, wait?.signal, session.over);
  let leave: (() => void) | undefined;
  let token: number | undefined;
  let record = records === undefined ? undefined : recordKeyOf(records, session);
  const join = async (): ReturnType<typeof create> => {
    try {
      return await despiteOutages(session.client.clock, deadline.signal, () => create(session, key, ahead, value, record, deadline.signal));
    } catch (error) {
      if (record === undefined || !isRpcError(error, "permission-denied")) throw error;
      // A role may cover only the election's own keys.
      record = undefined;
      return join();
    }
  };
  try {
    deadline.throwIfOver();
    if (!waitsInQueue && session.turns.taken(key)) return undefined;
    leave = await session.turns.take(key, deadline.signal);
    if (records !== undefined && session.isAdopted) await disownCandidacy(session, records, deadline.signal);
    let first = await join();
    while (first === undefined) {
      // This request overtook the one that deletes the previous claim's key.
      await unlessAborted(session.leaving.get(key)?.gone ?? Promise.resolve(), deadline.signal);
      first = await join();
    }
    token = first.token;
    if (!first.isFirst) {
      if (waitsInQueue) {
        await untilFirst(session, queue, token, deadline);
      } else if (await isBlocked(session, queue, token, deadline.signal)) {
        giveUp(session, key, token, leave);
        return undefined;
      }
    }
    return new LockClaim(session, key, token, leave, record);
  } catch (error) {
    // Without a response, the record may be forbidden, and its deletion would never succeed.
    if (leave !== undefined) giveUp(session, key, token, leave, token === undefined ? undefined : record);
    throw deadline.error ?? error;
  } finally {
    deadline.done();
  }
}

/** Deletes the key in the background. The next local caller proceeds once it is gone. */
function giveUp<V, K>(session: Session<V, K>, key: string, token: number | undefined, leave: () => void, record?: string): void {
  void session.discard(key, token, record).then(leave, leave);
}

/**
 * Creates the claim's key. This is idempotent, so it is retried until it gets a response.
 * @returns undefined if the key belonged to an earlier claim of this session
 */
async function create<V, K>(
  session: Session<V, K>,
  key: string,
  ahead: string,
  value: Uint8Array,
  record: string | undefined,
  signal: AbortSignal,
): Promise<{ token: number; isFirst: boolean } | undefined> {
  const old = session.leaving.get(key);
  const oldest = op.range(ahead, { prefix: true, sort: { by: "createRevision" }, limit: 1 });
  const leased = { lease: session.lease.id };
  const result = await session.raw
    .txn()
    .if(compare.absent(key))
    .do(op.put(key, value, leased), oldest, ...(record === undefined ? [] : [op.put(record, EMPTY, leased)]))
    .else(op.get(key), oldest)
    .commit({ retry: "always", signal });
  // If the key exists, an earlier attempt or another process sharing the lease created it. The
  // latest value wins.
  const present = result.succeeded ? undefined : result.results[0];
  const own = result.succeeded ? result.revision : present?.createRevision;
  if (own === undefined) throw new LockLostError({ key });
  if (own === old?.token) return undefined;
  const { tokens } = session;
  const { clusterId } = result.header;
  if (tokens.clusterId !== clusterId) Object.assign(tokens, { clusterId, beforeRecovery: tokens.latest });
  tokens.latest = Math.max(tokens.latest, own);
  if (present !== undefined && own <= tokens.beforeRecovery) {
    // A recovery has lost this key's release. The next claim in the queue may hold the lock by now.
    await session.raw
      .txn()
      .if(compare.createRevision(key, "=", own))
      .do(op.delete(key))
      .commit({ retry: "always", signal });
    return undefined;
  }
  if (present !== undefined && !equalBytes(present.value, value)) {
    await session.raw
      .txn()
      .if(compare.createRevision(key, "=", own))
      .do(op.put(key, value, leased))
      .commit({ retry: "always", signal });
  }
  const first = result.results[1].kvs[0];
  return { token: own, isFirst: first === undefined || first.createRevision >= own };
}

/** Undefined unless the claims or their records name their holders, as on an embedded member. */
function abandonedAhead<V, K>(session: Session<V, K>, queue: ClaimQueue, token: number): AbandonedClaims<V, K> | undefined {
  if (session.holder === undefined || (queue.value !== undefined && queue.records === undefined)) return undefined;
  return new AbandonedClaims(session, session.holder, queue.all ?? queue.ahead, queue.records, token);
}

async function isBlocked<V, K>(session: Session<V, K>, queue: ClaimQueue, token: number, signal: AbortSignal): Promise<boolean> {
  const next = await nextAhead(session, queue, token, signal);
  // This lets the queue move, so that a later attempt can succeed.
  if (next?.isOwn === false && !next.isOldest) await abandonedAhead(session, queue, token)?.sweep(signal);
  return next !== undefined;
}

/** Waits for the claim directly ahead, then checks again. A release thus wakes only one waiter. */
async function untilFirst<V, K>(session: Session<V, K>, queue: ClaimQueue, token: number, deadline: Deadline): Promise<void> {
  const { signal } = deadline;
  // Candidates wait for a long time by design, and a wait with a timeout ends with an error.
  const warns = queue.value === undefined && deadline.leftMs === undefined;
  const abandoned = abandonedAhead(session, queue, token);
  // The claim ahead does not name a candidate's holder, so only a sweep can recognize it.
  if (queue.records !== undefined) await abandoned?.sweep(signal);
  for (;;) {
    const next = await nextAhead(session, queue, token, signal);
    if (next === undefined) return;
    const timer = warns ? session.client.clock.timer(SILENT_WAIT_MS, () => warnAboutWait(session.client, next.key)) : undefined;
    // Of this client's consecutive waiters, only the first reads the whole queue.
    const stopSweeping = next.isOwn ? undefined : abandoned?.keepSweeping();
    try {
      await untilDeleted(session, next.key, next.revision + 1, signal);
    } finally {
      timer?.cancel();
      stopSweeping?.();
    }
  }
}

const warnedAboutWait = new WeakSet<object>();

/** Warns once per client, since long waits are normal in some programs. */
function warnAboutWait(client: Pick<EtcdClient, "caller">, key: Uint8Array): void {
  if (warnedAboutWait.has(client)) return;
  warnedAboutWait.add(client);
  client.caller.warn(
    "HOLDFAST_LOCK_WAIT",
    `a lock has waited ${SILENT_WAIT_MS / 1000} s for the key ${JSON.stringify(utf8Text(key))}; if its process has died, the wait ends when its session expires (ttlSeconds, 60 by default); pass timeoutMs to limit the wait`,
  );
}

interface ClaimAhead {
  readonly key: Uint8Array;
  readonly revision: number;
  /** It belongs to the same embedded client. */
  readonly isOwn: boolean;
  readonly isOldest: boolean;
}

const SCAN_LIMIT_FIRST = 1;
const SCAN_LIMIT_MAX = 128;

/**
 * Returns the claim directly ahead and the revision it was read at, or undefined if there is none.
 * @throws LockLostError if this claim's key no longer exists
 */
async function nextAhead<V, K>(
  session: Session<V, K>,
  queue: ClaimQueue,
  token: number,
  signal: AbortSignal,
): Promise<ClaimAhead | undefined> {
  const { key, ahead, isClaim } = queue;
  const { raw, holder } = session;
  let below = token;
  for (let limit = SCAN_LIMIT_FIRST; ; limit = Math.min(limit * 8, SCAN_LIMIT_MAX)) {
    const older = { prefix: true, maxCreateRevision: below - 1, sort: { by: "createRevision", order: "descending" }, limit } as const;
    // Read both atomically. An empty queue ahead counts only if our own key still exists, and the
    // lease may have expired during the wait.
    const read = raw.txn().do(op.get(key), op.range(ahead, older));
    const { results, revision } = await despiteOutages(raw.clock, signal, () => read.commit({ signal }));
    const [own, others] = results as readonly [{ createRevision: number } | undefined, RangeResult<Uint8Array, Uint8Array>];
    if (own?.createRevision !== token) throw new LockLostError({ key });
    const { kvs } = others;
    for (const kv of kvs) {
      const name = utf8Text(kv.key);
      if (kv.lease === 0n) warnAboutUnrelatedKey(session, ahead, name);
      if (!isClaim(name, kv.lease)) continue;
      // Read again, because the claim may have changed, and this claim's lease may have ended.
      if (await abandonedAhead(session, queue, token)?.removeLock(kv, signal)) return nextAhead(session, queue, token, signal);
      return { key: kv.key, revision, isOwn: holderInValue(utf8Text(kv.value)) === holder, isOldest: !others.more && kv === kvs.at(-1) };
    }
    const last = kvs[kvs.length - 1];
    if (last === undefined || kvs.length < limit) return undefined;
    // Each claim has a distinct create revision, so none is skipped.
    below = last.createRevision;
  }
}

/**
 * Warns once per session and prefix. etcd's own clients treat such a key as a holder and wait for
 * it forever.
 */
function warnAboutUnrelatedKey<V, K>({ warnedPrefixes, client }: Session<V, K>, ahead: string, name: string): void {
  if (warnedPrefixes.has(ahead)) return;
  warnedPrefixes.add(ahead);
  client.caller.warn(
    "HOLDFAST_KEY_AMONG_CLAIMS",
    `the key ${JSON.stringify(name)} is under the prefix of a lock or election but does not belong to it; etcd clients in other languages will wait for it forever, so move or delete it`,
  );
}

/**
 * Resolves when the key is deleted at or after `fromRevision`, or when that history has been
 * compacted. The caller must check the key again.
 */
export async function untilDeleted<V, K>(
  session: Pick<Session<V, K>, "raw">,
  key: Uint8Array | string,
  fromRevision: number,
  signal: AbortSignal | undefined,
): Promise<void> {
  const watch = session.raw.watch(key, { prefix: false, fromRevision, only: "deletes", signal });
  try {
    await watch.next();
  } catch (error) {
    if (!EtcdError.is(error) || error.reason !== "compacted") throw error;
  } finally {
    watch.close();
  }
}

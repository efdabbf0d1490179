/** Campaigns in a session of its own, and runs a function while this process leads. */

import type { EtcdClient } from "../client.ts";
import { LockLostError } from "../concurrency/errors.ts";
import { isOutage, needsNewSession } from "../concurrency/outages.ts";
import { enlist, neverSettled, type ReplaceOptions } from "../concurrency/replacement.ts";
import { openSession } from "../concurrency/session.ts";
import { linked, pause } from "../deadline.ts";
import { canceledError } from "../errors.ts";
import type { TxnBuilder } from "../kv/txn.ts";
import { OptionNames } from "../option-names.ts";
import type { ValueInput } from "../values/coding.ts";
import { warn } from "../warning.ts";
import { revokePreviousInstance } from "./candidate-records.ts";
import { campaign } from "./election.ts";

export interface LeaderContext<V = string, K = string> {
  /** See `LockContext.token`. */
  readonly token: number;
  /**
   * Aborted when the leadership may have been lost or the caller's signal is aborted. Stop working
   * when it fires.
   */
  readonly signal: AbortSignal;
  /** A transaction that runs only while the leadership lasts. */
  readonly txn: () => TxnBuilder<V, K>;
  readonly proclaim: (value: ValueInput<V>) => Promise<void>;
}

export interface LeaderOptions<V> extends ReplaceOptions {
  /** The session's TTL: how long other candidates wait if this process dies. Default 15. */
  readonly ttlSeconds?: number | undefined;
  /** The candidate's value. Default: empty. */
  readonly value?: ValueInput<V> | undefined;
  /**
   * An identity that is stable across restarts, such as the member, host or pod name. A candidacy
   * left over from before a restart then ends immediately instead of after the TTL. It must be
   * unique among running processes: a later process ends the leadership of an earlier one with the
   * same identity.
   */
  readonly identity?: string | undefined;
  /** Withdraws the candidacy or, while leading, signals `fn` to stop and resigns. */
  readonly signal?: AbortSignal | undefined;
}

const OPTIONS = new OptionNames<LeaderOptions<unknown>>({ ttlSeconds: true, value: true, identity: true, signal: true, replace: true });
const CAMPAIGN_PAUSE_MS = 500;
/** Shorter than the session default, so that failover does not take a minute. */
const LEADER_TTL_SECONDS = 15;

/**
 * Runs `fn` whenever this process is the leader, and campaigns again if the leadership is lost.
 *
 * If `fn` returns or throws while still leader, the process resigns and the promise settles with
 * that result. It rejects with `canceled` if the signal is aborted. `fn` never runs concurrently
 * with itself: after a loss, its signal is aborted and the next campaign waits for it to finish.
 *
 * An outage does not end the call. If `fn` throws an `EtcdError` because the cluster is unavailable
 * or a request timed out, the process resigns and campaigns again. The call rejects with
 * `server-failed` if the client's embedded member has failed permanently. A call that a later one
 * has replaced signals `fn` to stop, resigns, and never settles.
 */
export async function runWhileLeader<V, K, T>(
  client: EtcdClient<V, K>,
  name: string,
  fn: (leader: LeaderContext<V, K>) => Promise<T> | T,
  options: LeaderOptions<V> = {},
): Promise<T> {
  OPTIONS.check("runWhileLeader", options);
  const replaced = new AbortController();
  const forget = enlist(client, "leader", name, options, () => replaced.abort());
  const { signal, done } = linked(options.signal, replaced.signal);
  try {
    return await leadRepeatedly(client, name, fn, { ...options, signal });
  } catch (error) {
    if (replaced.signal.aborted && options.signal?.aborted !== true) return neverSettled();
    throw error;
  } finally {
    done();
    forget();
  }
}

async function leadRepeatedly<V, K, T>(
  client: EtcdClient<V, K>,
  name: string,
  fn: (leader: LeaderContext<V, K>) => Promise<T> | T,
  options: LeaderOptions<V>,
): Promise<T> {
  const { signal } = options;
  const throwIfOver = (): void => {
    if (signal?.aborted === true) throw canceledError(signal);
    if (client.failure.error !== undefined) throw client.failure.error;
  };
  for (;;) {
    throwIfOver();
    try {
      return await lead(client, name, fn, options);
    } catch (error) {
      if (error instanceof FnError) throw error.cause;
      throwIfOver();
      if (client.closed || !needsNewSession(error)) throw error;
    }
    await pause(client.clock, CAMPAIGN_PAUSE_MS, signal);
  }
}

/** Distinguishes errors thrown by the application's function from errors of the election. */
class FnError extends Error {}

async function lead<V, K, T>(
  client: EtcdClient<V, K>,
  name: string,
  fn: (leader: LeaderContext<V, K>) => Promise<T> | T,
  options: LeaderOptions<V>,
): Promise<T> {
  const { value = new Uint8Array(0), identity, signal, ttlSeconds = LEADER_TTL_SECONDS } = options;
  const session = await openSession(client, { signal, ttlSeconds });
  try {
    if (identity !== undefined) await revokePreviousInstance(session, name, identity, signal);
    const leadership = await campaign(session, name, value, { signal }, identity);
    const stop = linked(leadership.signal, signal);
    try {
      const result = await fn({
        token: leadership.token,
        signal: stop.signal,
        txn: () => leadership.txn(),
        proclaim: (next) => leadership.proclaim(next),
      });
      if (stop.signal.aborted) throw new LockLostError({ key: leadership.key });
      return result;
    } catch (error) {
      // An error after the stop signal is just how `fn` stopped.
      if (stop.signal.aborted) throw new LockLostError({ key: leadership.key }, { cause: error });
      // A request times out long before the lease does, so `fn` is the first to notice an outage.
      if (isOutage(error)) {
        warn("HOLDFAST_LEADER_RESTART", `the leader's function in the election ${name} failed with "${error}"; campaigning again`);
        throw error;
      }
      throw new FnError("", { cause: error });
    } finally {
      stop.done();
      await leadership.resign();
    }
  } finally {
    await session.end();
  }
}

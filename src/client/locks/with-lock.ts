/** Holds a lock in a session of its own. */

import type { EtcdClient } from "../client.ts";
import { openSession, type SessionOptions, type WaitOptions } from "../concurrency/session.ts";
import type { CallOptions } from "../deadline.ts";
import { CALL_NAMES, OptionNames } from "../option-names.ts";
import type { LockContext } from "./mutex.ts";

type LockOptions = WaitOptions & Pick<SessionOptions, "ttlSeconds" | "identity">;

const OPTIONS = new OptionNames<LockOptions & CallOptions>({ ttlSeconds: true, identity: true, ...CALL_NAMES });

/**
 * Runs `fn` while holding the lock `name`, using a new session: see `Mutex.run`. If you lock
 * often, open one session and use `session.withLock` to avoid granting a lease each time.
 */
export async function withLock<V, K, T>(
  client: EtcdClient<V, K>,
  name: string,
  fn: (lock: LockContext<V, K>) => Promise<T> | T,
  options: LockOptions = {},
): Promise<T> {
  OPTIONS.check("withLock", options);
  const { ttlSeconds, identity, signal, timeoutMs, retry, requireLeader }: LockOptions & CallOptions = options;
  const wait = { signal, timeoutMs };
  const session = await openSession(client, { ...wait, retry, requireLeader, ttlSeconds, identity });
  try {
    return await session.withLock(name, fn, wait);
  } finally {
    await session.end();
  }
}

/** Holds a lock in a session of its own. */

import type { EtcdClient } from "../client.ts";
import type { CallOptions } from "../deadline.ts";
import type { LockContext } from "./mutex.ts";
import { openSession, type SessionOptions, type WaitOptions } from "./session.ts";

/**
 * Runs `fn` while holding the lock `name`, using a new session: see `Mutex.run`. If you lock
 * often, open one session and use `session.withLock` to avoid granting a lease each time.
 */
export async function withLock<V, K, T>(
  client: EtcdClient<V, K>,
  name: string,
  fn: (lock: LockContext<V, K>) => Promise<T> | T,
  options: WaitOptions & Pick<SessionOptions, "ttlSeconds"> = {},
): Promise<T> {
  const { ttlSeconds, ...wait } = options;
  const opening: CallOptions & SessionOptions = { ...wait, ...(ttlSeconds === undefined ? {} : { ttlSeconds }) };
  const session = await openSession(client, opening);
  try {
    return await session.withLock(name, fn, wait);
  } finally {
    await session.end();
  }
}

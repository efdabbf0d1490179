/**
 * The keys that say which process a candidate belongs to. A lock stores that in the value of its
 * claim, but a candidate's value is the program's. The records are outside the election's prefix,
 * because etcd's clients take every key there for a candidate. Each is attached to its session's
 * lease.
 *
 * - `__<name>/candidates/<identity>` is the record of a call with the option `identity`.
 * - `__<name>/candidates/<holder>/<lease>` is the record of an embedded client.
 */

import { isRpcError } from "../../api/index.ts";
import { EtcdError } from "../../base/errors.ts";
import { despiteOutages } from "../concurrency/outages.ts";
import type { Session } from "../concurrency/session.ts";

export function recordsOf(name: string): string {
  return `__${name}/candidates/`;
}

/** Undefined unless the session belongs to an embedded client. */
export function recordKeyOf(records: string, { holder, suffix }: Pick<Session, "holder" | "suffix">): string | undefined {
  return holder === undefined ? undefined : `${records}${holder}/${suffix}`;
}

export function holderIn(records: string, key: string): string {
  return key.slice(records.length, key.lastIndexOf("/"));
}

/**
 * Deletes the record of the process that opened an adopted lease. The candidacy is now shared, so
 * it must not be removed when that process exits.
 */
export async function disownCandidacy<V, K>(session: Session<V, K>, records: string, signal: AbortSignal): Promise<void> {
  const keys = session.raw.withTextKeys();
  try {
    await despiteOutages(keys.clock, signal, async () => {
      const { kvs } = await keys.range(records, { prefix: true, signal });
      for (const { key } of kvs) if (key.endsWith(`/${session.suffix}`)) await keys.delete(key, { signal });
    });
  } catch (error) {
    if (!isRpcError(error, "permission-denied")) throw error;
  }
}

/**
 * Revokes the lease that a previous instance of `identity` used in the election `name`, which ends
 * that candidacy. Then records this session's lease for the next instance.
 */
export async function revokePreviousInstance<V, K>(
  session: Session<V, K>,
  name: string,
  identity: string,
  signal: AbortSignal | undefined,
): Promise<void> {
  const { client, raw, lease } = session;
  const key = recordsOf(name) + identity;
  const former = await raw.get(key, { signal });
  try {
    if (former !== undefined) await client.leases.revoke(former.lease, { retry: "always", signal });
  } catch (error) {
    if (!EtcdError.is(error) || error.reason !== "lease-not-found") throw error;
  }
  await raw.put(key, new Uint8Array(0), { lease: lease.id, retry: "always", signal });
}

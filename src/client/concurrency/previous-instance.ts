/** Lets a restarted process become leader without waiting for its previous lease to expire. */

import { EtcdError } from "../../base/errors.ts";
import { isPredecessor, memberPart } from "./embedded-holder.ts";
import type { Session } from "./session.ts";

/**
 * Revokes the lease that a previous instance of `identity` used in the election `name`, which ends
 * that candidacy. Then records this session's lease for the next instance. The record is attached
 * to the lease, so it exists exactly as long as the lease does.
 *
 * Without an identity, the client of an embedded member is identified by that member.
 */
export async function revokePreviousInstance<V, K>(
  session: Session<V, K>,
  name: string,
  identity: string | undefined,
  signal: AbortSignal | undefined,
): Promise<void> {
  const { client, lease, holder } = session;
  const notes = session.raw.withTextKeys();
  const prefix = `__${name}/candidates/`;
  // Several campaigns can share an embedded client, so each has a record of its own.
  const key = identity ?? (holder === undefined ? undefined : `${holder}/${session.suffix}`);
  if (key === undefined) return;
  const { kvs } = await notes.range(prefix + (identity ?? memberPart(key)), { prefix: identity === undefined, signal });
  for (const former of kvs) {
    if (identity === undefined && !isPredecessor(client, former.key.slice(prefix.length, former.key.lastIndexOf("/")))) continue;
    try {
      await client.leases.revoke(former.lease, { retry: "always", signal });
    } catch (error) {
      if (!EtcdError.is(error) || error.reason !== "lease-not-found") throw error;
    }
  }
  await notes.put(prefix + key, new Uint8Array(0), { lease: lease.id, retry: "always", signal });
}

/** Lets a restarted process become leader without waiting for its previous lease to expire. */
import { EtcdError } from "../../base/errors.ts";
import type { Session } from "./session.ts";

/**
 * Revokes the lease that a previous instance of `identity` used in the election `name`, which ends
 * that candidacy. Then records this session's lease for the next instance. The record is attached
 * to the lease, so it exists exactly as long as the lease does.
 */
export async function revokePreviousInstance<V, K>(
  session: Session<V, K>,
  name: string,
  identity: string,
  signal: AbortSignal | undefined,
): Promise<void> {
  const { client, lease } = session;
  const notes = session.raw.withTextKeys();
  const key = `__${name}/candidates/${identity}`;
  const former = await notes.get(key, { signal });
  if (former !== undefined) {
    try {
      await client.leases.revoke(former.lease, { retry: "always", signal });
    } catch (error) {
      if (!EtcdError.is(error) || error.reason !== "lease-not-found") throw error;
    }
  }
  await notes.put(key, new Uint8Array(0), { lease: lease.id, retry: "always", signal });
}

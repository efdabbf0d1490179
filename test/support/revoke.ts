import * as api from "../../src/api/index.ts";
import type { EtcdClient } from "../../src/client/index.ts";

/** Revokes a key's lease as `etcdctl` does. `leases.revoke` rejects one that puts can share. */
export async function revokeLeaseOf(client: EtcdClient, key: string): Promise<void> {
  const id = (await client.get(key))?.lease ?? 0n;
  await client.caller.unary(api.LeaseService.leaseRevoke, { id }, undefined, "write");
}

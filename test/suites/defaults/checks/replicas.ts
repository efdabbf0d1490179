/** The running replicas must be the voters of one cluster, and store the same data. */
import assert from "node:assert/strict";
import { isDeepStrictEqual } from "node:util";
import type { Service } from "../service.ts";
import { until } from "../until.ts";

export async function checkReplicas({ client, replicas }: Service): Promise<string> {
  const statuses = await Promise.all(replicas.map((replica) => replica.client.maintenance.status()));
  const ids = new Set(statuses.map(({ header }) => header?.memberId));
  await until("the voters are the running replicas", async () => {
    const voters = (await client.cluster.members()).filter(({ isLearner }) => !isLearner);
    return isDeepStrictEqual(new Set(voters.map(({ id }) => id)), ids);
  });
  const { kvs, revision } = await client.range("", { prefix: true });
  for (const replica of replicas) {
    // A replica serves a linearizable read from its own store, once it has caught up.
    const own = await replica.client.range("", { prefix: true, revision });
    assert(isDeepStrictEqual(own.kvs, kvs), `${replica.process.journal.name} has other data at revision ${revision}`);
  }
  return `${kvs.length} keys on ${replicas.length} voters`;
}

/** Two ways to discard the history that a quiet watch has skipped. */
import assert from "node:assert/strict";
import { type EtcdClient, EtcdError, op } from "../../../src/client/index.ts";
import { until } from "./until.ts";

/** docs/operations/autopilot.md: the leader compacts a history of 200,000 changes. */
const CHANGES = 210_000;
const CHANGES_PER_TRANSACTION = 125;

/** Rewrites a few keys until the default policy has compacted all earlier writes. */
export async function provokeCompaction(client: EtcdClient): Promise<void> {
  const rewrite = client.txn().do(...Array.from({ length: CHANGES_PER_TRANSACTION }, (_, at) => op.put(`rewritten/${at}`, "")));
  const { revision } = await rewrite.commit();
  for (let count = 0; count < CHANGES; count += CHANGES_PER_TRANSACTION) await rewrite.commit();
  await until("the leader has compacted the history", () => isCompacted(client, revision));
}

export async function compact(client: EtcdClient, revision: number): Promise<void> {
  await client.compact(revision);
  assert(await isCompacted(client, revision - 1), `revision ${revision - 1} is still readable`);
}

async function isCompacted(client: EtcdClient, revision: number): Promise<boolean> {
  try {
    await client.get("counter", { revision });
    return false;
  } catch (error) {
    if (EtcdError.is(error) && error.reason === "compacted") return true;
    throw error;
  }
}

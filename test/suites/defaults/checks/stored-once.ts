/** Compares calls that each create one key with the store. */
import assert from "node:assert/strict";
import type { EtcdClient } from "../../../../src/client/index.ts";
import { type Call, withOutcome } from "../journal.ts";

/** An acknowledged call must have its key, and an uncertain one may. Returns revisions by ID. */
export async function checkStoredOnce(client: EtcdClient, prefix: string, calls: readonly Call[]): Promise<Map<string, number>> {
  const { kvs } = await client.range(prefix, { prefix: true });
  const revisions = new Map(kvs.map(({ key, modRevision }) => [key.slice(prefix.length), modRevision]));
  const possible = new Set(withOutcome(calls, "acknowledged", "uncertain").map(({ id }) => prefix + id));
  for (const { id } of withOutcome(calls, "acknowledged")) assert(revisions.has(id), `${prefix}${id} is missing for an acknowledged call`);
  for (const { key, version } of kvs) {
    assert(possible.has(key), `${key} is stored, but its call was rejected or never made`);
    assert(version === 1, `${key} was written ${version} times`);
  }
  return revisions;
}

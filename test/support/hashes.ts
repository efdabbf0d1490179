/** What members of a cluster say of their keys, to be equal. */
import * as api from "../../src/api/index.ts";
import type { ProcessCluster } from "./process-cluster.ts";
import { eventually } from "./waiting.ts";

/**
 * Of all running members, at one revision that all have reached, and after the same compaction: one
 * that has compacted and one that has not tell different hashes.
 */
export async function hashesOf(cluster: ProcessCluster): Promise<readonly string[]> {
  return await eventually("all members tell the hash of one revision", async () => {
    const ask = async (request: object): Promise<readonly api.HashKVResponse[]> => {
      const answers = cluster.running.map((member) => cluster.call(member, "/v3/maintenance/hashkv", request));
      return (await Promise.all(answers)).map((text) => api.parseJson(api.HashKVResponse, text));
    };
    const revision = Math.min(...(await ask({})).map(({ header }) => header?.revision ?? 0));
    const answers = await ask({ revision: String(revision) });
    return new Set(answers.map(({ compactRevision }) => compactRevision)).size === 1
      ? answers.map(({ hash }) => `${hash} at ${revision}`)
      : undefined;
  });
}

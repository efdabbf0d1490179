/** `snapshot save --keep-unrelated`: a cluster that lost its data must not overwrite its last snapshot. */
import { existsSync } from "node:fs";
import { readFile, rename, writeFile } from "node:fs/promises";
import * as api from "../../api/index.ts";
import type { Client } from "./client.ts";

/** Renames the file unless it holds an earlier state of this cluster. Returns its new name. */
export async function keepUnrelated(client: Client, path: string, timeoutMs: number): Promise<string | undefined> {
  const { header } = await client.call(api.MaintenanceService.status, api.StatusRequest.create(), { timeoutMs });
  const [cluster, revision] = [header?.clusterId.toString(16), header?.revision ?? 0];
  // A snapshot does not name its cluster.
  const record = `${path}.source`;
  const [lastCluster, lastRevision] = existsSync(record) ? (await readFile(record, "utf8")).split(" ") : [];
  const isRelated = lastCluster === cluster && Number(lastRevision) <= revision;
  const kept = isRelated || !existsSync(path) ? undefined : `${path}.before-${new Date().toISOString().replace(/[-:]/g, "")}`;
  if (kept !== undefined) await rename(path, kept);
  await writeFile(record, `${cluster} ${revision}\n`, { flush: true });
  return kept;
}

/** Leases whose IDs hold their deadlines, beside an ordinary one. They are granted at 00:30. */
import { observe } from "../observe.ts";
import { type PackedFiles, packFiles } from "../packed-files.ts";
import { clockAt } from "../replica-config.ts";
import type { DataHolds } from "../samples.ts";
import type { Released } from "./released.ts";

export async function makeDeadlineLeases(released: Released, dataDir: string): Promise<[PackedFiles, DataHolds]> {
  const server = await released.start("deadlines", dataDir, released.network(), { clock: clockAt(() => 0.5) });
  await server.ready;
  const { client } = server;
  for (const [key, ttlSeconds] of Object.entries({ seconds: 99, hour: 3600, day: 86_400 })) await client.put(key, "", { ttlSeconds });
  await client.put("ordinary", "", { lease: (await client.leases.grant({ ttlSeconds: 3600 })).id });
  const data = await observe(server.clientUrls[0] as string);
  await server.close();
  return [packFiles(dataDir), { data }];
}

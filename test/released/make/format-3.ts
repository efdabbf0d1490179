/** Makes a member whose store has format 3, with rows that refer to their segment's dictionary. */
import { join } from "node:path";
import { DOCUMENTS } from "../documents.ts";
import { type PackedFiles, packFiles } from "../packed-files.ts";
import type { StoreHolds } from "../samples.ts";
import type { Released } from "./released.ts";

export async function makeStoreOfFormat3(released: Released, dataDir: string): Promise<[PackedFiles, StoreHolds]> {
  const server = await released.start("format-3", dataDir, released.network());
  await server.ready;
  for (const [key, value] of DOCUMENTS) await server.client.put(key, value);
  await server.close();
  const packed = packFiles(dataDir);
  return [packed, { hashKv: JSON.parse(released.run("etcdutl", "hashkv", join(dataDir, "member/snap/db"), "-w", "json")) }];
}

/** A continuous backup in `backup`: a snapshot, and changes to keys, leases and users after it. */
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { eventually } from "../../support/waiting.ts";
import { backupSource, restoreFlags } from "../member-config.ts";
import { observe } from "../observe.ts";
import { type PackedFiles, packFiles } from "../packed-files.ts";
import type { DataHolds } from "../samples.ts";
import type { Released } from "./released.ts";

export async function makeContinuousBackup(released: Released, directory: string, isEncrypted: boolean): Promise<[PackedFiles, DataHolds]> {
  mkdirSync(directory);
  const backupUrl = pathToFileURL(join(directory, "backup")).href;
  const backupRecipient = isEncrypted ? released.run("etcdutl", "backup", "keygen", join(directory, "identity")).trim() : undefined;
  const untilUploaded = ({ revision }: { readonly revision: number }): Promise<boolean> =>
    eventually(`revision ${revision} is uploaded`, () => released.run("etcdutl", "backup", "list", backupUrl).includes(` to ${revision},`));

  const before = await released.start("source", `${directory}-source`, released.network());
  await before.ready;
  await before.client.put("deleted", "1");
  const inSnapshot = await before.client.put("in the snapshot", "1", { ttlSeconds: 1_000_000 });
  await before.close();

  const server = await released.start("source", `${directory}-source`, released.network(), { backupUrl, backupRecipient });
  await server.ready;
  await untilUploaded(inSnapshot);
  const { client } = server;
  await client.auth.addRole("reader");
  await client.auth.addUser("ann", "ann-pw");
  await client.auth.grantRole("ann", "reader");
  await untilUploaded(await client.put("in the changes", "2", { ttlSeconds: 2_000_000 }));
  await client.delete("deleted");
  await untilUploaded(await client.put("last", "3"));
  await server.close();

  const dataDir = `${directory}-restored`;
  released.run("etcdutl", "backup", "restore", ...backupSource(directory), "--bump-revision", "0", ...restoreFlags("again", dataDir));
  const restored = await released.start("again", dataDir, released.network());
  await restored.ready;
  const data = await observe(restored.clientUrls[0] as string);
  await restored.close();
  return [packFiles(directory), { data }];
}

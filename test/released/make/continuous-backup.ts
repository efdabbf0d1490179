/** A continuous backup in `backup`: a snapshot, and changes to keys, leases and users after it. */
import { mkdirSync, mkdtempSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import type { EtcdClient } from "../../../src/index.ts";
import { eventually } from "../../support/waiting.ts";
import { backupSource, restoreFlags } from "../member-config.ts";
import { type Observed, observe } from "../observe.ts";
import { type PackedFiles, packFiles } from "../packed-files.ts";
import type { DataHolds, TimelinesHolds } from "../samples.ts";
import type { Released } from "./released.ts";

export async function makeContinuousBackup(released: Released, directory: string, isEncrypted: boolean): Promise<[PackedFiles, DataHolds]> {
  mkdirSync(directory);
  const backupUrl = pathToFileURL(join(directory, "backup")).href;
  const backupRecipient = isEncrypted ? released.run("etcdutl", "backup", "keygen", join(directory, "identity")).trim() : undefined;
  const untilUploaded = uploadWaiter(released, backupUrl);

  const before = await released.start("source", `${directory}-source`, released.network());
  await before.ready;
  await before.client.put("deleted", "1");
  const inSnapshot = await before.client.put("in the snapshot", "1", await leased(before.client, 1_000_000));
  await before.close();

  const server = await released.start("source", `${directory}-source`, released.network(), { backupUrl, backupRecipient });
  await server.ready;
  await untilUploaded(inSnapshot);
  const { client } = server;
  await client.auth.addRole("reader");
  await client.auth.addUser("ann", "ann-pw");
  await client.auth.grantRole("ann", "reader");
  await untilUploaded(await client.put("in the changes", "2", await leased(client, 2_000_000)));
  await client.delete("deleted");
  await untilUploaded(await client.put("last", "3"));
  await server.close();

  return [packFiles(directory), { data: await observeRestored(released, directory) }];
}

/** Two timelines. The second was restored to a point before the last write of the first. */
export async function makeRestoredTimeline(released: Released, directory: string): Promise<[PackedFiles, TimelinesHolds]> {
  mkdirSync(directory);
  const backupUrl = pathToFileURL(join(directory, "backup")).href;
  const untilUploaded = uploadWaiter(released, backupUrl);
  const first = await released.start("first", `${directory}-first`, released.network(), { backupUrl });
  await first.ready;
  const point = await first.client.put("in both", "1");
  await untilUploaded(point);
  await untilUploaded(await first.client.put("only in the older", "2"));
  await first.close();
  const name = /^timeline (\S+)/.exec(released.run("etcdutl", "backup", "list", backupUrl))?.[1] as string;

  const dataDir = `${directory}-second`;
  const flags = ["--replace", "--to-revision", `${point.revision}`, ...restoreFlags("first", dataDir)];
  released.run("etcdutl", "backup", "restore", backupUrl, ...flags);
  const second = await released.start("first", dataDir, released.network(), { backupUrl });
  await second.ready;
  for (const value of ["3", "4"]) await untilUploaded(await second.client.put("only in the newer", value));
  await second.close();

  const older = { name, data: await observeRestored(released, directory, "--timeline", name) };
  return [packFiles(directory), { data: await observeRestored(released, directory), older }];
}

/** The `ttlSeconds` of a put would end on a date, and the sample with it. */
async function leased(client: EtcdClient, ttlSeconds: number): Promise<{ lease: bigint }> {
  return { lease: (await client.leases.grant({ ttlSeconds })).id };
}

export function uploadWaiter(released: Released, backupUrl: string): (write: { readonly revision: number }) => Promise<boolean> {
  return ({ revision }) =>
    eventually(`revision ${revision} is uploaded`, () => released.run("etcdutl", "backup", "list", backupUrl).includes(` to ${revision},`));
}

async function observeRestored(released: Released, directory: string, ...flags: readonly string[]): Promise<Observed> {
  const dataDir = mkdtempSync(`${directory}-restored-`);
  const source = [...backupSource(directory), ...flags];
  released.run("etcdutl", "backup", "restore", ...source, "--bump-revision", "0", ...restoreFlags("again", dataDir));
  const restored = await released.start("again", dataDir, released.network());
  await restored.ready;
  const data = await observe(restored.clientUrls[0] as string);
  await restored.close();
  return data;
}

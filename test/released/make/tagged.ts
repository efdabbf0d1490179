/**
 * A store in `data` that has replaced the one in `former` as the owner of `backup`. Its collection
 * has two multi-key indexes, and a unique index that was complete before it was dropped.
 */
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import type * as Concurrency from "../../../src/client/concurrency/index.ts";
import type * as Client from "../../../src/client/index.ts";
import { FLAGS, type Flag } from "../flags.ts";
import { restoreFlags } from "../member-config.ts";
import { observe } from "../observe.ts";
import { type PackedFiles, packFiles } from "../packed-files.ts";
import type { DataHolds } from "../samples.ts";
import { uploadWaiter } from "./continuous-backup.ts";
import type { Released } from "./released.ts";

/** As 0.10.0 declares them. */
const KEPT = { tag: { keys: ({ tags }: Flag) => tags }, alias: { unique: true, keys: ({ aliases }: Flag) => aliases } };
const DROPPED = { name: { unique: true, key: ({ name }: Flag) => name } };

export async function makeTagged(released: Released, directory: string): Promise<[PackedFiles, DataHolds]> {
  mkdirSync(directory);
  const backupUrl = pathToFileURL(join(directory, "backup")).href;
  const untilUploaded = uploadWaiter(released, backupUrl);
  const former = await released.start("tagged", join(directory, "former"), released.network(), { backupUrl });
  await former.ready;
  await untilUploaded(await former.client.put("in both", "1"));
  await former.close();

  const dataDir = join(directory, "data");
  released.run("etcdutl", "backup", "restore", backupUrl, "--replace", ...restoreFlags("tagged", dataDir));
  const server = await released.start("tagged", dataDir, released.network(), { backupUrl });
  await server.ready;
  const { Collection } = await released.source<typeof Concurrency>("client/concurrency/index");
  const { json } = await released.source<typeof Client>("client/index");
  const open = (indexes: object) =>
    new Collection(server.client, "flags", { codec: json<Flag>(), id: ({ id }) => id, indexes: indexes as never });
  const flags = open({ ...KEPT, ...DROPPED });
  await flags.put({ ...FLAGS.dark, tags: ["former", "ui"], aliases: ["former", "night"] });
  for (const flag of Object.values(FLAGS)) await flags.put(flag);
  await flags.indexed();
  await open(KEPT).dropOtherIndexes();
  await untilUploaded(await server.client.put("only in the owner", "2"));
  const data = await observe(server.clientUrls[0] as string);
  await server.close();
  return [packFiles(directory), { data }];
}

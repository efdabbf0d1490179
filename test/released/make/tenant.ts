/** A member in `data` with a collection and two full limits, and its continuous backup in `backup`. */
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import type * as Concurrency from "../../../src/client/concurrency/index.ts";
import { observe } from "../observe.ts";
import { type PackedFiles, packFiles } from "../packed-files.ts";
import { PEOPLE, peopleOf } from "../people.ts";
import { clockAt } from "../replica-config.ts";
import type { DataHolds } from "../samples.ts";
import { uploadWaiter } from "./continuous-backup.ts";
import type { Released } from "./released.ts";

export async function makeTenant(released: Released, directory: string): Promise<[PackedFiles, DataHolds]> {
  mkdirSync(directory);
  const backupUrl = pathToFileURL(join(directory, "backup")).href;
  const server = await released.start("tenant", join(directory, "data"), released.network(), { backupUrl, clock: clockAt(() => 0.5) });
  await server.ready;
  const { client } = server;
  const people = peopleOf(await released.source<typeof Concurrency>("client/concurrency/index"), client);
  await people.put({ ...PEOPLE.ann, email: "former@example.test", team: "ops" });
  await people.put({ ...PEOPLE.bob, number: 3, email: "deleted@example.test" });
  await people.delete([PEOPLE.bob.tenant, 3]);
  for (const person of [PEOPLE.ann, PEOPLE.bob, PEOPLE.withoutEmail]) await people.put(person);
  await people.put(PEOPLE.expiring, { ttlSeconds: 3600 });
  await people.indexed();

  await client.maintenance.setLimit("few/", { keys: 2 });
  await client.maintenance.setLimit("small/", { bytes: 1000 });
  for (const key of ["few/1", "few/2"]) await client.put(key, "");
  await uploadWaiter(released, backupUrl)(await client.put("small/1", "x".repeat(600)));
  const data = await observe(server.clientUrls[0] as string);
  await server.close();
  return [packFiles(directory), { data }];
}

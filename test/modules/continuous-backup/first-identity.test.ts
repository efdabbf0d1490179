/** A cluster that gets its first history identity, as after a migration from etcd, keeps one backup. */
import { join } from "node:path";
import { expect, it } from "vitest";
import { silentLogger } from "../../../src/base/logger.ts";
import { systemDisk } from "../../../src/base/system/disk.ts";
import { type Identity, IdentityFile, readIdentity } from "../../../src/server/directory/identity-file.ts";
import { put, startCluster } from "../../support/cluster.ts";
import { eventually } from "../../support/waiting.ts";
import { archived, Site, stateOfMember, timelinesOf } from "./support.ts";

it.for([
  ["has the last archived entry", {}],
  ["is compacted past that entry", { snapshotCount: 2, snapshotCatchupEntries: 1 }],
] as const)("the leader moves to a new timeline before its next upload, if its log %s", { timeout: 60_000 }, async ([, config]) => {
  await using site = new Site();
  const cluster = await startCluster(["a", "b", "c"]);
  await using _ = { [Symbol.asyncDispose]: () => cluster.close() };
  for (const name of cluster.names) {
    await cluster.stop(name);
    const [disk, directory] = [systemDisk(), join(cluster.directory(name), "member")];
    const identity = (await readIdentity(disk, directory, silentLogger)) as Identity;
    const file = new IdentityFile(disk, directory, silentLogger, identity, identity);
    file.setHistoryIdentity(undefined);
    await file.settled();
  }
  // The cluster gets no identity while one member is away.
  await Promise.all(["a", "b"].map(async (name) => (await cluster.start(name, { backupUrl: site.url, ...config })).ready));
  const leader = await cluster.leader();
  await put(leader, "before", "");
  await archived(leader);
  // These entries have no rows to archive.
  for (let i = 0; i < 20; i++) await leader.client.maintenance.alarms();
  const last = await cluster.start("c", { backupUrl: site.url });
  await eventually("an identity", () => last.server.historyIdentity !== undefined);

  await put(leader, "after", "");
  await archived(await cluster.leader());
  expect((await timelinesOf(site.url)).map(({ state }) => state)).toEqual(["expiring", "current"]);
  expect((await site.restored()).contents).toBe((await stateOfMember(leader)).contents);
});

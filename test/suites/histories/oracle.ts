/**
 * What must hold at the end of every history: holdfast starts on etcd's data directory with the
 * same members, revision, hash and contents, works with the other members, and etcd starts again
 * after a rollback.
 */
import { deepStrictEqual } from "node:assert";
import { cpSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { dryRunTakeover } from "../../../src/add-ons/offline/tools/dry-run.ts";
import { migrateMember } from "../../../src/add-ons/offline/tools/migrate.ts";
import { silentLogger } from "../../../src/base/logger.ts";
import type { Random } from "../../../src/base/random.ts";
import { contentsOf } from "../../support/etcd-contents.ts";
import type { ServerKind } from "../../support/server-process.ts";
import type { AgedCluster, Member } from "./cluster.ts";
import { announce, disarm, oneIn, pick, promote, randomWrite, restoreStopped, write } from "./steps.ts";

type Contents = Readonly<Record<string, unknown>>;

export interface Trial {
  readonly cluster: AgedCluster;
  readonly random: Random;
  readonly holdfast: ServerKind;
  note(text: string): void;
}

/** Rejects with the first difference. */
export async function checkTakeover(trial: Trial): Promise<void> {
  const { cluster, random, holdfast, note } = trial;
  const replaced = await stopSome(trial);
  const [first] = replaced as [Member];
  const isAllStopped = cluster.members.every(({ process }) => process === undefined);
  const expected = isAllStopped ? await contentsOfCopies(cluster) : undefined;
  if (!isAllStopped && oneIn(random, 2) && (cluster.voters.length > 2 || first.isLearner))
    note(`meanwhile ${await write(cluster, random)}`);

  for (const member of replaced) member.kind = holdfast;
  await cluster.startAll();
  if (expected !== undefined) deepStrictEqual(await agreedContents(cluster), expected);
  for (const member of replaced) if (member.isLearner) await promote(cluster, member);
  await agreedContents(cluster);

  note("write and compact");
  const revision = await cluster.retry(
    "write through holdfast",
    async (client) => {
      await disarm(client);
      return (await client.put("after", "the takeover")).revision;
    },
    first,
  );
  const before = await agreedContents(cluster);
  if (oneIn(random, 2)) await cluster.retry("compact", (client) => client.compact(revision).catch(() => client.revision()), first);
  const last = await agreedContents(cluster);
  deepStrictEqual(last.revision, before.revision);

  note("roll back");
  await cluster.stop(replaced, pick(random, ["stop", "kill"] as const));
  for (const member of replaced) await rollBack(cluster, member);
  await cluster.startAll();
  deepStrictEqual(await agreedContents(cluster), last);
  await write(cluster, random);
  await agreedContents(cluster);
}

/** Ends the history. Returns the members to replace, which are stopped. */
async function stopSome(trial: Trial): Promise<readonly Member[]> {
  const { cluster, random, note } = trial;
  const how = pick(random, ["stop", "stop", "kill", "kill", "kill under load", "kill under load", "never start"] as const);
  if (how === "never start") note(await restoreStopped(cluster, random));
  else if (oneIn(random, 8) && cluster.voters.length === cluster.members.length) {
    await announce(cluster, pick(random, cluster.freeSlots()));
    note("add a learner that never starts");
  }
  const replaced = oneIn(random, 6) ? cluster.members : [pick(random, cluster.members)];
  note(`${how} ${replaced.map(({ name }) => name).join(" ")} and take over`);
  if (how === "never start") return replaced;
  await checkDryRun(cluster, replaced[0] as Member);
  const loadEnded = how === "kill under load" ? await beginLoad(trial) : undefined;
  await cluster.stop(replaced, how === "stop" ? "stop" : "kill");
  await loadEnded?.();
  return replaced;
}

/** Beside the running etcd, which commits to its database after every deletion. */
async function checkDryRun(cluster: AgedCluster, { dataDir, walDir }: Member): Promise<void> {
  await using client = cluster.connect();
  let isDone = false;
  const load = (async () => {
    while (!isDone) await client.put("churn", "").then(() => client.delete("churn"));
  })().catch(() => undefined);
  const result = await dryRunTakeover(dataDir, walDir).finally(() => {
    isDone = true;
  });
  await load;
  if (typeof result === "string") throw new Error(`the dry run failed: ${result}`);
}

/** Resolves when some writes are done and others are under way. Returns the wait for their end. */
async function beginLoad({ cluster, random }: Trial): Promise<() => Promise<void>> {
  await cluster.retry("disarm", disarm);
  const writes = Array.from({ length: 30 }, () => randomWrite(random));
  const client = cluster.connect();
  const requests = writes.map((one) => one(client).catch(() => undefined));
  await pick(random, requests);
  return async () => {
    client.close();
    await Promise.all(requests);
  };
}

/** What etcd makes of copies of the data directories, while the members are stopped. */
async function contentsOfCopies(cluster: AgedCluster): Promise<Contents> {
  const originals = cluster.members;
  const copy = (directory: string): string => {
    cpSync(directory, `${directory}-copy`, { recursive: true, filter: (path) => !path.endsWith(".tmp") });
    return `${directory}-copy`;
  };
  cluster.members = originals.map((one) => ({ ...one, dataDir: copy(one.dataDir), walDir: one.walDir && copy(one.walDir) }));
  await cluster.startAll();
  const contents = await agreedContents(cluster);
  await cluster.stop(cluster.members, "kill");
  for (const { dataDir, walDir } of cluster.members)
    for (const path of [dataDir, walDir ?? dataDir]) rmSync(path, { recursive: true, force: true });
  cluster.members = originals;
  return contents;
}

/** What all voters report. They have until the deadline to agree. */
function agreedContents(cluster: AgedCluster): Promise<Contents> {
  return cluster.retry("all voters report the same", async () => {
    const all = await Promise.all(cluster.voters.map((member) => contentsAt(cluster, member)));
    for (const one of all) deepStrictEqual(one, all[0]);
    return all[0] as Contents;
  });
}

async function contentsAt(cluster: AgedCluster, member: Member): Promise<Contents> {
  await using client = cluster.connect(member);
  // The hash is local, so the member must catch up first.
  await client.get("a");
  const { ids, ...contents } = await contentsOf(client);
  const [clusterId, memberId] = ids as [string, string];
  deepStrictEqual(memberId, String(await cluster.idOf(client, member)));
  return { ...contents, clusterId };
}

/** As the guide does it, inside the data directory. */
async function rollBack(cluster: AgedCluster, member: Member): Promise<void> {
  const { dataDir, walDir } = member;
  const outputDir = join(dataDir, "rollback");
  await migrateMember({ dataDir, walDir, outputDir, to: `etcd-${cluster.version}`, logger: silentLogger }, { lockTimeoutMs: 10_000 });
  renameSync(join(dataDir, "member"), join(dataDir, "member.holdfast"));
  renameSync(join(outputDir, "member"), join(dataDir, "member"));
  member.walDir = undefined;
  member.kind = undefined;
}

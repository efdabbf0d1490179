/** Real processes convert the stores that releases wrote, on nearly full disks. */
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, watch } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { beforeAll, expect, type TestContext, test } from "vitest";
import { createClient, type EtcdClient } from "../../src/client/index.ts";
import { prepareBuild, SERVER } from "../support/built.ts";
import { freePorts } from "../support/free-ports.ts";
import { hashesOf } from "../support/hashes.ts";
import { type Member, ProcessCluster } from "../support/process-cluster.ts";
import { replace } from "../support/replacing.ts";
import { holdfastKind } from "../support/server-process.ts";
import { SmallFileSystem } from "../support/small-file-system.ts";
import { eventually } from "../support/waiting.ts";
import { RELEASED_CHECKOUT, RELEASED_MISSING, releasedServer } from "./checkout.ts";
import { DOCUMENTS } from "./documents.ts";
import { Members, observed } from "./members.ts";
import { unpackFiles } from "./packed-files.ts";
import { sampleOf } from "./samples.ts";

const LONG = { timeout: 600_000 };
const DEADLINE_MS = 60_000;
const CURRENT = holdfastKind(SERVER);
const DISK_MEGABYTES = 400;
/** More than a WAL needs, but less than the reserve of a conversion on that disk. */
const TIGHT_BYTES = 150 << 20;
const BEGINS = "converting the store to format 3";
const WAITS = "the conversion to store format 3 waits for disk space";
const CONVERTED = "converted the store to format 3";

beforeAll(() => prepareBuild(), LONG.timeout);

function smallDisk(context: TestContext): SmallFileSystem {
  const directory = mkdtempSync(join(tmpdir(), "holdfast-conversion-"));
  const disk = SmallFileSystem.mount(directory, DISK_MEGABYTES);
  context.onTestFinished(() => {
    disk?.unmount();
    rmSync(directory, { recursive: true });
  });
  return disk ?? context.skip("nothing can be mounted here");
}

/** Its only member has not started yet. */
async function clusterOfFormat2(disk: SmallFileSystem): Promise<ProcessCluster> {
  const dataDir = join(disk.path, "data");
  unpackFiles(sampleOf("format-2", "c3d26bd7").sample, dataDir);
  return new ProcessCluster({ kind: CURRENT, names: ["format-2"], dataDirectories: { "format-2": dataDir }, portBase: await freePorts(2) });
}

function untilLogged(member: Member, text: string): Promise<unknown> {
  return eventually(`${member.name} logs "${text}"`, () => member.process?.output().includes(text), DEADLINE_MS);
}

async function documentsOf(client: EtcdClient): Promise<string[][]> {
  return (await client.range("document/", { prefix: true })).kvs.map(({ key, value }) => [key, value]);
}

test("a member with a store of format 1 names the disk space that it lacks, and starts with it", LONG, async (context) => {
  const disk = smallDisk(context);
  const dataDir = join(disk.path, "data");
  const { sample, holds } = sampleOf("indexed", "5de6f9a");
  unpackFiles(sample, dataDir);
  const members = new Members();
  context.onTestFinished(() => members.close());
  disk.leave(6 << 20);
  await expect(members.start("indexed", dataDir)).rejects.toThrow(/needs 8\.\d MB of free disk space/);
  expect(readdirSync(join(dataDir, "member/snap/db"))).not.toContain("format-2");
  disk.free();
  expect(await observed(await members.start("indexed", dataDir), holds.data)).toEqual(holds.data);
});

test("the sample of format 2 serves and shrinks on a nearly full disk, and then converts through kills", LONG, async (context) => {
  const disk = smallDisk(context);
  await using cluster = await clusterOfFormat2(disk);
  const member = cluster.first;
  await using client = createClient({ endpoints: cluster.urls });
  disk.leave(TIGHT_BYTES);
  await cluster.start(member);
  await untilLogged(member, WAITS);
  expect(await documentsOf(client)).toEqual(DOCUMENTS);

  const kept = DOCUMENTS.filter((_, at) => at % 20 < 4);
  for (const [key] of DOCUMENTS.filter((document) => !kept.includes(document))) await client.delete(key);
  const { revision } = await client.put("last", "write");
  await client.compact(revision, { physical: true });
  await client.maintenance.defragment();
  const segments = join(member.spec.dataDir, "member/snap/db/format-2");
  const sizes = readdirSync(segments).map((name) => (name.endsWith(".seg") ? statSync(join(segments, name)).size : 0));
  // Format 2 takes over 300 KB for all documents.
  expect(sizes.reduce((a, b) => a + b)).toBeLessThan(100_000);
  // At the compaction's own revision, a member returns the hash that it has cached until it restarts.
  await client.put("last", "again");
  const hashes = await hashesOf(cluster);
  expect(member.process?.output()).not.toContain(CONVERTED);
  await cluster.kill(member);

  disk.free();
  let kills = 0;
  for (let isKilled = true; isKilled; kills += Number(isKilled)) {
    let changes = 0;
    const process = cluster.launch(member);
    const watcher = watch(segments, () => changes++ === kills && void process.kill());
    // A kill may have come after the last segment was converted, and before the log said so.
    const isDone = async (): Promise<boolean> =>
      process.output().includes(CONVERTED) ||
      ((await cluster.call(member, "/v3/kv/range", { key: "AA==" })) !== "" && !process.output().includes(BEGINS));
    await eventually("it is killed or has converted", async () => changes > kills || isDone(), DEADLINE_MS);
    watcher.close();
    isKilled = changes > kills;
    if (isKilled) await process.ended;
  }
  expect(kills).toBeGreaterThan(1);
  expect(await documentsOf(client)).toEqual(kept);
  expect(await hashesOf(cluster)).toEqual(hashes);
  expect(readFileSync(member.logFile, "utf8")).not.toMatch(/damaged/);
});

test("a store whose conversion waits for disk space can be rolled back to the newest release", LONG, async (context) => {
  const released = releasedServer(RELEASED_CHECKOUT ?? context.skip(RELEASED_MISSING));
  const disk = smallDisk(context);
  await using cluster = await clusterOfFormat2(disk);
  const member = cluster.first;
  await using client = createClient({ endpoints: cluster.urls });
  disk.leave(TIGHT_BYTES);
  await cluster.start(member);
  await untilLogged(member, WAITS);
  // The member that waits rewrites its segments in format 2, which the release must read too.
  const kept = DOCUMENTS.filter((_, at) => at % 2 === 0);
  for (const [key] of DOCUMENTS.filter((document) => !kept.includes(document))) await client.delete(key);
  await client.compact(await client.revision(), { physical: true });
  await client.maintenance.defragment();
  await client.put("last", "write");
  const hashes = await hashesOf(cluster);

  await replace(cluster, member, released);
  await untilLogged(member, WAITS);
  expect([await documentsOf(client), await hashesOf(cluster)]).toEqual([kept, hashes]);
  await replace(cluster, member, CURRENT);
  disk.free();
  await untilLogged(member, CONVERTED);
  expect([await documentsOf(client), await hashesOf(cluster)]).toEqual([kept, hashes]);
});

/** Operators' mistakes and races that must not damage a backup, or yield a wrong state unnoticed. */
import { readdirSync, readFileSync, renameSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { FileBucket } from "../../../src/add-ons/continuous-backup/bucket/file-bucket.ts";
import { type ArchiveObject, objectAt, parsePath, timelineOf } from "../../../src/add-ons/continuous-backup/format/names.ts";
import { timeDoubt } from "../../../src/add-ons/continuous-backup/restore/time-doubt.ts";
import { Timeline } from "../../../src/add-ons/continuous-backup/restore/timeline.ts";
import { holdCopy } from "../../../src/add-ons/continuous-backup/upload/held-copy.ts";
import * as api from "../../../src/api/index.ts";
import { runTool } from "../../../src/cli/cobra/command.ts";
import { ctlTool } from "../../../src/cli/ctl/tool.ts";
import { usageOf } from "../../../src/server/space/pressure.ts";
import type { Member } from "../../../src/server/wiring/member.ts";
import { get, put, startCluster, text } from "../../support/cluster.ts";
import { ManualClock } from "../../support/manual-clock.ts";
import { eventually } from "../../support/waiting.ts";
import { recordingIo } from "../cli/ctl/support.ts";
import { archived, backup, rangesOf, Site, stateOfMember, utl } from "./support.ts";

const HOUR_MS = 3_600_000;

function lastChanges(site: Site): ArchiveObject {
  return parsePath(site.objects().findLast((path) => path.endsWith(".changes")) as string) as ArchiveObject;
}

it("keeps an object whole when two members write it to a directory concurrently", async () => {
  await using site = new Site();
  const { signal } = new AbortController();
  const write = (chunks: AsyncIterable<Uint8Array>): Promise<void> => new FileBucket(site.bucket, "member").put("object", chunks, signal);
  async function* second(): AsyncGenerator<Uint8Array> {
    yield text("second");
  }
  async function* first(): AsyncGenerator<Uint8Array> {
    yield text("fir");
    await write(second());
    yield text("st");
  }
  await write(first());
  expect(readFileSync(join(site.bucket, "object"), "utf8")).toBe("first");
  expect(readdirSync(site.bucket)).toEqual(["object"]);
});

it("uploads no plain text to an encrypted timeline from a member without a recipient", async () => {
  await using site = new Site();
  const backupRecipient = [(await backup("keygen", site.path("key"))).stdout.trim()];
  let member = await site.start("data", { backupRecipient });
  await archived(member);
  await member.close();
  const objects = site.objects();

  member = await site.start("data");
  await put(member, "key", "confidential");
  await eventually("an upload or a failure", () => member.server.backupStatus?.failing === true || site.objects().length > objects.length);
  expect(member.server.backupStatus?.lastError?.message).toContain("set --backup-recipient");
  await member.close();
  expect(site.objects()).toEqual(objects);

  member = await site.start("data", { backupRecipient });
  await archived(member);
  expect(await site.restored(["--identity", site.path("key")])).toEqual(await stateOfMember(member));
});

it("does not choose between a replaced store that keeps writing and its successor", async () => {
  await using site = new Site();
  const production = await site.start("production");
  await put(production, "key", "old");
  await archived(production);
  const timeline = timelineOf(lastChanges(site));
  await backup("restore", site.url, "--data-dir", site.path("drill"), "--replace");
  const drill = await site.start("drill");
  await archived(drill);
  await drill.close();
  // It has not read the record again yet.
  await put(production, "key", "new");
  await archived(production);

  for (const target of [[], ["--to-time", new Date(Date.now() + 1).toISOString()]]) {
    await expect(site.restored(target)).rejects.toThrow("several clusters have written to this backup concurrently");
  }
  expect(await site.restored(["--timeline", timeline])).toEqual(await stateOfMember(production));
});

it("restore-prefix overwrites and deletes nothing for a time that the backup has not reached", async () => {
  await using site = new Site();
  let member = await site.start("data");
  for (const key of ["app/changed", "app/deleted"]) await put(member, key, "old");
  await archived(member);
  await member.close();
  member = await site.start("data", { backupUrl: "none", listenClientUrls: ["http://127.0.0.1:0"] });
  for (const key of ["app/changed", "app/created"]) await put(member, key, "new");
  await member.client.delete("app/deleted");
  const run = async (...flags: readonly string[]): Promise<{ status: number; stderr: string }> => {
    const { io, stderr } = recordingIo();
    const words = ["--endpoints", member.clientUrls[0] as string, "--command-timeout", "60s", "restore-prefix", "app/", "--from", site.url];
    return { status: await runTool(ctlTool, [...words, "--yes", ...flags], io, io), stderr: stderr() };
  };
  const values = (): Promise<unknown[]> => Promise.all(["changed", "created", "deleted"].map((key) => get(member, `app/${key}`)));
  const time = ["--to-time", new Date(Date.now() + HOUR_MS).toISOString()];

  for (const flag of ["--overwrite", "--delete-new"]) {
    expect(await run(...time, flag)).toEqual({ status: 1, stderr: expect.stringContaining("--to-revision 3") });
  }
  expect(await values()).toEqual(["new", "new", undefined]);
  expect(await run(...time)).toEqual({ status: 0, stderr: expect.stringContaining("Warning: the backup ends at revision 3") });
  expect(await run("--to-revision", "3", "--overwrite", "--delete-new")).toMatchObject({ status: 0 });
  expect(await values()).toEqual(["old", undefined, "old"]);
});

it("warns about a time that a clock which was ahead has hidden", () => {
  const doubtFor = (timesMs: readonly number[]): string | undefined => {
    const objects = timesMs.map((timeMs, at) =>
      objectAt(
        "t",
        { sequence: at, index: at, revision: at + 1, timeMs, id: `${at}`, parent: `${at - 1}` },
        at === 0 ? "snapshot" : "changes",
      ),
    );
    return timeDoubt(new Timeline("t", objects, -1), { timeMs: 60_000 }, objects[1] as ArchiveObject);
  };
  expect(doubtFor([0, HOUR_MS, HOUR_MS])).toContain("clock may have been ahead at revision 2");
  expect(doubtFor([0, HOUR_MS, HOUR_MS + 500])).toBeUndefined();
});

it("aborts an upload that delays a compaction once the memory is nearly full", async () => {
  await using site = new Site();
  const running = await site.start("data", { backupUrl: "" });
  const clock = new ManualClock();
  const pressure = { memory: usageOf(85, 100) };
  const { state, pool } = running.server;
  const member = { state, pool, deps: { clock }, config: { quotaBackendBytes: 0 }, background: { space: { pressure } } };
  for (const value of ["1", "2"]) await put(running, "key", value);
  const { copy, release } = await holdCopy(member as unknown as Member);
  try {
    await running.services.kv.compact(api.CompactionRequest.create({ revision: 3 }), {});
    await eventually("the compaction waits", () => copy.holdsUp);
    await clock.advanceAsync(5000);
    expect(copy.holdsUp).toBe(true);
    pressure.memory = usageOf(95, 100);
    await clock.advanceAsync(1000);
    await expect(copy.slices({ verify: false }).next()).rejects.toThrow("delayed a compaction");
  } finally {
    release();
  }
});

it("lets a follower take over when the bucket has only an earlier cluster with the same identity", async () => {
  await using site = new Site();
  await utl("init", site.url);
  const cluster = await startCluster(["a", "b", "c"], { backupUrl: site.url, electionTimeout: 1000 });
  try {
    const first = await cluster.leader();
    await eventually("a write", () => put(first, "key", "old"));
    await archived(first);
    for (const name of cluster.names) await cluster.stop(name);
    // The earlier cluster's log was much longer.
    const last = lastChanges(site);
    const renamed = objectAt(timelineOf(last), { ...last, index: 1e6, revision: 1e6 }, "changes");
    renameSync(join(site.bucket, last.path), join(site.bucket, renamed.path));
    // The leader does not upload, like one that runs etcd.
    await Promise.all(["a", "b"].map((name) => cluster.start(name, { backupUrl: "none" })));
    const leader = await cluster.leader();
    await (await cluster.start("c")).ready;
    await eventually("a write", () => put(leader, "key", "new"));
    const { revision } = leader.server.store;
    await eventually("a new timeline", async () => (await rangesOf(site.url)).at(-1)?.toRevision === revision, 90_000);
    expect(new Set((await rangesOf(site.url)).map(({ timeline }) => timeline)).size).toBe(2);
  } finally {
    await cluster.close();
  }
}, 180_000);

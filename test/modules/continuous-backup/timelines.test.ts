/** Which older timelines the retention deletes, and which one a restore takes by default. */
import { readdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { isTimeline } from "../../../src/add-ons/continuous-backup/format/names.ts";
import { encodeObject } from "../../../src/add-ons/continuous-backup/format/object.ts";
import { systemClock } from "../../../src/base/system/clock.ts";
import { runTool } from "../../../src/cli/cobra/command.ts";
import { utlTool } from "../../../src/cli/utl/tool.ts";
import type { EtcdConfig } from "../../../src/config/index.ts";
import type { EtcdServer } from "../../../src/embed/start-etcd.ts";
import { threadedCodec } from "../../../src/storage/backend/segments/codec.ts";
import { put } from "../../support/cluster.ts";
import { eventually } from "../../support/waiting.ts";
import { recordingIo } from "../cli/ctl/support.ts";
import { archived, backup, runPrinted, Site, stateOfMember, timelinesOf } from "./support.ts";

const HOUR_MS = 3_600_000;

const foldersOf = (site: Site): string[] => readdirSync(site.bucket).filter(isTimeline).sort();

/** Writes two keys. Returns the timeline, and the flags that restore only the first key. */
async function run(site: Site, name: string, config: EtcdConfig = {}): Promise<{ timeline: string; early: string[] }> {
  const member = await site.start(name, config);
  await archived(member);
  const { revision } = await member.client.put(`${name}/1`, "");
  await member.client.put(`${name}/2`, "");
  await archived(member);
  await member.close();
  return { timeline: (await timelinesOf(site.url)).at(-1)?.timeline as string, early: ["--to-revision", String(revision)] };
}

/** Runs a store that first waits for `backup promote`. */
async function promoted(site: Site, name: string, config: EtcdConfig = {}): Promise<EtcdServer> {
  const member = await site.launch(name, config);
  await runPrinted(await site.reported("--store"));
  await member.ready;
  await put(member, "promoted", "");
  await archived(member);
  return member;
}

async function restore(site: Site, name: string, flags: readonly string[] = []): Promise<void> {
  const { status, stderr } = await backup("restore", site.url, "--data-dir", site.path(name), "--replace", ...flags);
  if (status !== 0) throw new Error(stderr);
}

/** Runs a member until it has pruned twice, so that the first pruning has certainly ended. */
async function outlastRetention(site: Site, name: string): Promise<void> {
  const member = await site.start(name, { backupRetention: 300, backupSnapshotInterval: 100, backupUploadInterval: 20 });
  await archived(member);
  const snapshots = join(site.bucket, foldersOf(site).at(-1) as string, "snapshots");
  const markers = new Set<string>();
  await eventually("the retention has applied", async () => {
    await put(member, "tick", "");
    for (const object of readdirSync(snapshots)) if (object.endsWith(".oldest")) markers.add(object);
    return markers.size >= 2;
  });
  await archived(member);
  await member.close();
}

const statesOf = async (site: Site): Promise<string[]> => (await timelinesOf(site.url)).map(({ state }) => state);

it("backup delete protects the unrelated timeline that was written last, and deletes the other", async () => {
  await using site = new Site();
  const production = await run(site, "production");
  const other = await run(site, "other", { initialClusterToken: "other" });
  await promoted(site, "production");
  expect((await backup("delete", site.url, "--timeline", production.timeline)).stderr).toContain("has the newest state");
  expect(await backup("delete", site.url, "--timeline", other.timeline)).toMatchObject({ status: 0 });
});

describe("the retention", () => {
  const running: EtcdServer[] = [];

  it("keeps the timeline with the writes after a restored point, until the operator deletes it", async () => {
    await using site = new Site();
    const { timeline, early } = await run(site, "old");
    await restore(site, "new", early);
    await outlastRetention(site, "new");
    expect((await site.restored(["--timeline", timeline])).contents).toMatch(/^2 keys/);
    expect((await backup("list", site.url)).stdout).toMatch(new RegExp(`is kept until you delete it.*continues ${timeline}`, "s"));

    const current = (await timelinesOf(site.url))[1]?.timeline as string;
    expect((await backup("delete", site.url, "--timeline", current)).stderr).toContain("has the newest state");
    expect((await backup("delete", site.url, "--timeline", "..")).stderr).toContain("has no timeline");
    expect(await backup("delete", site.url, "--timeline", timeline)).toMatchObject({ status: 0 });
    expect(foldersOf(site)).toEqual([current]);
    expect(await backup("verify", site.url)).toMatchObject({ status: 0 });
  });

  it("deletes from a chain of restores only the timelines that were restored whole", async () => {
    await using site = new Site();
    await run(site, "a");
    await restore(site, "b");
    const b = await run(site, "b");
    await restore(site, "c", b.early);
    await run(site, "c");
    await restore(site, "d");
    const d = await run(site, "d");
    expect(await statesOf(site)).toEqual(["expiring", "kept", "expiring", "current"]);
    await outlastRetention(site, "d");
    expect(foldersOf(site)).toEqual([b.timeline, d.timeline]);
  });

  /** A run of a few moments, at that hour of a simulated calendar. */
  async function runAt(site: Site, hour: number, isRestored = true): Promise<string> {
    const name = isRestored ? `at-${hour}` : "volume";
    if (isRestored && hour > 0) await restore(site, name);
    const clock = { ...systemClock(), wallMs: () => Date.now() + hour * HOUR_MS };
    const member = await site.start(name, { clock, backupRetention: 24 * HOUR_MS });
    await put(member, name, "");
    await archived(member);
    await eventually("a snapshot", () => (member.server.backupStatus?.lastSnapshotMs ?? 0) > clock.wallMs() - HOUR_MS / 2);
    running.push(member);
    return (await timelinesOf(site.url)).at(-1)?.timeline as string;
  }

  /** Each run closes the one before it, so that the last one can finish its deletions. */
  async function runsAt(site: Site, hours: readonly number[], isRestored = true): Promise<string[]> {
    const timelines: string[] = [];
    for (const hour of hours) {
      await running.pop()?.close();
      timelines.push(await runAt(site, hour, isRestored));
    }
    return timelines;
  }

  it("deletes expired timelines although every run is short, and keeps the one in which the retention begins", async () => {
    await using site = new Site();
    const timelines = await runsAt(site, [0, 1, 12, 23, 34, 35]);
    await eventually("the first timeline is deleted", () => !readdirSync(site.bucket).includes(timelines[0] as string));
    await running.pop()?.close();
    expect(foldersOf(site)).toEqual(timelines.slice(1));
    expect((await site.restored(["--to-time", new Date(Date.now() + 11 * HOUR_MS).toISOString()])).contents).toMatch(/^2 keys/);
  });

  it("prunes one timeline although every run is short", async () => {
    await using site = new Site();
    await runsAt(site, [0, 11, 22, 33, 44, 55], false);
    await eventually("a marker", () => site.objects().some((path) => path.endsWith(".oldest")));
  });

  it("finishes a deletion that an earlier cluster has begun", async () => {
    await using site = new Site();
    const [first = ""] = await runsAt(site, [0, 1]);
    const snapshots = join(site.bucket, first, "snapshots");
    const marker = (readdirSync(snapshots)[0] as string).replace(/^\d+/, "9".repeat(12)).replace(".snapshot", ".oldest");
    writeFileSync(join(snapshots, marker), "");
    await runsAt(site, [2]);
    await eventually("the first timeline is deleted", () => !readdirSync(site.bucket).includes(first));
  });

  it("keeps a timeline whose only later change is a user", async () => {
    await using site = new Site();
    await run(site, "old");
    await restore(site, "new");
    const old = await site.start("old");
    await old.client.auth.addUser("late", "password");
    await old.close();
    await outlastRetention(site, "new");
    expect(await statesOf(site)).toEqual(["kept", "current"]);
  });

  it("deletes the timeline before --force-new-cluster", async () => {
    await using site = new Site();
    await run(site, "data");
    await promoted(site, "data", { forceNewCluster: true });
    expect(await statesOf(site)).toEqual(["expiring", "current"]);
  });

  it("keeps a timeline of release 0.3.0, which has no origin", async () => {
    await using site = new Site();
    const { timeline } = await run(site, "old");
    rmSync(join(site.bucket, timeline, "origin"));
    await restore(site, "new");
    await outlastRetention(site, "new");
    expect(await statesOf(site)).toEqual(["kept", "current"]);
  });

  it("keeps a parent that release 0.4.0 has recorded, which does not say how much was restored", async () => {
    await using site = new Site();
    const old = await run(site, "old");
    await restore(site, "new", old.early);
    const path = `${(await run(site, "new")).timeline}/origin`;
    const origin = { ancestors: [old.timeline], replaces: { [old.timeline]: 1000 } };
    const chunks: Uint8Array[] = [];
    for await (const chunk of encodeObject({ path, origin }, [], { codec: threadedCodec })) chunks.push(chunk);
    writeFileSync(join(site.bucket, path), Buffer.concat(chunks));
    await outlastRetention(site, "new");
    expect(await statesOf(site)).toEqual(["kept", "current"]);
  });
});

describe("a restore without --timeline", { timeout: 60_000 }, () => {
  async function restoreThroughFile(site: Site, name: string, flags: readonly string[]): Promise<void> {
    await site.restored(flags);
    const { io } = recordingIo();
    expect(await runTool(utlTool, ["snapshot", "restore", site.path("restored.db"), "--data-dir", site.path(name)], io, io)).toBe(0);
  }

  it("takes a cluster that was restored from an older snapshot file, and promoted", async () => {
    await using site = new Site();
    await restoreThroughFile(site, "new", (await run(site, "old")).early);
    const member = await promoted(site, "new");
    expect((await site.restored()).contents).toBe((await stateOfMember(member)).contents);
    expect(await statesOf(site)).toEqual(["kept", "current"]);
  });

  it("takes a cluster that started empty after `init --replace`, and keeps the one before", async () => {
    await using site = new Site();
    await run(site, "old");
    await run(site, "empty");
    await outlastRetention(site, "empty");
    expect((await site.restored()).contents).toMatch(/^3 keys/);
    expect(await statesOf(site)).toEqual(["kept", "current"]);
  });

  it.for([
    [{ isRecovered: true }, "takes"],
    [{ isRecovered: true, isGuest: true }, "does not take"],
    [{}, "does not take"],
  ] as const)("in an archive of 0.10.0, with the origin %j, %s the later of two unrelated timelines", async ([fields, outcome]) => {
    await using site = new Site();
    await run(site, "old");
    const path = `${(await run(site, "new")).timeline}/origin`;
    const chunks = encodeObject({ path, origin: { ancestors: [], replaces: {}, ...fields } }, [], { codec: threadedCodec });
    writeFileSync(join(site.bucket, path), Buffer.concat(await Array.fromAsync(chunks)));
    expect((await backup("restore", site.url, "--output", site.path("restored.db"))).status).toBe(outcome === "takes" ? 0 : 1);
  });
});

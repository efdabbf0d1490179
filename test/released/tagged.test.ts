/** The multi-key indexes, the completed unique index and the backup's owner of a release keep their effect. */
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { FileBucket } from "../../src/add-ons/continuous-backup/bucket/file-bucket.ts";
import { readEarlierOwner } from "../../src/add-ons/recovery/owner/earlier-owner.ts";
import { systemClock } from "../../src/base/system/clock.ts";
import { runTool } from "../../src/cli/cobra/command.ts";
import { utlTool } from "../../src/cli/utl/tool.ts";
import { Collection, DuplicateError } from "../../src/client/concurrency/index.ts";
import { json } from "../../src/client/index.ts";
import { recordingIo } from "../modules/cli/ctl/support.ts";
import { warningsOf } from "../modules/client/support.ts";
import { eventually } from "../support/waiting.ts";
import { FLAGS, type Flag } from "./flags.ts";
import { restoreFlags } from "./member-config.ts";
import { Members, observed } from "./members.ts";
import { releasesFrom } from "./releases.ts";
import { sampleOf } from "./samples.ts";

const { dark, wide } = FLAGS;
const INDEXES = { tag: { keys: "tags" }, alias: { unique: true, keys: "aliases" }, name: { unique: true, key: "name" } } as const;
const RIVAL: Flag = { id: 4, name: "rival", tags: ["ui"], aliases: [] };

let members: Members;
beforeEach(() => {
  members = new Members();
});
afterEach(() => members.close());

describe.each(releasesFrom("d8c02c56"))("a restored store of %s", (release) => {
  const { sample, holds } = sampleOf("tagged", release);

  function unpack() {
    const directory = members.unpack("tagged", sample);
    const backup = join(directory, "backup");
    const backupUrl = pathToFileURL(backup).href;
    return { backup, backupUrl, start: (name: string) => members.start("tagged", join(directory, name), { backupUrl }), directory };
  }

  async function open() {
    const server = await unpack().start("data");
    expect(await observed(server, holds.data)).toEqual(holds.data);
    const { client } = server;
    return { client, flags: new Collection(client, "flags", { codec: json<Flag>(), id: ({ id }) => id, indexes: INDEXES }) };
  }

  it("finds a record by each of its keys, and drops the release's indexes", async () => {
    const { client, flags } = await open();
    const tagged = async (tag: string) => (await flags.page({ index: "tag", parts: [tag] })).records;
    expect(await Promise.all(["ui", "new/beta", "former"].map(tagged))).toEqual([[dark, wide], [dark], []]);
    for (const flag of [dark, wide]) for (const alias of flag.aliases) expect(await flags.getBy("alias", alias)).toEqual(flag);
    expect(await flags.getBy("alias", "former")).toBeUndefined();

    const ofRelease = async () => (await client.keys("flags/", { prefix: true })).keys.filter(({ key }) => /\/(tag|alias)\.1\./.test(key));
    expect(await ofRelease()).not.toEqual([]);
    await flags.indexed();
    await flags.dropOtherIndexes();
    expect(await ofRelease()).toEqual([]);
    await flags.indexed();
  });

  it("keeps each unique key of a record until the record gives it up", async () => {
    const { flags } = await open();
    for (const alias of dark.aliases) await expect(flags.put({ ...RIVAL, aliases: ["free", alias] })).rejects.toThrow(DuplicateError);
    await flags.update(dark.id, (flag) => ({ ...flag, aliases: ["night"] }));
    await flags.put({ ...RIVAL, aliases: ["free", "dunkel"] });
    await flags.indexed();
  });

  it("rejects a duplicate in the first write to a unique index that was complete before", async () => {
    const { client, flags } = await open();
    expect(await client.get("flags/unique/name/completed")).toBeDefined();
    await expect(flags.put({ ...RIVAL, name: wide.name })).rejects.toMatchObject({ index: "name" });
  });

  it("owns the backup, so the store that it has replaced does not serve", async () => {
    const warnings = warningsOf("HOLDFAST_BACKUP_FAILING");
    const starting = unpack()
      .start("former")
      .then(() => "it serves");
    expect(await Promise.race([starting, eventually("the store is rejected", () => warnings[0])])).toContain("does not serve");
  });

  it("is listed as a former owner for that release after the next restore", async () => {
    const { backup, backupUrl, directory, start } = unpack();
    const owner = () =>
      readEarlierOwner({ bucket: new FileBucket(backup, "tool"), clock: systemClock(), signal: AbortSignal.timeout(30_000) });
    const before = await owner();
    expect(before?.former).toHaveLength(1);
    const { io } = recordingIo();
    const words = ["backup", "restore", backupUrl, "--replace", ...restoreFlags("tagged", join(directory, "next"))];
    expect(await runTool(utlTool, words, io, io)).toBe(0);
    expect((await (await start("next")).client.get("only in the owner"))?.value).toBe("2");
    await expect.poll(async () => (await owner())?.former, { timeout: 30_000 }).toEqual([...(before?.former ?? []), before?.history]);
  });
});

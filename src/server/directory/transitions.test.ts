import { describe, expect, it } from "vitest";
import { importFaulty } from "../../../test/support/faulty-code.ts";
import { killsOf } from "../../../test/support/kill-then-power-loss.ts";
import { ModelDisk } from "../../../test/support/model-disk.ts";
import { makeDurableDirectories } from "../../base/durable-directory.ts";
import type { ClusterId, MemberId } from "../../base/ids.ts";
import { silentLogger } from "../../base/logger.ts";
import { seededRandom } from "../../base/random.ts";
import * as steps from "./transitions.ts";

const IDENTITY = { memberId: 1n as MemberId, clusterId: 2n as ClusterId, members: [] };
const POWER_LOSSES = 30;

const adopt = (site: steps.DirectorySite) => steps.adoptRecoverySnapshot(site, "/volume/data/member/recovery/upload");

async function treeOf(disk: ModelDisk, path = "/volume"): Promise<string[]> {
  if (disk.filesBelow("/volume").includes(path)) return [`${path} ${disk.checksum(path)}`];
  const names = ((await disk.list(path)) ?? []).sort();
  return [path, ...(await Promise.all(names.map((name) => treeOf(disk, `${path}/${name}`)))).flat()];
}

describe.each(["/volume/data/member/wal", "/volume/wal"])("with the WAL in %s", (walDirectory) => {
  async function memberOn(disk: ModelDisk): Promise<steps.DirectorySite> {
    const files = { [walDirectory]: "1.wal", "/volume/data/member/snap/db": "catalog", "/volume/data/member/recovery": "upload" };
    for (const [directory, name] of Object.entries(files)) {
      await makeDurableDirectories(disk, [directory]);
      await (await disk.open(`${directory}/${name}`, { create: true })).close();
      await disk.syncDirectory(directory);
    }
    return { config: { dataDirectory: "/volume/data", walDirectory }, deps: { disk, logger: silentLogger } };
  }

  it.each<[string, ...((site: steps.DirectorySite) => Promise<unknown>)[]]>([
    ["healing", (site) => steps.markAdmission(site, IDENTITY, "kept"), (site) => steps.moveDataAside(site, "kept", 1), steps.endQuarantine],
    ["a forced start", (site) => steps.markSpared(site, [IDENTITY.memberId]), steps.forgetMember],
    ["a restore", (site) => steps.beginRestore(site, "member"), steps.endRestore],
    ["a recovery", (site) => steps.writeRecoverySnapshot(site, (file) => file.truncate(10)), adopt, steps.discardRestore],
  ])("each step of %s is durable when it resolves, also if it is repeated after a kill", async (_, ...sequence) => {
    const disk = new ModelDisk();
    const site = await memberOn(disk);
    for (const step of sequence) {
      const before = await treeOf(disk);
      const start = disk.clone();
      await step(site);
      const after = await treeOf(disk);
      expect(after).not.toEqual(before);
      for (let seed = 0; seed < POWER_LOSSES; seed++) {
        const image = disk.clone(seededRandom(seed));
        image.crash("power-loss");
        expect(await treeOf(image)).toEqual(after);
      }
      // After a crash, the operator sends the file again.
      if (step === adopt) continue;
      const run = (image: ModelDisk) => step({ ...site, deps: { ...site.deps, disk: image } });
      for await (const image of killsOf(start, run)) {
        await run(image);
        image.loseUnsyncedAmong(image.directoryChanges);
        image.crash("power-loss");
        expect(await treeOf(image)).toEqual(after);
      }
    }
  });

  it.each(["/volume/data/member/snap/db", "/volume/data/member/snap"])(
    "a start makes a killed process's rename of %s durable",
    async (path) => {
      const killed = new ModelDisk();
      const site = await memberOn(killed);
      await killed.rename(path, `${path}.moved`);
      const keptMoves: boolean[] = [];
      for await (const image of killsOf(killed, (disk) => steps.createDirectories({ ...site, deps: { ...site.deps, disk } }))) {
        image.loseUnsyncedAmong(killed.directoryChanges);
        image.crash("power-loss");
        expect(image.filesBelow("/volume")).toContainEqual(expect.stringMatching(/catalog$/));
        keptMoves.push(await image.exists(`${path}.moved`));
      }
      expect(keptMoves.at(-1)).toBe(true);
    },
  );

  it("a repeated restore deletes the files of the interrupted one", async () => {
    const leftBy = async ({ beginRestore }: typeof steps): Promise<string[]> => {
      const disk = new ModelDisk();
      await beginRestore(await memberOn(disk), "member");
      return disk.filesBelow("/volume").filter((path) => !path.includes("/recovery/"));
    };
    expect(await leftBy(steps)).toEqual([]);
    expect(await leftBy(await importFaulty(["restore-keeps-leftovers"], "src/server/directory/transitions.ts"))).toHaveLength(2);
  });

  // The model's renames are atomic. A file system may persist the two directories separately.
  it("the new name of a WAL segment is fsynced before its old one is", async () => {
    const fsynced: string[] = [];
    const site = await memberOn(new ModelDisk({ onEvent: ({ kind, path }) => void (kind === "sync-directory" && fsynced.push(path)) }));
    await steps.moveDataAside(site, "kept", 1);
    expect(fsynced[fsynced.lastIndexOf(walDirectory) - 1]).toMatch(/kept-1\/wal$|wal\/kept-1$/);
  });
});

import { expect, it } from "vitest";
import { seededRandom } from "../../src/base/random.ts";
import { ModelDisk } from "./model-disk.ts";

it("a copy of a model disk keeps a rename between two directories as one change", async () => {
  const original = new ModelDisk();
  for (const directory of ["/from", "/to"]) await original.makeDirectory(directory);
  await original.open("/from/file", { create: true });
  for (const directory of ["/", "/from"]) await original.syncDirectory(directory);
  await original.rename("/from/file", "/to/file");
  for (let seed = 1; seed <= 20; seed++) {
    const disk = original.clone();
    await disk.open("/from/file", { create: true });
    await disk.syncDirectory("/from");
    disk.crash("power-loss", seededRandom(seed));
    expect(disk.filesBelow("")).toEqual(["/from/file", "/to/file"]);
  }
});

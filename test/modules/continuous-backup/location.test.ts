/** A symbolic link cannot hide that the backup is inside the data directory. */
import { mkdirSync, symlinkSync } from "node:fs";
import { describe, expect, it } from "vitest";
import { archived, Site } from "./support.ts";

const INSIDE = "inside the data directory";

describe("a backup with a symbolic link", { timeout: 60_000 }, () => {
  it.for(["exists", "does not exist yet"])("is rejected if its target in the data directory %s", async (state) => {
    await using site = new Site();
    if (state === "exists") mkdirSync(site.path("data/backup"), { recursive: true });
    symlinkSync("data/backup", site.bucket);
    await expect(site.startUninitialized("data", { backupUrl: `${site.url}/app` })).rejects.toThrow(INSIDE);
  });

  it("is rejected if the data directory links to its parent", async () => {
    await using site = new Site();
    mkdirSync(site.bucket);
    symlinkSync(site.bucket, site.path("data"));
    await expect(site.start("data", { backupUrl: `${site.url}/app` })).rejects.toThrow(INSIDE);
  });

  it("works beside the data directory", async () => {
    await using site = new Site();
    mkdirSync(site.path("data-backup"));
    symlinkSync("data-backup", site.bucket);
    await archived(await site.start("data"));
    expect(site.objects()).not.toEqual([]);
  });
});

/** A backup URL belongs to one store. */
import { cpSync, existsSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { describe, expect, it, vi } from "vitest";
import { FileBucket } from "../../../src/add-ons/continuous-backup/bucket/file-bucket.ts";
import * as api from "../../../src/api/index.ts";
import type { EtcdConfig } from "../../../src/config/index.ts";
import type { EtcdServer } from "../../../src/embed/start-etcd.ts";
import { get, put, startCluster, text } from "../../support/cluster.ts";
import { eventually } from "../../support/waiting.ts";
import { archived, backup, Site, timelinesOf } from "./support.ts";

const AUTO = { backupRestore: "auto" } as const;
const UNSET = { backupRestore: undefined } as const;
const FOREIGN = "the backup belongs to another store";

async function saved(site: Site, name: string, config: EtcdConfig = UNSET): Promise<EtcdServer> {
  const member = await site.start(name, config);
  await put(member, name, "saved");
  await archived(member);
  return member;
}

/** Returns the name of its timeline. */
async function run(site: Site, name: string, config?: EtcdConfig): Promise<string> {
  await (await saved(site, name, config)).close();
  return (await timelinesOf(site.url)).at(-1)?.timeline as string;
}

async function runScript(site: Site): Promise<void> {
  const script = await site.start("script", { backupUrl: "" });
  await put(script, "script", "saved");
  await script.close();
}

function firstWatchResponse({ services }: EtcdServer): Promise<unknown> {
  const session = services.watch.watch({});
  session.send(api.WatchRequest.create({ createRequest: api.WatchCreateRequest.create({ key: text("script"), startRevision: 1 }) }));
  return session.next();
}

/** Returns the function that ends the outage. */
function failBucket(site: Site): () => void {
  renameSync(site.bucket, site.path("away"));
  writeFileSync(site.bucket, "");
  return () => {
    rmSync(site.bucket);
    renameSync(site.path("away"), site.bucket);
  };
}

async function rejected(site: Site, name: string, timeline: string): Promise<EtcdServer> {
  const objects = site.objects();
  site.reports.length = 0;
  const member = await site.launch(name, AUTO);
  // These begin before the check has a result.
  const requests = [put(member, "key", ""), get(member, name), get(member, name, { serializable: true }), firstWatchResponse(member)];
  await Promise.all(requests.map((request) => expect(request).rejects.toThrow("no leader")));
  await site.reported(`${FOREIGN}, with timeline ${timeline}`);
  expect([member.status, site.objects()]).toEqual(["starting", objects]);
  return member;
}

const statesOf = async ({ url }: Site): Promise<string[]> => (await timelinesOf(url)).map(({ state }) => state);
const removeClaim = (site: Site): void => rmSync(`${site.bucket}/owner`, { recursive: true });

describe("a store that was founded without the backup", { timeout: 60_000 }, () => {
  it.for(["a claim", "no claim, as after 0.9.0"])("neither serves nor uploads beside a backup with %s", async (kind) => {
    await using site = new Site();
    const timeline = await run(site, "production");
    if (kind !== "a claim") removeClaim(site);
    await runScript(site);
    await (await rejected(site, "script", timeline)).close();
    expect(await get(await site.start("production", UNSET), "production")).toBe("saved");
  });

  it("takes the URL over with `off`, keeps it without, and thereby rejects the former owner", async () => {
    await using site = new Site();
    await run(site, "production");
    await runScript(site);
    const timeline = await run(site, "script", { backupRestore: "off" });
    await run(site, "script");
    await rejected(site, "production", timeline);
  });

  it("serves while the bucket is down, and stops when it reads the claim", async () => {
    await using site = new Site();
    await run(site, "production");
    await runScript(site);
    const objects = site.objects();
    const repair = failBucket(site);
    const member = await site.start("script", AUTO);
    expect(await get(member, "script")).toBe("saved");
    repair();
    await site.reported(FOREIGN);
    await expect(get(member, "script")).rejects.toThrow("no leader");
    await member.close();
    expect(site.objects()).toEqual(objects);
  });

  it("serves although the bucket never responds", async () => {
    await using site = new Site();
    await runScript(site);
    using _ = vi.spyOn(FileBucket.prototype, "read").mockReturnValue(new Promise(() => undefined));
    expect(await get(await site.start("script", AUTO), "script")).toBe("saved");
  });

  it("backs up to a bucket without conditional writes", async () => {
    await using site = new Site();
    using _ = vi.spyOn(FileBucket.prototype, "swap").mockResolvedValue("unsupported");
    await run(site, "production");
    await run(site, "production");
    expect([existsSync(`${site.bucket}/owner`), await statesOf(site)]).toEqual([false, ["current"]]);
  });

  it("names the claim to delete if the owner's timelines are gone", async () => {
    await using site = new Site();
    await runScript(site);
    rmSync(`${site.bucket}/${await run(site, "script")}`, { recursive: true });
    const member = await site.launch("new", AUTO);
    await site.reported('delete "owner"');
    removeClaim(site);
    await member.ready;
  });

  it("takes nothing over in memory", async () => {
    await using site = new Site();
    await run(site, "production");
    await run(site, "memory", { ...UNSET, inMemory: true, dataDir: undefined });
    expect(await get(await site.start("production", UNSET), "production")).toBe("saved");
  });
});

describe("a rejected store that restarts while the bucket is down", { timeout: 60_000 }, () => {
  async function rejectOld(site: Site): Promise<readonly [own: string, other: string]> {
    const timelines = [await run(site, "old"), await run(site, "new", AUTO)] as const;
    await (await rejected(site, "old", timelines[1])).close();
    return timelines;
  }

  it("stays rejected, until it reads that `backup promote` has chosen it", async () => {
    await using site = new Site();
    const [own, other] = await rejectOld(site);
    const repair = failBucket(site);
    site.reports.length = 0;
    const member = await site.launch("old", AUTO);
    await expect(get(member, "old")).rejects.toThrow("no leader");
    await site.reported(`${FOREIGN}, with timeline ${other}`);
    repair();
    await backup("promote", site.url, "--timeline", own);
    await member.ready;
    await member.close();
    failBucket(site);
    expect(await get(await site.start("old", AUTO), "old")).toBe("saved");
  });

  it("serves with `off`, and at the starts after that", async () => {
    await using site = new Site();
    await rejectOld(site);
    failBucket(site);
    await (await site.start("old", { backupRestore: "off" })).close();
    expect(await get(await site.start("old", AUTO), "old")).toBe("saved");
  });

  it("serves with another URL", async () => {
    await using site = new Site();
    await rejectOld(site);
    failBucket(site);
    expect(await get(await site.start("old", { ...AUTO, backupUrl: `${site.url}/own` }), "old")).toBe("saved");
  });
});

describe("the check of the claim", { timeout: 60_000 }, () => {
  it("lets a member that restarts without a quorum serve serializable reads", async () => {
    await using site = new Site();
    await using cluster = await startCluster(["a", "b"], { backupUrl: site.url });
    await put(cluster.member("a"), "key", "saved");
    for (const name of cluster.names) await cluster.stop(name);
    expect(await get(await cluster.start("a"), "key", { serializable: true })).toBe("saved");
  });

  it("names the object that the bucket denies", async () => {
    await using site = new Site();
    await runScript(site);
    using _ = vi.spyOn(FileBucket.prototype, "read").mockRejectedValue(new Error("Access Denied"));
    const { server } = await site.start("script", AUTO);
    const { message } = await eventually("an upload fails", () => server.backupStatus?.lastError);
    expect(message).toBe(`cannot read the object "owner" in ${site.url}: Access Denied`);
  });

  it("is repeated while the first upload fails, because the claim can be lost meanwhile", { timeout: 30_000 }, async () => {
    await using site = new Site();
    using _ = vi.spyOn(FileBucket.prototype, "put").mockRejectedValue(new Error("Slow Down"));
    const first = await site.start("first", AUTO);
    await site.start("second", { backupRestore: "off" });
    await site.reported(FOREIGN);
    await expect(put(first, "key", "")).rejects.toThrow("no leader");
  });
});

describe("the backup changes hands", { timeout: 60_000 }, () => {
  it("by an automatic restore, after which the old data directory does not serve", async () => {
    await using site = new Site();
    await run(site, "old");
    await rejected(site, "old", await run(site, "new", AUTO));
  });

  it("by --replace, but only once", async () => {
    await using site = new Site();
    await run(site, "old");
    for (const name of ["first", "second"]) {
      await backup("restore", site.url, "--data-dir", site.path(name), "--replace");
      await run(site, name);
    }
    await rejected(site, "first", (await timelinesOf(site.url))[2]?.timeline as string);
  });

  it("to a forced member, without a further step", async () => {
    await using site = new Site();
    await run(site, "data");
    await run(site, "data", { ...UNSET, forceNewCluster: true });
    await run(site, "data");
    expect(await statesOf(site)).toEqual(["expiring", "current"]);
  });

  it("to a cluster that 0.9.0 has restored without a claim", async () => {
    await using site = new Site();
    await run(site, "old");
    cpSync(`${site.bucket}/owner`, site.path("claim"), { recursive: true });
    await run(site, "new", AUTO);
    removeClaim(site);
    renameSync(site.path("claim"), `${site.bucket}/owner`);
    await run(site, "new");
    expect(await statesOf(site)).toEqual(["expiring", "current"]);
    await rejected(site, "old", (await timelinesOf(site.url))[1]?.timeline as string);
  });
});

describe("a restore by hand without --replace", { timeout: 60_000 }, () => {
  async function restoreBeside(site: Site): Promise<readonly [production: string, drill: string]> {
    const production = await run(site, "production");
    await backup("restore", site.url, "--data-dir", site.path("drill"));
    const drill = await saved(site, "drill");
    await site.reported("backup promote");
    await drill.close();
    expect(await statesOf(site)).toEqual(["current", "current"]);
    return [production, (await timelinesOf(site.url))[1]?.timeline as string];
  }

  it("leaves the owner serving, and stays a guest when it is forced", async () => {
    await using site = new Site();
    await restoreBeside(site);
    await run(site, "drill", { ...UNSET, forceNewCluster: true });
    await run(site, "production");
    expect(await statesOf(site)).toEqual(["current", "expiring", "current"]);
  });

  it.for(["http://localhost:2380", "http://localhost:12380"])("is a guest if its first start, at %s, is forced", async (peerUrl) => {
    await using site = new Site();
    await run(site, "production");
    const member = ["--initial-advertise-peer-urls", peerUrl, "--initial-cluster", `default=${peerUrl}`];
    await backup("restore", site.url, "--data-dir", site.path("drill"), ...member);
    const drill = await site.launch("drill", { ...UNSET, forceNewCluster: true });
    await site.reported("backup promote");
    expect(await get(drill, "production")).toBe("saved");
    await expect(site.restored()).rejects.toThrow("--timeline");
  });

  it.for([
    ["production", "drill"],
    ["drill", "production"],
  ] as const)("lets an automatic restore wait until `backup promote` chooses %s", async ([winner, loser]) => {
    await using site = new Site();
    const [production, drill] = await restoreBeside(site);
    const starting = site.start("new", AUTO);
    await site.reported("the timelines of several clusters");
    expect(site.reports.at(-1)).toMatch(new RegExp(`${production}.*${drill}`));
    expect(await backup("promote", site.url, "--timeline", { production, drill }[winner])).toMatchObject({ status: 0 });
    const member = await starting;
    expect(await get(member, "drill")).toBe(winner === "drill" ? "saved" : undefined);
    await archived(member);
    await member.close();
    await rejected(site, loser, (await timelinesOf(site.url))[2]?.timeline as string);
    expect(await backup("verify", site.url)).toMatchObject({ status: 0 });
  });

  it("is undone by `backup promote` even with --replace, which lets the waiting owner serve", async () => {
    await using site = new Site();
    const production = await run(site, "production");
    await backup("restore", site.url, "--data-dir", site.path("drill"), "--replace");
    const member = await rejected(site, "production", await run(site, "drill"));
    await backup("promote", site.url, "--timeline", production);
    await member.ready;
    expect(await statesOf(site)).toEqual(["current", "kept"]);
  });
});

/** The Storage page and the header report why writes are rejected, and their advice works. */
import { randomBytes } from "node:crypto";
import type { Locator } from "playwright-core";
import { describe, expect, it, onTestFinished } from "vitest";
import { op } from "../../../src/client/index.ts";
import { type EtcdServer, startEtcd } from "../../../src/index.ts";
import { startCluster } from "../../support/cluster.ts";
import type { ConsolePage } from "./browser.ts";
import { confirm, isGone, raiseNoSpace, signIn, textOf, unlock, withBrowser } from "./page-steps.ts";
import { addUser, memberWithConsole } from "./queue-support.ts";
import { putAll } from "./shared-console.ts";

const use = withBrowser();

const fullSign = ({ page }: ConsolePage): Locator => page.getByRole("banner").getByRole("link", { name: /limits? full/ });
const top = ({ page }: ConsolePage): Locator => page.getByRole("region", { name: "Storage", exact: true });

/** Leaves a limit of 2 MB at 70 %. */
async function fill({ client }: EtcdServer, keyOf: (n: number) => string): Promise<void> {
  for (const n of [0, 1]) await client.put(keyOf(n), randomBytes(700_000));
  await expect(client.put(keyOf(2), randomBytes(700_000))).rejects.toMatchObject({ reason: "prefix-limit" });
}

async function compact(page: ConsolePage, { client }: EtcdServer): Promise<void> {
  await unlock(page);
  await page.page.getByRole("button", { name: "Compact …" }).click();
  const revision = String(await client.revision());
  await page.page.getByLabel(`Type ${revision} to confirm`).fill(revision);
  await page.press("Enter");
  await isGone(page.page.getByRole("dialog"));
}

describe("a limit that rejects writes", { timeout: 300_000 }, () => {
  it("shows as full at 70 % on another member, until its advice is followed", async () => {
    const cluster = await startCluster(["a", "b"], { console: "on", listenClientUrls: "http://127.0.0.1:0" });
    onTestFinished(() => cluster.close());
    const [shown, writer] = [cluster.member("a"), cluster.member("b")];
    await writer.client.maintenance.setLimit("big/", { bytes: 2e6 });
    await fill(writer, (n) => `big/${n}`);
    await use(shown, "keys/", async (page) => {
      await fullSign(page).click();
      await page.sees(top(page).getByText(/"big\/" is full.*1\.4 MB of 2(\.0)? MB.*700 kB.*Delete keys there and then compact/));
      await page.sees(page.page.getByRole("region", { name: "Limits" }).getByText("Full"));
      expect(await page.page.getByRole("banner").textContent()).not.toContain("Healthy");
      await writer.client.delete("big/0");
      await page.sees(top(page).getByText(/700 kB of it is history\. Compact/));
      await compact(page, shown);
      await isGone(fullSign(page));
      await writer.client.put("big/2", randomBytes(700_000));
    });
  });

  it("accepts writes again after its folder is deleted and compacted in an idle store", async () => {
    await using member = await memberWithConsole();
    const { client } = member;
    for (let txn = 0; txn < 20; txn++) {
      const puts = Array.from({ length: 100 }, (_, n) => op.put(`/tenants/a/${txn}-${n}`, "v".repeat(20)));
      await client
        .txn()
        .do(...puts)
        .commit();
    }
    await client.maintenance.setLimit("/tenants/a/", { bytes: 50_000 });
    await use(member, "storage/", async (page) => {
      await page.sees(fullSign(page));
      await client.delete("/tenants/a/", { prefix: true });
      await compact(page, member);
      await isGone(fullSign(page));
      await page.sees(/of 50 kB \(0 %\)/);
      await client.put("/tenants/a/new", "v");
    });
  });

  it("blames neither a little history nor the cluster, and is marked if it is separate", async () => {
    await using member = await memberWithConsole();
    const { client } = member;
    await client.maintenance.setLimit("a/", { bytes: 1e6, separate: true });
    for (let n = 0; n < 20; n++) await client.put(`a/${n % 10}`, randomBytes(1000));
    await client.put("a/large", randomBytes(950_000));
    await expect(async () => {
      for (let n = 0; n < 100; n++) await client.put(`a/new${n}`, randomBytes(1000));
    }).rejects.toThrow("delete keys and compact, or raise the limit");
    await use(member, "cluster/", async (page) => {
      await page.sees("Cluster available: check the prefix limits");
      await fullSign(page).click();
      await page.sees(top(page).getByText(/Delete keys there and then compact, or raise it with .* limit set PREFIX --bytes SIZE\./));
      const limit = page.page.getByRole("region", { name: "Limits" }).getByRole("listitem");
      expect(await limit.textContent()).toMatch(/Full Separate.*%\)\. $/);
      expect((await limit.boundingBox())?.y).toBeLessThan(600);
    });
  });

  it("must be raised for a write that is larger than the limit", async () => {
    await using member = await memberWithConsole();
    await member.client.maintenance.setLimit("tiny/", { bytes: 1000 });
    await expect(member.client.put("tiny/a", randomBytes(5000))).rejects.toThrow("with this write alone");
    await use(member, "storage/", async (page) => {
      await page.sees(top(page).getByText(/larger than the limit\. Raise it/));
      expect(await top(page).getByText("is full").count()).toBe(0);
      expect(await fullSign(page).count()).toBe(0);
      await member.client.maintenance.setLimit("tiny/", { bytes: 10_000 });
      await isGone(top(page).getByText("larger than the limit"));
    });
  });

  it("shows to its tenant and to no other, who get no button that only root can use", async () => {
    await using member = await memberWithConsole();
    for (const name of ["ann", "bob"]) {
      await member.client.maintenance.setLimit(`${name}-data/`, { bytes: 2e6 });
      await addUser(member.client, name, "READWRITE", `${name}-data/`);
    }
    await fill(member, (n) => `ann-data/${n}`);
    await addUser(member.client, "root");
    await member.client.auth.enable();
    await use(member, "storage/", async (page) => {
      await signIn(page, "ann");
      await page.sees(fullSign(page));
      await page.sees(top(page).getByText(/"ann-data\/" is full/));
      expect(await page.page.getByRole("button", { name: "Compact" }).count()).toBe(0);
    });
    await use(member, "storage/", async (page) => {
      const received: string[] = [];
      await page.page.route("**/api/**", async (route) => {
        const response = await route.fetch();
        received.push(await response.text());
        await route.fulfill({ response });
      });
      await signIn(page, "bob");
      await page.sees("Healthy");
      await expect.poll(() => received.join(), { timeout: 60_000 }).toContain("headline");
      expect(received.join()).not.toMatch(new RegExp(`ann-data|${btoa("ann-data/")}`));
      await page.page.unrouteAll({ behavior: "ignoreErrors" });
    });
  });
});

describe("Storage", { timeout: 300_000 }, () => {
  it("only asks to disarm the alarm of a store that has space", async () => {
    await using member = await memberWithConsole();
    await member.client.put("a", "1");
    await raiseNoSpace(member);
    await use(member, "storage/", async (page) => {
      await page.sees("NOSPACE alarm on");
      await isGone(page.page.getByRole("button", { name: "Compact …" }));
      expect(await textOf(page)).not.toMatch(/left before|Delete|Discard/);
      await unlock(page);
      await confirm(page, "Disarm NOSPACE alarm");
      await page.sees("left before the quota");
      await member.client.put("a", "2");
    });
  });

  it("keeps the buttons of a full store on a phone's screen, and they free its space", async () => {
    const listeners = { listenClientUrls: "http://127.0.0.1:0", listenPeerUrls: [] };
    await using member = await startEtcd({ inMemory: true, ...listeners, console: "on", quotaBackendBytes: 2e6 });
    await expect(async () => {
      for (let n = 0; n < 100; n++) await member.client.put(`uploads/${n}`, randomBytes(100_000));
    }).rejects.toThrow("space exceeded");
    await use(member, "storage/", async (page) => {
      await page.page.setViewportSize({ width: 390, height: 844 });
      await page.sees("NOSPACE alarm on");
      const box = await page.page.getByRole("button", { name: "Disarm NOSPACE alarm" }).boundingBox();
      expect((box?.y ?? Number.NaN) + (box?.height ?? 0)).toBeLessThan(844);
      expect(await page.page.evaluate("document.documentElement.scrollWidth")).toBeLessThanOrEqual(390);
      await member.client.delete("uploads/", { prefix: true });
      await compact(page, member);
      await confirm(page, "Disarm NOSPACE alarm");
      await page.sees(/quota \((less than 1|\d) %\)/);
      await page.sees("left before the quota");
      await member.client.put("uploads/new", randomBytes(100_000));
    });
  });

  it("shows an idle store as empty after its many small keys are deleted and compacted", async () => {
    const listeners = { listenClientUrls: "http://127.0.0.1:0", listenPeerUrls: [] };
    await using member = await startEtcd({ inMemory: true, ...listeners, console: "on", quotaBackendBytes: 1e6 });
    const keys = Array.from({ length: 100_000 }, (_, n) => `/tenants/a/${n}`);
    await expect(putAll(member.client, keys, "v".repeat(20))).rejects.toThrow("space exceeded");
    await use(member, "storage/", async (page) => {
      await page.sees("NOSPACE alarm on");
      await member.client.delete("/tenants/a/", { prefix: true });
      await compact(page, member);
      await page.sees(/quota \((less than 1|\d) %\)/);
      await confirm(page, "Disarm NOSPACE alarm");
      await page.sees("left before the quota");
      await member.client.put("/tenants/a/new", "v");
    });
  });

  it("does not call an embedded member's reserve used memory", async () => {
    await using member = await memberWithConsole();
    await use(member, "storage/", (page) => page.sees(/Memory: \d\d(\.\d)? MB in use/));
  });
});

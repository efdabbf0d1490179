/** The Access page stays current, and the console explains the errors that users commonly meet. */
import { describe, expect, it, onTestFinished } from "vitest";
import type { EtcdServer } from "../../../src/index.ts";
import { startCluster } from "../../support/cluster.ts";
import { confirm, isGone, raiseNoSpace, signIn, textOf, unlock, withBrowser } from "./page-steps.ts";
import { addDeadJobs, addUser, memberWithConsole } from "./queue-support.ts";

const use = withBrowser();

async function enableAuth({ client }: EtcdServer): Promise<void> {
  await addUser(client, "ann", "READWRITE", "team/");
  await addUser(client, "root");
  await client.auth.enable();
}

describe("Access", { timeout: 300_000 }, () => {
  it("keeps a verdict current, and drops it when the form changes", async () => {
    await using member = await memberWithConsole();
    await enableAuth(member);
    await use(member, "cluster/", async (page) => {
      await signIn(page, "root");
      await page.go("#/access/");
      const check = page.page.getByRole("region", { name: "Check permissions" });
      await check.getByLabel("User").fill("ann");
      await check.getByLabel("Key").fill("team/a");
      await page.press("Enter");
      await page.sees("ann can write this key");
      await unlock(page);
      await page.page.getByRole("button", { name: "Grant …" }).click();
      const dialog = page.page.getByRole("dialog");
      await dialog.getByLabel("Key", { exact: true }).fill("team/");
      await dialog.getByRole("combobox").selectOption("READ");
      await dialog.locator("[type=submit]").click();
      await page.sees("ann cannot write this key");
      await check.getByLabel("Key").fill("other");
      await isGone(check.getByText("this key"));
    });
  });

  it("lists the keys of a range that is no folder, page by page", async () => {
    await using member = await memberWithConsole();
    const { client } = member;
    await Promise.all(
      [...Array.from({ length: 50 }, (_, n) => `team/b${n}`), "team/l", "team/z"].map((key) => client.put(key, "secret-free")),
    );
    await addUser(client, "bob");
    await client.auth.grantPermission("bob", { type: "READ", key: "team/a", end: "team/m" });
    await enableAuth(member);
    await use(member, "keys/", async (page) => {
      await signIn(page, "bob");
      await page.sees("team/b49");
      await page.page.getByRole("button", { name: "Next" }).click();
      await page.sees("team/l");
      expect(await textOf(page)).not.toMatch(/team\/[bz]/);
      await page.page.getByRole("link", { name: "team/l" }).click();
      await page.sees("secret-free");
    });
  });

  it("does not offer to delete root or to remove its role", async () => {
    await using member = await memberWithConsole();
    await enableAuth(member);
    await use(member, "cluster/", async (page) => {
      await signIn(page, "root");
      await page.go("#/access/");
      await unlock(page);
      const actions = page.page.getByRole("group", { name: "Actions for root" });
      await actions.getByRole("button", { name: "Roles …" }).click();
      await page.sees(page.page.getByRole("checkbox", { name: "root", disabled: true }));
      await page.press("Escape");
      expect(await actions.getByRole("button", { name: "Delete" }).count()).toBe(0);
    });
  });
});

describe("errors", { timeout: 300_000 }, () => {
  it("explains a write under NOSPACE, and offers Disarm only to root", async () => {
    await using member = await memberWithConsole();
    await addDeadJobs(member.client, "video", 1);
    await raiseNoSpace(member);
    await use(member, "jobs/?view=video", async (page) => {
      await unlock(page);
      for (const button of ["Pause", "Retry job-000000"]) {
        await confirm(page, button);
        await page.sees(page.page.getByRole("dialog").getByText(/out of space.*Storage page/));
        await page.press("Escape");
      }
    });
    await enableAuth(member);
    await use(member, "cluster/", async (page) => {
      await signIn(page, "ann");
      for (const place of ["cluster", "storage"]) {
        await page.go(`#/${place}/`);
        await page.sees(page.page.getByRole("region", { name: place === "cluster" ? "Health" : "Storage" }).getByText("NOSPACE alarm on"));
        expect(await page.page.getByRole("button", { name: "Disarm" }).count()).toBe(0);
      }
    });
  });

  it("explains a write without a quorum", async () => {
    const cluster = await startCluster(["a", "b"], { console: "on", listenClientUrls: "http://127.0.0.1:0" });
    onTestFinished(() => cluster.close());
    await addDeadJobs(cluster.member("a").client, "video", 1);
    await use(cluster.member("a"), "jobs/?view=video", async (page) => {
      await unlock(page);
      await page.page.getByRole("button", { name: "Pause" }).click();
      await cluster.stop("b");
      await page.page.getByRole("dialog").locator("[type=submit]").click();
      await page.sees(page.page.getByRole("dialog").getByText(/quorum.*Cluster page/));
    });
  });

  it("asks for a sign-in in plain words after it was cleared", async () => {
    await using member = await memberWithConsole();
    await enableAuth(member);
    await use(member, "locks/", async (page) => {
      await signIn(page, "root");
      await page.page.evaluate("sessionStorage.clear()");
      await page.page.reload();
      await page.sees("Sign in to continue");
      expect(await page.page.locator("body").textContent()).not.toContain("etcdserver");
    });
  });
});

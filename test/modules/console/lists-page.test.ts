/**
 * The lists of Keys, Changes, Access and the search in a real browser: past their page size, for a
 * restricted user, and when their call fails.
 */
import { describe, expect, it } from "vitest";
import { keyPath } from "../../../src/client/index.ts";
import type { ConsolePage } from "./browser.ts";
import { addUser, memberWithConsole } from "./queue-support.ts";
import { button, putAll, sharedConsole, unlock } from "./shared-console.ts";

const numbered = (prefix: string, length: number, end = ""): string[] => Array.from({ length }, (_, n) => `${prefix}${1000 + n}${end}`);

async function signIn({ page }: ConsolePage, user: string): Promise<void> {
  await page.locator("input[autocomplete=username]").fill(user);
  await page.locator("input[type=password]").fill("pw");
  await page.keyboard.press("Enter");
  await page.getByRole("button", { name: "Sign out" }).waitFor();
}

async function search({ page }: ConsolePage, text: string): Promise<void> {
  if ((await page.getByRole("dialog").count()) === 0) await page.getByRole("button", { name: "Search /" }).click();
  await page.getByRole("combobox", { name: "Search" }).fill(text);
}

async function compare(page: ConsolePage, from: number, to: number): Promise<void> {
  await page.page.getByRole("spinbutton", { name: "From revision" }).fill(String(from));
  await page.page.getByRole("spinbutton", { name: "To revision" }).fill(String(to));
  await button(page, "Compare").click();
}

describe("the console's lists", { timeout: 300_000 }, () => {
  const shared = sharedConsole();
  const shows = async ({ page }: ConsolePage, text: string | RegExp): Promise<boolean> => (await page.getByText(text).count()) > 0;

  it("compares revisions across a large deletion, in both directions, and by value", async () => {
    const { client } = shared;
    const empty = (await client.put("big/same", "A")).revision;
    await putAll(client, numbered("big/many/", 1500));
    const full = (await client.put("big/same", "B")).revision;
    await client.delete("big/many/", { prefix: true });
    const last = (await client.put("big/same", "A")).revision;
    await shared.use("#/changes/big/?view=compare", async (page) => {
      await compare(page, empty, last);
      await page.sees("0 added, 0 updated, 0 deleted");
      await compare(page, last, full);
      await page.sees("1,500 added, 1 updated, 0 deleted");
      await compare(page, full, last);
      await page.sees("0 added, 1 updated, 1,500 deleted");
      await page.sees("1,000 keys not shown.");
      await button(page, "same").click();
      await page.sees(/− B\s+\+ A/);
      await page.page.getByRole("link", { name: "Open key and history" }).click();
      await page.sees(page.page.getByRole("article", { name: "Key big/same" }));
      await page.page.goBack();
      await page.sees("0 added, 1 updated, 1,500 deleted");
      expect(await page.page.getByRole("spinbutton", { name: "From revision" }).inputValue()).toBe(String(full));
    });
  });

  it("says that a comparison has stopped", async () => {
    await using member = await memberWithConsole();
    await putAll(member.client, numbered("", 50_001));
    const work = async (page: ConsolePage): Promise<void> => {
      await button(page, "Compare").click();
      await page.sees("Incomplete: the comparison stopped after 50,000 differences.");
    };
    await shared.use("#/changes/?view=compare", work, member);
  });

  it("hides a secret in History, in Changes, in a comparison and in a conflict until it is revealed", async () => {
    const { revision } = await shared.client.put("svc/db/password", "hunter2");
    await shared.client.put("svc/db/password", "hunter3");
    await shared.use("#/keys/svc/?key=svc/db/password", async (page) => {
      const reveal = async (within: string): Promise<void> => {
        await page.sees(page.page.locator(within).getByText("Value hidden"));
        expect(await shows(page, "hunter")).toBe(false);
        await page.page.locator(within).getByRole("button", { name: "Reveal" }).click();
        await page.sees("hunter2");
      };
      await page.page.locator(".history .row").nth(1).click();
      await reveal(".version");
      await page.go(`#/changes/svc/?key=svc/db/password&view=${revision + 1}`);
      await reveal(".change-view");
      await page.go(`#/changes/svc/?key=svc/db/password&view=compare&span=${revision}-${revision + 1}`);
      await reveal(".keys");
      await page.go("#/keys/svc/?key=svc/db/password");
      await unlock(page);
      await button(page, "Edit").click();
      await page.page.getByRole("textbox", { name: "New value" }).fill("mine");
      await shared.client.put("svc/db/password", "hunter2");
      await page.press("Control+s");
      await button(page, "Save").click();
      await reveal(".conflict");
    });
  });

  it("pages through History and Changes, and returns to the newest changes for another prefix", async () => {
    const { revision } = await shared.client.put("paged/a", "first");
    for (let n = 0; n < 110; n++) await shared.client.put("paged/a", String(n));
    await shared.client.put("fresh/just-now", "");
    await shared.use("#/keys/paged/?key=paged/a", async (page) => {
      await page.sees(button(page, "Older"));
      expect(await shows(page, "complete history")).toBe(false);
      await button(page, "Older").click();
      await page.sees(page.page.locator(".history .row").getByText(`revision ${revision}`, { exact: true }));
      await page.sees("complete history");
      await page.go("#/changes/paged/");
      await page.sees(page.page.locator(".groups > li"));
      await button(page, "Older").click();
      await page.sees("complete history");
      await page.page.getByRole("textbox", { name: "Prefix" }).fill("fresh/");
      await page.press("Enter");
      await page.sees("just-now");
      expect(await button(page, "Newer").count()).toBe(0);
    });
  });

  it("says that a search has stopped, and offers the folders past the first page", async () => {
    await putAll(shared.client, numbered("wide/", 230, "/needle"));
    await shared.use("#/keys/wide/1000/", async (page) => {
      await button(page, "More folders").click();
      await page.sees(page.page.getByRole("treeitem", { name: /^1229\// }));
      await search(page, "needle");
      await page.sees("more keys may match");
      await search(page, "1229/needle");
      await page.sees(/^1 found in [\d,]+ keys$/);
      expect(await shows(page, "more keys may match")).toBe(false);
    });
  });

  it("shows and finds the parts of a keyPath key", async () => {
    await shared.client.put(keyPath("parts", "a/b c", -42), "");
    await shared.use("#/keys/parts$/", async (page) => {
      await page.sees(page.page.getByRole("grid").getByText('("a/b c", -42)'));
      for (const part of ["a/b c", "-42"]) {
        await search(page, part);
        await page.sees(/^1 found/);
        await page.sees(page.page.getByRole("option").getByText('("parts", "a/b c", -42)'));
      }
    });
  });

  it("reports a failed call of each list, and does not call the list empty or complete", async () => {
    await putAll(shared.client, ["fail/a"]);
    await shared.use("#/access/", async (opened) => {
      const { page } = opened;
      await page.route(/api\/(tree|keys|history|deleted|changes|compare|search)$/, (route) =>
        route.fulfill({ status: 503, json: { code: 14, message: `${route.request().url().split("/").at(-1)} failed` } }),
      );
      await page.reload();
      for (const [place, ...calls] of [
        ["#/keys/", "tree", "keys", "changes"],
        ["#/keys/fail/?key=fail/a", "history"],
        ["#/keys/fail/?view=bin", "deleted"],
        ["#/changes/fail/?view=compare&span=1-2", "compare", "changes"],
      ] as const) {
        await opened.go(place);
        for (const call of calls) await opened.sees(`${call} failed`);
        expect(await shows(opened, /^No (keys|changes|deleted)|complete history|0 added/)).toBe(false);
      }
      await search(opened, "fail");
      await opened.sees("search failed");
      expect(await shows(opened, / found in /)).toBe(false);
    });
  });

  it("keeps a restricted user within her keys, and offers only the writes that she may make", async () => {
    await using member = await memberWithConsole();
    const { client } = member;
    await putAll(client, ["own/doc", "own/gone", "read/doc", "read/gone", "single-doc", "other/doc"]);
    for (const key of ["own/gone", "read/gone"]) await client.delete(key);
    await addUser(client, "ann", "READWRITE", "own/");
    await client.auth.grantPermission("ann", { type: "READ", key: "read/", prefix: true });
    await putAll(client, numbered("range/", 30));
    for (const [key, end] of [
      ["range/1010", "range/1017"],
      ["range/1012", "range/1021"],
    ] as const)
      await client.auth.grantPermission("ann", { type: "READ", key, end });
    await addUser(client, "bob");
    for (const role of ["ann", "bob"]) await client.auth.grantPermission(role, { type: "READ", key: "single-doc" });
    await addUser(client, "root");
    await client.auth.enable();
    const offered = (page: ConsolePage) =>
      page.page.getByRole("button", { name: /^(Edit|Delete|New key|Delete folder|Restore all …)$/, disabled: false }).allTextContents();
    const showsKey = async (page: ConsolePage, key: string): Promise<void> => {
      await page.sees(page.page.getByRole("article", { name: `Key ${key}` }).getByText("complete history"));
      await page.sees(page.page.getByRole("region", { name: "Value" }));
      expect(await shows(page, "permission denied")).toBe(false);
    };
    const asAnn = async (page: ConsolePage): Promise<void> => {
      await signIn(page, "ann");
      await page.page.getByRole("button", { name: /^created doc/ }).click();
      await page.page.getByRole("link", { name: "Open key and history" }).click();
      await page.sees(page.page.getByRole("row", { name: /^doc / }));
      await showsKey(page, "own/doc");
      expect(await offered(page)).toEqual(["Delete folder", "New key", "Edit", "Delete"]);
      await page.go("#/access/");
      await search(page, "range/10");
      await page.sees(/^11 found in 13 keys$/);
      await search(page, "doc");
      await page.sees(/^3 found in \d+ keys$/);
      await page.page.getByRole("option", { name: "read/doc" }).click();
      await showsKey(page, "read/doc");
      expect(await offered(page)).toEqual([]);
      await button(page, "Deleted keys").click();
      await page.sees(page.page.getByRole("checkbox", { name: "Select read/gone" }));
      expect(await offered(page)).toEqual([]);
      await page.page.getByRole("link", { name: "single-doc" }).click();
      await showsKey(page, "single-doc");
      await page.go("#/changes/?view=compare&span=1-2");
      await page.sees("2 added, 0 updated, 0 deleted");
      await button(page, "Now").click();
      await page.page.getByRole("slider").press("ArrowLeft");
      await page.sees(button(page, "Back to now"));
    };
    await shared.use("#/changes/", asAnn, member);
    const asBob = async (page: ConsolePage): Promise<void> => {
      await signIn(page, "bob");
      await page.page.getByRole("link", { name: "single-doc" }).click();
      await showsKey(page, "single-doc");
      await page.sees("Read-only");
    };
    await shared.use("", asBob, member);
  });

  it("asks twice for the root password, lists users past the first hundred, and makes a second administrator", async () => {
    await using member = await memberWithConsole();
    for (const name of [...numbered("user", 100), "zoe"]) await member.client.auth.addUser(name, "pw");
    const work = async (page: ConsolePage): Promise<void> => {
      const dialog = page.page.getByRole("dialog");
      await unlock(page);
      await button(page, "Enable authentication …").click();
      await dialog.getByLabel("Password", { exact: true }).fill("secret");
      await dialog.getByLabel("Repeat the password").fill("secert");
      await page.sees("The passwords differ.");
      expect(await button(page, "Enable authentication").isDisabled()).toBe(true);
      await dialog.getByLabel("Repeat the password").fill("secret");
      await page.press("Enter");
      await page.sees("2 more users and roles are not shown.");
      await button(page, "Show more").click();
      const zoe = page.page.getByRole("listitem").filter({ hasText: "zoe" });
      await zoe.getByRole("button", { name: "Roles" }).click();
      await dialog.getByRole("checkbox", { name: "root" }).check();
      await page.page.route("**/auth/role/list", (route) => route.fulfill({ status: 503, json: { code: 14, message: "list failed" } }), {
        times: 1,
      });
      await page.press("Enter");
      await page.sees("list failed");
      await page.sees(zoe.getByText("root"));
    };
    await shared.use("#/access/", work, member);
  });
});

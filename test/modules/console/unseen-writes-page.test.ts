/** The Keys page in a real browser, with held keys, lost responses and other writers. */
import { describe, expect, it } from "vitest";
import type { ConsolePage } from "./browser.ts";
import { button, deleteFolder, putAll, sharedConsole, unlock } from "./shared-console.ts";

describe("the console writes only what the user has seen", { timeout: 120_000 }, () => {
  const shared = sharedConsole();
  const valueAt = async (key: string) => (await shared.client.get(key))?.value;
  const use = (place: string, work: (page: ConsolePage) => Promise<void>): Promise<void> =>
    shared.use(place, async (page) => {
      await unlock(page);
      await work(page);
    });

  async function draft(page: ConsolePage, value: string): Promise<void> {
    await button(page, "Edit").click();
    await page.page.getByRole("textbox", { name: "New value" }).fill(value);
  }

  async function deleteKey(page: ConsolePage): Promise<void> {
    await button(page, "Delete").click();
    await page.page.getByRole("dialog").getByRole("button", { name: "Delete" }).click();
    await page.sees(button(page, "Undo u"));
  }

  /** Each further `down` of a key is an automatic repeat. */
  async function hold({ page }: ConsolePage, ...keys: string[]): Promise<void> {
    for (const key of keys) await page.keyboard.down(key);
    for (let repeat = 0; repeat < 10; repeat++) await page.keyboard.down(keys.at(-1) as string);
    for (const key of keys) await page.keyboard.up(key);
  }

  async function writeAndDelete(key: string): Promise<void> {
    await shared.client.put(key, "newer");
    await shared.client.delete(key);
  }

  /** Rewrites the key after the page's last check, just before its write arrives. */
  async function raceWith({ page }: ConsolePage, key: string): Promise<void> {
    let isRewritten = false;
    await page.route("**/kv/txn", async (route) => {
      if (!isRewritten && route.request().postData()?.includes("request_put")) {
        isRewritten = true;
        await writeAndDelete(key);
      }
      await route.continue();
    });
  }

  /** The member applies the next write. With `isOffline`, reads fail too, until `unrouteAll`. */
  async function loseResponse({ page }: ConsolePage, isOffline = false): Promise<void> {
    await page.route(
      "**/kv/txn",
      async (route) => {
        await route.fetch();
        if (isOffline) await page.route("**/kv/range", (read) => read.abort());
        await route.abort();
      },
      { times: 1 },
    );
  }

  it("stops a held Ctrl+S at the diff, and overwrites a conflict only with its button", async () => {
    await shared.client.put("held", "one");
    await use("#/keys/?key=held", async (page) => {
      await draft(page, "mine");
      await shared.client.put("held", "theirs");
      await hold(page, "Control", "s");
      await page.sees("+ mine");
      expect(page.calls).not.toContain("call/kv/txn");
      await page.press("Control+s");
      await page.sees("Not saved");
      await page.press("Control+s", "Control+Enter");
      await page.sees("− theirs");
      expect(page.calls.filter((name) => name === "call/kv/txn")).toHaveLength(1);
      await button(page, "Overwrite their changes").click();
      await page.sees("held updated");
    });
  });

  it("confirms nothing for a held Enter or a double click", async () => {
    await shared.client.put("enter", "one");
    await use("#/keys/?key=enter", async (page) => {
      await button(page, "Delete").focus();
      await hold(page, "Enter");
      await page.sees("Delete enter?");
      expect(page.calls).not.toContain("call/kv/txn");
      await page.press("Escape");
      await draft(page, "two");
      await button(page, "Compare").focus();
      await hold(page, "Enter");
      await page.sees("+ two");
      await button(page, "Save").dispatchEvent("click", { detail: 2 });
      await button(page, "Continue editing").click();
      expect(page.calls).not.toContain("call/kv/txn");
    });
  });

  it("does not undo an earlier write in place of a compacted deletion", async () => {
    await putAll(shared.client, ["earlier", "compacted/a"], "one");
    await use("#/keys/compacted/?key=earlier", async (page) => {
      await draft(page, "edited");
      await page.press("Control+s");
      await button(page, "Save").click();
      await page.sees("earlier updated");
      await deleteFolder(page, "compacted/");
      await page.sees("1 key deleted");
      await shared.client.compact(await shared.client.revision());
      await page.press("u");
      await page.sees("can no longer be undone");
      await page.press("u");
      await page.sees(/earlier updated|can no longer be undone/);
      expect(await valueAt("earlier")).toBe("edited");
    });
  });

  it.each([
    ["rewritten", "the key has been modified since"],
    ["forgotten", "can no longer be undone"],
  ])("does not undo the deletion of a key that was %s since", async (key, reason) => {
    await shared.client.put(key, "older");
    await use(`#/keys/?key=${key}`, async (page) => {
      await deleteKey(page);
      await writeAndDelete(key);
      if (key === "forgotten") await shared.client.compact(await shared.client.revision());
      await page.press("u");
      await page.sees(reason);
      expect(await valueAt(key)).toBeUndefined();
      expect(page.calls.filter((name) => name === "call/kv/txn")).toHaveLength(1);
    });
  });

  it.each([
    ["overtaken", "newer", "has that client's value"],
    ["interrupted", "older", "may have an older value"],
  ])("says which value an %s undo leaves after a race", async (key, value, message) => {
    await shared.client.put(key, "older");
    await use(`#/keys/?key=${key}`, async (page) => {
      await deleteKey(page);
      await raceWith(page, key);
      if (key === "interrupted")
        await page.page.route("**/kv/txn", (route) =>
          route.request().postData()?.includes(btoa("newer")) ? route.abort() : route.fallback(),
        );
      await page.press("u");
      await page.sees(message);
      expect(await valueAt(key)).toBe(value);
    });
  });

  it("undoes a deletion after undoing the tab's own later write", async () => {
    await shared.client.put("own", "one");
    await use("#/keys/?key=own", async (page) => {
      await deleteKey(page);
      await page.page.locator(".history .row", { hasText: "3 B" }).click();
      await button(page, "Restore this version").click();
      await page.sees("own created");
      await page.press("u");
      await page.sees(/own created.*Undone/);
      await page.press("u");
      await page.sees(/own deleted.*Undone/);
      expect(await valueAt("own")).toBe("one");
    });
  });

  it("restores the last value of a key that is rewritten during its restore, and deletes nothing", async () => {
    await putAll(shared.client, ["race/a", "race/b"], "older");
    await shared.client.delete("race/", { prefix: true });
    await use("#/keys/race/?view=bin", async (page) => {
      await raceWith(page, "race/a");
      await button(page, "Restore all …").click();
      await button(page, "Restore 2 keys").click();
      await page.sees(/2 keys restored\..*race\/a.*has that client's value/);
      expect(await shared.client.get("race/a")).toMatchObject({ value: "newer", version: 2 });
      expect(await valueAt("race/b")).toBe("older");
    });
  });

  it("shows the result of a save and a deletion after a lost response", async () => {
    await shared.client.put("lost", "one");
    await use("#/keys/?key=lost", async (page) => {
      await draft(page, "two");
      await page.press("Control+s");
      await loseResponse(page);
      await button(page, "Save").click();
      await page.sees(/lost updated.*cannot be undone/);
      await page.sees(page.page.getByRole("region", { name: "Value" }).getByText("two"));
      await loseResponse(page);
      await button(page, "Delete").click();
      await page.page.getByRole("dialog").getByRole("button", { name: "Delete" }).click();
      await page.sees(/lost deleted.*cannot be undone/);
    });
  });

  it("offers no undo for another client's equal write after a dropped save", async () => {
    await shared.client.put("equal", "one");
    await use("#/keys/?key=equal", async (page) => {
      await draft(page, "two");
      await page.press("Control+s");
      await page.page.route("**/kv/txn", (route) => shared.client.put("equal", "two").then(() => route.abort()), { times: 1 });
      await button(page, "Save").click();
      await page.sees("equal updated");
      expect(await button(page, "Undo u").count()).toBe(0);
    });
  });

  it("does not call a folder's undo with a lost response not undone", async () => {
    await putAll(shared.client, ["doubt/a", "doubt/b"]);
    await use("#/keys/doubt/", async (page) => {
      await deleteFolder(page, "doubt/");
      await page.sees("2 keys deleted");
      await page.page.route("**/kv/txn", (route) =>
        route.request().postData()?.includes("request_put") ? route.fetch().then(() => route.abort()) : route.continue(),
      );
      await page.press("u");
      await page.sees("Connection failed.");
      await button(page, "Undo u").click();
      await page.sees(/response was lost.*Possibly undone/);
      expect(await valueAt("doubt/a")).toBe("v");
    });
  });

  it.each(["two", "three"])("reports no conflict with its own save when it saves %s after an outage", async (value) => {
    await shared.client.put(value, "one");
    await use(`#/keys/?key=${value}`, async (page) => {
      await draft(page, "two");
      await page.press("Control+s");
      await loseResponse(page, true);
      await button(page, "Save").click();
      await page.sees(page.page.locator(".editor").getByText("Connection failed."));
      await page.page.unrouteAll();
      await button(page, "Continue editing").click();
      await page.page.getByRole("textbox", { name: "New value" }).fill(value);
      await page.press("Control+s");
      await button(page, "Save").click();
      await page.sees(`${value} updated`);
      expect(await valueAt(value)).toBe(value);
    });
  });

  it.each([
    ["rejected", { status: 403, json: { code: 7, message: "etcdserver: permission denied" } }, ["two"]],
    ["dropped", { status: 502, body: "" }, ["other", "two"]],
  ])("does not take another client's equal value for its own %s save", async (key, response, theirs) => {
    await shared.client.put(key, "one");
    await use(`#/keys/?key=${key}`, async (page) => {
      await draft(page, "two");
      await page.press("Control+s");
      await page.page.route("**/kv/txn", (route) => route.fulfill(response), { times: 1 });
      await button(page, "Save").click();
      await page.sees(page.page.locator(".editor q"));
      for (const value of theirs) await shared.client.put(key, value);
      await button(page, "Continue editing").click();
      await page.page.getByRole("textbox", { name: "New value" }).fill("three");
      await page.press("Control+s");
      await button(page, "Save").click();
      await page.sees(new RegExp(`Not saved|${key} updated`));
      expect(await valueAt(key)).toBe("two");
    });
  });

  it("does not take a key with another lease for its own dropped creation", async () => {
    await use("#/keys/", async (page) => {
      await button(page, "New key").click();
      await page.page.getByRole("textbox", { name: "Key", exact: true }).fill("leased");
      await page.page.route("**/kv/txn", (route) => route.abort(), { times: 1 });
      await button(page, "Create").click();
      await page.sees("Connection failed.");
      await shared.client.put("leased", "", { ttlSeconds: 600 });
      await button(page, "Create").click();
      await page.sees(/already exists|leased created/);
      expect(await button(page, "Undo u").count()).toBe(0);
    });
  });
});

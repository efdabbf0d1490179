/** The console's writes to a collection, in a real browser: its indexes follow the records. */
import { describe, expect, it } from "vitest";
import { Collection } from "../../../src/client/concurrency/index.ts";
import { json } from "../../../src/client/index.ts";
import { eventually } from "../../support/waiting.ts";
import type { ConsolePage } from "./browser.ts";
import { button, deleteFolder, sharedConsole, unlock } from "./shared-console.ts";

describe("a collection in the console", { timeout: 120_000 }, () => {
  const shared = sharedConsole();

  /** Has the records u1, u2 and u3, with the addresses 1, 2 and 3. */
  async function filled(name: string) {
    const users = new Collection(shared.client, name, {
      codec: json<{ id: string; email: string }>(),
      id: ({ id }) => id,
      indexes: { email: { unique: true, key: ({ email }) => email } },
    });
    for (const email of ["1", "2", "3"]) await users.put({ id: `u${email}`, email });
    await users.indexed();
    /** Also checks that the index has no other entry, which could block a new record. */
    const emails = async (): Promise<string[]> => {
      const { records } = await users.page({ index: "email" });
      await users.indexed();
      expect(await shared.client.count(`${name}/index/email.1.unique/entries/`, { prefix: true })).toBe(records.length);
      return records.map(({ email }) => email);
    };
    return { users, emails };
  }

  const use = (place: string, work: (page: ConsolePage) => Promise<void>): Promise<void> =>
    shared.use(place, async (page) => {
      await unlock(page);
      await work(page);
    });
  const becomes = (key: string, text: string | undefined): Promise<unknown> =>
    eventually(`${key} is ${text}`, async () => (await shared.client.get(key))?.value === text);

  it("edits a record on its lease, and undoes the edit", async () => {
    const { users, emails } = await filled("edit");
    await users.update("u1", (user) => user, { ttlSeconds: 600 });
    const key = "edit/records/u1";
    const { value, lease } = (await shared.client.get(key)) ?? {};
    await use(`#/keys/?key=${key}`, async (page) => {
      await button(page, "Edit").click();
      await page.page.getByRole("textbox", { name: "New value" }).fill('{"id":"u1","email":"9"}');
      await page.press("Control+s");
      await button(page, "Save").click();
      await button(page, "Write unchecked").click();
      await becomes(key, '{"id":"u1","email":"9"}');
      for (const one of [key, "edit/owned/u1", "edit/index/email.1.unique/pending/u1"])
        expect((await shared.client.get(one))?.lease).toBe(lease);
      expect(await emails()).toEqual(["2", "3", "9"]);
      await button(page, "Undo u").click();
      await becomes(key, value);
      expect(await emails()).toEqual(["1", "2", "3"]);
    });
  });

  it("deletes a record, and undoes the deletion", async () => {
    const { emails } = await filled("delete");
    await use("#/keys/?key=delete/records/u2", async (page) => {
      await button(page, "Delete").click();
      await page.page.getByRole("dialog").getByRole("button", { name: "Delete" }).click();
      await becomes("delete/records/u2", undefined);
      expect(await emails()).toEqual(["1", "3"]);
      await button(page, "Undo u").click();
      await page.sees("Undone");
      expect(await emails()).toEqual(["1", "2", "3"]);
    });
  });

  it("restores a record that the program has deleted", async () => {
    const { users, emails } = await filled("one");
    await users.delete("u3");
    await use("#/keys/one/?view=bin", async (page) => {
      await page.page.getByRole("checkbox", { name: "Select one/records/u3" }).check();
      await button(page, "Restore 1 key").click();
      await page.sees("1 key restored.");
      expect(await emails()).toEqual(["1", "2", "3"]);
    });
  });

  it("restores a whole collection without its outdated entries", async () => {
    const { users, emails } = await filled("all");
    await users.put({ id: "u1", email: "9" });
    await shared.client.delete("all/", { prefix: true });
    await use("#/keys/all/?view=bin", async (page) => {
      await button(page, "Restore all …").click();
      await page.page.getByRole("button", { name: /^Restore \d+ keys$/ }).click();
      // The fourth says that the unique index has been complete, so it stays enforced.
      await page.sees(/^✓ 4 keys restored\. Left out \d+ keys of indexes/);
      expect(await emails()).toEqual(["2", "3", "9"]);
    });
  });

  it("deletes the folder of the records, and undoes that", async () => {
    const { emails } = await filled("folder");
    await use("#/keys/folder/records/", async (page) => {
      await deleteFolder(page, "folder/records/");
      await page.sees("3 keys deleted");
      expect(await emails()).toEqual([]);
      await button(page, "Undo u").click();
      await page.sees(/^3 keys restored\.$/);
      expect(await emails()).toEqual(["1", "2", "3"]);
    });
  });

  async function save(page: ConsolePage, value: object): Promise<void> {
    await button(page, "Edit").click();
    await page.page.getByRole("textbox", { name: "New value" }).fill(JSON.stringify(value));
    await page.press("Control+s");
    await button(page, "Save").click();
  }

  async function restoreAll(page: ConsolePage): Promise<void> {
    await button(page, "Restore all …").click();
    await page.page.getByRole("dialog").locator("[type=submit]").click();
  }

  it("rejects an edit that takes another record's unique key", async () => {
    const { emails } = await filled("taken");
    await use("#/keys/?key=taken/records/u1", async (page) => {
      await save(page, { id: "u1", email: "2" });
      await page.sees(/Not written.*The record u2 has the same key in the unique index email/);
      expect(await emails()).toEqual(["1", "2", "3"]);
    });
  });

  it.each([
    ["field", { row: 1, seat: 2, price: 3 }, /may be a duplicate/],
    ["parts", { row: 2, seat: 3, price: 2 }, /may be a duplicate/],
    ["both", { row: 3, seat: 2, price: 3 }, /The record b has the same key/],
  ])("claims a duplicate only if an edited field is clearly part of the key: %s", async (name, edited, expected) => {
    const seats = new Collection(shared.client, name, {
      codec: json<{ id: string; row: number; seat: number; price: number }>(),
      id: ({ id }) => id,
      indexes: { place: { unique: true, key: ({ row, seat }) => [row, seat] } },
    });
    await seats.put({ id: "a", row: 1, seat: 2, price: name === "parts" ? 9 : 1 });
    await seats.put({ id: "b", row: 3, seat: 2, price: 9 });
    await seats.indexed();
    await use(`#/keys/?key=${name}/records/a`, async (page) => {
      await save(page, { id: "a", ...edited });
      expect(await page.page.getByText(/may be a duplicate|The record . has the same key/).innerText()).toMatch(expected);
    });
  });

  it.each(["edit", "creation"])("says that it cannot check the unique key of a new value: %s", async (what) => {
    const { emails } = await filled(`new-${what}`);
    await use(`#/keys/?key=new-${what}/records/u1`, async (page) => {
      // The key function could be `alias ?? email`.
      if (what === "edit") await save(page, { id: "u1", email: "1", alias: "2" });
      else {
        await button(page, "New key").click();
        await page.page.getByRole("textbox", { name: "Key", exact: true }).fill(`new-${what}/records/u4`);
        await page.page.getByRole("textbox", { name: "Value" }).fill('{"id":"u4","email":"2"}');
        await button(page, "Create").click();
      }
      await page.sees(/cannot check the unique index email.*DuplicateError/);
      await button(page, "Do not write").click();
      await page.sees("Not written");
      expect(page.calls).not.toContain("call/kv/txn");
      expect(await emails()).toEqual(["1", "2", "3"]);
    });
  });

  it.each(["before", "during"])("skips a record whose unique key is taken %s its restore", async (when) => {
    const { users, emails } = await filled(when);
    for (const id of ["u1", "u2"]) await users.delete(id);
    const take = () => users.put({ id: "u4", email: "1" });
    await use(`#/keys/${when}/records/?view=bin`, async (page) => {
      let taken = when === "before" ? take() : undefined;
      await taken;
      await page.page.route("**/kv/txn", async (route) => {
        if (route.request().postData()?.includes("request_put")) taken ??= take();
        await taken;
        await route.continue();
      });
      await restoreAll(page);
      await page.sees(/1 key restored\. Skipped 1 record.*The record u4 has the same key/);
      expect(await emails()).toEqual(["1", "2", "3"]);
    });
  });

  it.each(["", "records/"])("restores one of two deleted records with the same unique key after deleting '%s'", async (folder) => {
    const name = `twice${folder.length}`;
    const { users, emails } = await filled(name);
    await users.delete("u1");
    await users.put({ id: "u4", email: "1" });
    await use(`#/keys/${name}/${folder}?view=bin`, async (page) => {
      await deleteFolder(page, `${name}/${folder}`);
      await page.sees("keys deleted");
      await restoreAll(page);
      await page.sees("Skipped 1 record");
      expect(await emails()).toEqual(["1", "2", "3"]);
    });
  });

  it("asks before a restore while another record has no entry yet", async () => {
    const { users, emails } = await filled("unlisted");
    await users.delete("u1");
    const withoutIndex = new Collection(shared.client, "unlisted", { codec: json<{ id: string; email: string }>(), id: ({ id }) => id });
    await withoutIndex.put({ id: "u4", email: "1" });
    await use("#/keys/unlisted/records/?view=bin", async (page) => {
      await restoreAll(page);
      await button(page, "Do not write").click();
      await page.sees("0 keys restored. Skipped 1 record");
      expect(await emails()).toEqual(["1", "2", "3"]);
    });
  });

  it("rejects an undo and an old version whose unique key is taken", async () => {
    const { users, emails } = await filled("back");
    await use("#/keys/?key=back/records/u1", async (page) => {
      await button(page, "Delete").click();
      await page.page.getByRole("dialog").getByRole("button", { name: "Delete" }).click();
      await page.sees("records/u1 deleted");
      await users.put({ id: "u4", email: "1" });
      await button(page, "Undo u").click();
      await page.sees(page.page.locator(".notice").getByText("The record u4 has the same key"));
      await page.page.locator(".history .row", { hasText: "23 B" }).click();
      await button(page, "Restore this version").click();
      await page.sees(page.page.locator(".history").getByText("The record u4 has the same key"));
      expect(await emails()).toEqual(["1", "2", "3"]);
    });
  });

  it.each(["index", "unique"])("rejects the deletion of the folder %s/", async (name) => {
    const { emails } = await filled(name);
    await use(`#/keys/${name}/${name}/`, async (page) => {
      await deleteFolder(page, `${name}/${name}/`);
      await page.sees("Change the records instead.");
      expect(await emails()).toEqual(["1", "2", "3"]);
    });
  });

  it("leads from the collection's folder to its records, and offers to change only those", async () => {
    await filled("open");
    const { keys } = await shared.client.keys("open/", { prefix: true });
    await use("#/keys/open/", async (page) => {
      await page.page.getByRole("link", { name: "Show its records" }).click();
      await page.sees(page.page.getByRole("grid", { name: "Keys under open/records/" }));
      for (const { key } of keys.filter((one) => !one.key.includes("/records/"))) {
        await page.go(`#/keys/open/?key=${encodeURIComponent(key)}`);
        await page.sees(page.page.getByRole("article", { name: `Key ${key}` }).getByText("Change the records instead."));
        expect([await button(page, "Edit").isDisabled(), await button(page, "Delete").isDisabled()]).toEqual([true, true]);
      }
    });
  });

  const tagged = (name: string, isIndexed = true) =>
    new Collection(shared.client, name, {
      codec: json<{ id: string; tags: string[] }>(),
      id: ({ id }) => id,
      indexes: (isIndexed ? { tag: { keys: ({ tags }) => tags } } : {}) as { tag: { keys: (post: { tags: string[] }) => string[] } },
    });

  async function retag(page: ConsolePage): Promise<void> {
    await button(page, "Edit").click();
    await page.page.getByRole("textbox", { name: "New value" }).fill('{"id":"p","tags":["b","c","d"]}');
    await page.press("Control+s");
    await button(page, "Save").click();
    await page.sees("records/p updated");
  }

  it("keeps a multi-key index right through an edit, a deletion and a restore", async () => {
    const posts = tagged("multi");
    await posts.put({ id: "p", tags: ["a", "b"] });
    const tags = async (): Promise<string> => {
      await posts.page({ index: "tag" });
      await posts.indexed();
      const { keys } = await shared.client.keys("multi/index/tag.1.multi/entries/", { prefix: true });
      return keys.map(({ key }) => key.split("/")[4]?.[0]).join("");
    };
    expect(await tags()).toBe("ab");
    await use("#/keys/multi/?key=multi/records/p", async (page) => {
      await retag(page);
      expect(await tags()).toBe("bcd");
      await page.sees(page.page.getByRole("region", { name: "Value" }).getByText('"d"'));
      await button(page, "Delete").click();
      await page.page.getByRole("dialog").getByRole("button", { name: "Delete" }).click();
      await page.sees("records/p deleted");
      expect(await tags()).toBe("");
      await button(page, "Deleted keys").click();
      await button(page, "Restore all …").click();
      await page.page.getByRole("button", { name: /^Restore \d+ keys$/ }).click();
      await page.sees("1 key restored.");
      expect(await tags()).toBe("bcd");
    });
  });

  it("leaves no mark in an index that is dropped during an edit", async () => {
    const posts = tagged("drop");
    // This record owns no entry, so its guard does not notice the drop.
    await posts.put({ id: "p", tags: [] });
    await posts.indexed();
    await use("#/keys/?key=drop/records/p", async (page) => {
      const drop = () => tagged("drop", false).dropOtherIndexes();
      await page.page.route("**/kv/txn", (route) => drop().then(() => route.continue()), { times: 1 });
      await retag(page);
      expect(await shared.client.count("drop/index/", { prefix: true })).toBe(0);
    });
  });
});

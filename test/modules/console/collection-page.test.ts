/** The console's writes to a collection, in a real browser: its indexes follow the records. */
import { describe, expect, it } from "vitest";
import { Collection } from "../../../src/client/concurrency/index.ts";
import { type Codec, createClient, json } from "../../../src/client/index.ts";
import { msgpack } from "../../../src/client/msgpack.ts";
import { eventually } from "../../support/waiting.ts";
import type { ConsolePage } from "./browser.ts";
import { signIn } from "./page-steps.ts";
import { addUser, memberWithConsole } from "./queue-support.ts";
import { button, deleteFolder, sharedConsole, unlock } from "./shared-console.ts";

interface User {
  id: string;
  email: string;
}

describe("a collection in the console", { timeout: 120_000 }, () => {
  const shared = sharedConsole();

  /** All keys of the collection's indexes, except for their definitions. */
  async function entriesOf(name: string): Promise<string[]> {
    const { keys } = await shared.client.keys(`${name}/index/`, { prefix: true });
    return keys.map(({ key }) => key).filter((key) => !key.endsWith("/definition"));
  }

  /** Has the records u1, u2 and u3, with the addresses 1, 2 and 3. */
  async function filled(name: string, codec: Codec<User> = json()) {
    const users = new Collection(shared.client, name, {
      codec,
      id: ({ id }) => id,
      indexes: { email: { unique: true, key: "email" } },
    });
    for (const email of ["1", "2", "3"]) await users.put({ id: `u${email}`, email });
    await users.indexed();
    /** Also checks that the index was exact before the program has read it. */
    const emails = async (): Promise<string[]> => {
      const before = await entriesOf(name);
      const { records } = await users.page({ index: "email" });
      await users.indexed();
      expect(before).toHaveLength(records.length);
      expect(await entriesOf(name)).toEqual(before);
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
      await page.sees("cannot check it against your program's schema");
      await button(page, "Save").click();
      await becomes(key, '{"id":"u1","email":"9"}');
      for (const one of [key, "edit/owned/u1", ...(await entriesOf("edit")).slice(-1)])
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
      const listed = page.page.getByRole("checkbox", { name: /^Select all\// });
      await page.sees(listed);
      expect(await listed.count()).toBe(4);
      await button(page, "Restore all …").click();
      await button(page, "Restore 4 keys").click();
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
    ["field", { row: 1, seat: 2, price: 3 }, "records/a updated"],
    ["parts", { row: 2, seat: 3, price: 2 }, "records/a updated"],
    ["both", { row: 3, seat: 2, price: 3 }, "The record b has the same key"],
    ["object", { row: {}, seat: 2, price: 3 }, "The index place cannot hold the record: the field row must be"],
  ])("checks the fields of a compound key, and no others: %s", async (name, edited, expected) => {
    const seats = new Collection(shared.client, name, {
      codec: json<{ id: string; row: number; seat: number; price: number }>(),
      id: ({ id }) => id,
      indexes: { place: { unique: true, key: ["row", "seat"] } },
    });
    await seats.put({ id: "a", row: 1, seat: 2, price: name === "parts" ? 9 : 1 });
    await seats.put({ id: "b", row: 3, seat: 2, price: 9 });
    await seats.indexed();
    await use(`#/keys/?key=${name}/records/a`, async (page) => {
      await save(page, { id: "a", ...edited });
      await page.sees(expected);
      const record = await seats.get("a");
      expect(await seats.getBy("place", [record?.row ?? 0, record?.seat ?? 0])).toEqual(record ?? "a record");
      await seats.indexed();
    });
  });

  it("creates a record only with a free unique key", async () => {
    const { emails } = await filled("new");
    await use("#/keys/?key=new/records/u1", async (page) => {
      await button(page, "New key").click();
      await page.page.getByRole("textbox", { name: "Key", exact: true }).fill("new/records/u4");
      await page.page.getByRole("textbox", { name: "Value" }).fill('{"id":"u4","email":"2"}');
      await button(page, "Create").click();
      await page.sees(/Not written.*The record u2 has the same key/);
      await page.page.getByRole("textbox", { name: "Value" }).fill('{"id":"u4","email":"4"}');
      await button(page, "Create").click();
      await becomes("new/records/u4", '{"id":"u4","email":"4"}');
      expect(await emails()).toEqual(["1", "2", "3", "4"]);
    });
  });

  const own: Codec<User> = { encode: (user) => json().encode(user), decode: (stored) => json<User>().decode(stored) };
  it.each<[string, Codec<User>, RegExp, string[]]>([
    ["packed", msgpack(), /1 key restored/, ["1", "2", "3"]],
    ["own", own, /0 keys restored\. Skipped 1 record.*needs a codec of your program/, ["2", "3"]],
  ])("restores a record only if it can read its format: %s", async (name, codec, expected, left) => {
    const { users, emails } = await filled(name, codec);
    await users.delete("u1");
    await use(`#/keys/${name}/records/?view=bin`, async (page) => {
      await restoreAll(page);
      await page.sees(expected);
      expect(await emails()).toEqual(left);
    });
  });

  it("rejects an edit while a unique index is a function of 0.10.0", async () => {
    await shared.client.put("function/indexes/email.1.unique", "");
    await shared.client.put("function/records/u1", "{}");
    await use("#/keys/?key=function/records/u1", async (page) => {
      await save(page, { id: "u1" });
      await page.sees(/Not written.*The unique index email is a function/);
      expect(page.calls).not.toContain("call/kv/txn");
    });
  });

  it.each([
    [true, /Not written.*needs permission to read and write team\//, "1"],
    [false, /records\/u1 updated/, "2"],
  ])("lets a role that ends at records/ write only if that is no collection (%s)", async (isCollection, expected, email) => {
    await using member = await memberWithConsole();
    const { client } = member;
    const users = new Collection(client, "team", { codec: json<User>(), id: ({ id }) => id, indexes: { email: { key: "email" } } });
    if (isCollection) await users.indexed().then(() => users.put({ id: "u1", email: "1" }));
    else for (const key of ["team/records/u1", "team/indexes/notes"]) await client.put(key, "{}");
    await addUser(client, "ann", "READWRITE", "team/records/");
    await addUser(client, "root");
    await client.auth.enable();
    const work = async (page: ConsolePage): Promise<void> => {
      await signIn(page, "ann");
      await unlock(page);
      await save(page, { id: "u1", email: "2" });
      await page.sees(expected);
      expect(await page.page.getByText("your program's schema").count()).toBe(Number(isCollection));
    };
    await shared.use("#/keys/team/records/?key=team/records/u1", work, member);
    await using root = createClient({ endpoints: member.clientUrls, credentials: { username: "root", password: "pw" } });
    expect((await root.get("team/records/u1"))?.value).toBe(JSON.stringify({ id: "u1", email }));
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

  it("skips a record whose unique key a program without the index has taken", async () => {
    const { users, emails } = await filled("unlisted");
    await users.delete("u1");
    const withoutIndex = new Collection(shared.client, "unlisted", { codec: json<{ id: string; email: string }>(), id: ({ id }) => id });
    await withoutIndex.put({ id: "u4", email: "1" });
    await use("#/keys/unlisted/records/?view=bin", async (page) => {
      await restoreAll(page);
      await page.sees(/0 keys restored\. Skipped 1 record.*The record u4 has the same key/);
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

  it("shows a compound ID without the collection's name", async () => {
    const tenant = shared.client.namespace("tenants/t1/");
    const book = new Collection(tenant, "book", { codec: json<{ id: [string | number, number] }>(), id: ({ id }) => id });
    for (const first of ["x", 7]) await book.put({ id: [first, 1] });
    await shared.use("#/keys/tenants/t1/book/records/", async (page) => {
      for (const id of ['("x", 1)', "(7, 1)"]) {
        await page.page.getByRole("grid").getByText(id).click();
        await page.sees(page.page.getByRole("article").getByRole("heading").getByText(id));
      }
    });
  });

  const tagged = (name: string, isIndexed = true) =>
    new Collection(shared.client, name, {
      codec: json<{ id: string; tags: string[] }>(),
      id: ({ id }) => id,
      indexes: (isIndexed ? { tag: { keys: "tags" } } : {}) as { tag: { keys: "tags" } },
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
      const entries = await entriesOf("multi");
      await posts.indexed();
      return entries.map((key) => key.split("/")[4]?.[0]).join("");
    };
    await posts.indexed();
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
      await button(page, "Restore 1 key").click();
      await page.sees("1 key restored.");
      expect(await tags()).toBe("bcd");
    });
  });

  it("leaves no entry in an index that is dropped during an edit", async () => {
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

/** The editor, undo and restore in a real browser: a write changes only what the user changed. */
import { readdirSync, readFileSync } from "node:fs";
import * as fc from "fast-check";
import type { Locator } from "playwright-core";
import { describe, expect, it } from "vitest";
import { bytes } from "../../../src/client/index.ts";
import { msgpack } from "../../../src/client/msgpack.ts";
import { amount } from "../../support/amounts.ts";
import { eventually } from "../../support/waiting.ts";
import type { ConsolePage } from "./browser.ts";
import { button, deleteFolder, putAll, sharedConsole, unlock } from "./shared-console.ts";

const editor = ({ page }: ConsolePage): Locator => page.getByRole("textbox", { name: "New value" });

describe("editing in the console", { timeout: 300_000 }, () => {
  const shared = sharedConsole();
  const valueAt = async (key: string) => (await shared.client.get(key))?.value;
  const bytesAt = async (key: string) => Buffer.from((await shared.client.withValues(bytes).get(key))?.value ?? []);
  const use = (place: string, work: (page: ConsolePage) => Promise<void>): Promise<void> =>
    shared.use(place, async (page) => {
      await unlock(page);
      await work(page);
    });

  async function open(page: ConsolePage, key: string): Promise<void> {
    await page.go(`#/keys/?key=${key}`);
    await page.sees(page.page.getByRole("article", { name: `Key ${key}` }).getByRole("region", { name: "Value" }));
  }

  async function save(page: ConsolePage): Promise<void> {
    await page.press("Control+s");
    await button(page, "Save").click();
    await editor(page).or(button(page, "Save")).waitFor({ state: "detached" });
  }

  async function replace(page: ConsolePage, key: string, value: string): Promise<void> {
    await open(page, key);
    await button(page, "Edit").click();
    await editor(page).fill(value);
    await save(page);
    await page.sees(page.page.getByRole("region", { name: "Value" }).getByText(value, { exact: true }));
  }

  it("changes no byte of an arbitrary value but those that were typed", async () => {
    const pieces = fc.constantFrom("a", "1", "\r", "\n", "\r\n", "\t", " ", "é", "🐀", "\ufeff", "\u2028", "\u00a0", "e\u0301", '"', "{");
    const text = fc.array(pieces, { minLength: 4, maxLength: 20 }).map((all) => `a${all.join("")}`);
    const json = fc.constantFrom(
      '{"a":[1,{"b":"x, y: z"}]}',
      '{"a": 1, "b": "x"}\r\n',
      '{ "a": 1, "b": "x" }',
      '{"a":1,\r\n "b" :2}',
      ' ["a", 1]',
    );
    const values = fc.oneof(text, text, json).map((one) => Buffer.from(one));
    const binary = fc.uint8Array({ maxLength: 12 }).map((some) => Buffer.from([...some, 0]));
    const samples = await fc.sample(fc.tuple(fc.oneof(values, values, values, binary), fc.nat()), { seed: 1, numRuns: amount(160) });
    await use("#/keys/", async (page) => {
      for (const [n, [value, place]] of samples.entries()) {
        const key = `any/${n}`;
        await shared.client.put(key, value);
        await open(page, key);
        await page.press("e");
        if (value.includes(0)) {
          await page.sees("The editor handles only text.");
          expect([await editor(page).count(), await button(page, "Edit").isDisabled()]).toEqual([0, true]);
          continue;
        }
        const places = [...(await editor(page).inputValue()).matchAll(/[a-z1]/g)].map(({ index }) => index + 1);
        const at = places[place % places.length];
        await editor(page).focus();
        await page.page.evaluate(`document.activeElement.setSelectionRange(${at}, ${at})`);
        await page.press("Enter", "Backspace");
        expect(await button(page, "Compare").isDisabled(), "there is nothing to save without an edit").toBe(true);
        await page.press("Control+a", "Delete", "Control+z");
        await page.page.evaluate(`document.activeElement.setSelectionRange(${at}, ${at})`);
        await page.type("Z");
        await save(page);
        const saved = (await bytesAt(key)).toString("latin1");
        expect([saved.length, saved.replace("Z", "")]).toEqual([value.length + 1, value.toString("latin1")]);
      }
    });
  });

  it("decodes MessagePack, and offers no editor for it or for binary values that are valid UTF-8", async () => {
    await shared.client.withValues(msgpack()).put("packed/ann", { name: "Ann", age: 41 });
    await shared.client.withValues(msgpack()).put("packed/ann", { name: "Ann", age: 42 });
    await shared.client.put("packed/proto", Buffer.from("08011203410d42000a43", "hex"));
    await use("#/keys/", async (page) => {
      await open(page, "packed/proto");
      expect([await button(page, "Edit").isDisabled(), await button(page, "Delete").isDisabled()]).toEqual([true, false]);
      await open(page, "packed/ann");
      await page.sees('"name": "Ann"');
      expect(await button(page, "Edit").isDisabled()).toBe(true);
      await page.page.locator(".history .row").nth(1).click();
      await page.sees(/\+ +"age": 41/);
    });
  });

  it("edits bytes that are both text and MessagePack only by choice", async () => {
    const packed = { url: "https://example.com/".padEnd(148, "a"), large: 40_000, small: 50 };
    for (const [key, value] of Object.entries(packed)) await shared.client.withValues(msgpack()).put(`both/${key}`, value);
    await shared.client.put("both/text", "Übung");
    await use("#/keys/", async (page) => {
      for (const key of ["url", "large"] as const) {
        await open(page, `both/${key}`);
        await button(page, "Edit").click();
        await page.sees(page.page.getByRole("dialog", { name: "This value may be MessagePack" }));
        await page.press("Enter");
        await button(page, "MessagePack").click();
        await page.sees(page.page.getByRole("region", { name: "Value" }).getByText(JSON.stringify(packed[key]), { exact: true }));
      }
      await button(page, "Edit").click();
      await button(page, "Edit as text").click();
      await page.sees(editor(page));
      await replace(page, "both/text", "Übungen");
      await open(page, "both/small");
      await button(page, "Edit").click();
      await editor(page).fill("3");
      await page.press("Control+s");
      await page.sees(/− 2\s+\+ 3/);
      await page.sees("In MessagePack, this value is the number 50.");
      await button(page, "Save as text").click();
      await eventually("the text is saved", async () => (await valueAt("both/small")) === "3");
    });
  });

  it("starts a new key in the open folder, and keeps the focus after each write", async () => {
    await use("#/keys/former/", async (page) => {
      const name = page.page.getByRole("textbox", { name: "Key", exact: true });
      const keyHasFocus = () => page.sees(page.page.locator("article:focus"));
      await button(page, "New key").click();
      await page.page.getByRole("textbox", { name: "Value" }).fill("draft");
      await page.press("Escape");
      await page.go("#/keys/focus/");
      await page.sees(page.page.getByRole("region", { name: "Keys under focus/" }));
      await button(page, "New key").click();
      expect(await name.inputValue()).toBe("focus/");
      await name.fill("focus/a");
      await button(page, "Create").click();
      await page.sees(button(page, "New key").and(page.page.locator(":focus")));
      await button(page, "Edit").click();
      await editor(page).fill("final");
      await save(page);
      await keyHasFocus();
      await page.sees(page.page.getByRole("region", { name: "Value" }).getByText("final"));
      await button(page, "Delete").click();
      await page.press("Enter");
      await page.sees("This key was deleted");
      await keyHasFocus();
    });
  });

  it("previews an edit at the end of a long value", async () => {
    await shared.client.put("long", `${"x".repeat(999)}\n`.repeat(300));
    await use("#/keys/?key=long", async (page) => {
      await button(page, "Edit").click();
      await editor(page).press("Control+End");
      await page.type("tail");
      await page.press("Control+s");
      await page.sees("1 line added, 0 lines removed");
      expect(await page.page.getByText("The diff is truncated").count()).toBe(0);
    });
  });

  it("asks before a draft is lost, and keeps the focus in the editor after a conflict", async () => {
    await putAll(shared.client, ["draft/a", "draft/b"]);
    await use("#/keys/draft/?key=draft/a", async (page) => {
      await button(page, "Edit").click();
      await editor(page).fill("my draft");
      const otherKey = () => page.page.getByRole("row", { name: /^b / }).click();
      const ways = [
        otherKey,
        () => page.page.getByRole("link", { name: "Changes", exact: true }).click(),
        () => editor(page).press("Escape"),
        () => button(page, "Close this key").press("Escape"),
      ];
      for (const leave of ways) {
        await leave();
        await page.page.getByRole("dialog").getByRole("button", { name: "Continue editing" }).click();
        expect([await editor(page).inputValue(), page.page.url()]).toEqual(["my draft", expect.stringContaining("key=draft/a")]);
      }
      await shared.client.put("draft/a", "theirs");
      await editor(page).press("Control+s");
      await button(page, "Save as text").click();
      await page.sees("Not saved");
      expect(await page.page.evaluate("document.activeElement.matches('.editor')")).toBe(true);
      await otherKey();
      await page.page.getByRole("dialog").getByRole("button", { name: "Discard" }).click();
      await page.sees(page.page.getByRole("article", { name: "Key draft/b" }));

      await button(page, "New key").click();
      await page.page.getByRole("textbox", { name: "Value" }).fill("not created yet");
      await page.press("Escape");
      await button(page, "New key").click();
      expect(await page.page.getByRole("textbox", { name: "Value" }).inputValue()).toBe("not created yet");
    });
  });

  it("returns a key to its lease, after an undo and after a restore", async () => {
    const { id } = await shared.client.lease({ ttlSeconds: 3000 });
    await shared.client.put("ttl/a", "1", { lease: id });
    const isBack = async (): Promise<void> => {
      await eventually(async () => (await valueAt("ttl/a")) === "1");
      expect((await shared.client.get("ttl/a"))?.lease).toBe(id);
    };
    await use("#/keys/ttl/?key=ttl/a", async (page) => {
      await button(page, "Delete").click();
      await page.page.getByRole("dialog").getByRole("button", { name: "Delete", exact: true }).click();
      await button(page, "Undo u").click();
      await isBack();
      await deleteFolder(page, "ttl/");
      await button(page, "Undo u").click();
      await isBack();
      await shared.client.delete("ttl/a");
      await button(page, "Deleted keys").click();
      await page.page.getByRole("checkbox", { name: "Select ttl/a" }).check();
      await button(page, "Restore 1 key").click();
      await isBack();
    });
  });

  it("lets the user choose if the lease has ended", async () => {
    const [first, second] = [await shared.client.lease({ ttlSeconds: 3000 }), await shared.client.lease({ ttlSeconds: 3000 })];
    await shared.client.put("ended/edited", "1", { lease: first.id });
    await shared.client.put("ended/leased", "1", { lease: second.id });
    await shared.client.put("ended/plain", "1");
    await use("#/keys/ended/?key=ended/edited", async (page) => {
      await button(page, "Edit").click();
      await editor(page).fill("2");
      await first.close();
      await page.press("Control+s");
      await button(page, "Save as text").click();
      await button(page, "Overwrite their changes").click();
      await page.sees("A key without a lease never expires.");
      expect(await valueAt("ended/edited")).toBeUndefined();
      await button(page, "Write without a lease").click();
      await page.sees("ended/edited created");

      await shared.client.delete("ended/", { prefix: true });
      await button(page, "Deleted keys").click();
      await page.page.getByRole("checkbox", { name: "Select ended/leased" }).check();
      await page.page.getByRole("checkbox", { name: "Select ended/plain" }).check();
      await second.close();
      await button(page, "Restore 2 keys").click();
      await button(page, "Leave deleted").click();
      await page.sees("1 key restored. Skipped 1 key whose lease has ended.");
      expect([await valueAt("ended/leased"), await valueAt("ended/plain")]).toEqual([undefined, "1"]);
    });
  });

  it("brings back no lock, and does not call an undo done that has restored nothing", async () => {
    const lease = await shared.client.lease({ ttlSeconds: 3000 });
    const lock = `held/${BigInt(lease.id).toString(16)}`;
    for (const key of [lock, "held/data"]) await shared.client.put(key, "", { lease: lease.id });
    await use(`#/keys/held/?key=${lock}`, async (page) => {
      await button(page, "Delete").click();
      await page.page.getByRole("dialog").getByRole("button", { name: "Delete", exact: true }).click();
      await button(page, "Undo u").click();
      await page.sees(/Only its client can create it again.*Not undone/);
      await page.page.locator(".history .row").nth(1).click();
      await button(page, "Restore this version").click();
      await page.sees(/Not written.*Only its client/);
      expect(await valueAt(lock)).toBeUndefined();
      await deleteFolder(page, "held/");
      await page.sees("1 key deleted");
      await lease.close();
      await button(page, "Undo u").click();
      await button(page, "Leave deleted").click();
      await page.sees(/0 keys restored.*Not undone/);
      await button(page, "Deleted keys").click();
      await page.sees("apart from any with expired leases.");
    });
  });

  it("restores no outdated value, and reports an interrupted restore", async () => {
    const { client } = shared;
    const writeAndDelete = async (value: string): Promise<void> => {
      await client.put("cut/0", value);
      await client.delete("cut/0");
    };
    await writeAndDelete("old");
    await use("#/keys/cut/?view=bin", async (page) => {
      await button(page, "Restore all …").click();
      await page.sees(button(page, "Restore 1 key"));
      await writeAndDelete("newer");
      await button(page, "Restore 1 key").click();
      await page.sees("0 keys restored. Skipped 1 key");
      await page.page.getByRole("checkbox", { name: "Select cut/0" }).check();
      await writeAndDelete("newest");
      await button(page, "Restore 1 key").click();
      await page.sees("1 key restored.");
      expect(await valueAt("cut/0")).toBe("newest");

      await putAll(
        client,
        Array.from({ length: 300 }, (_, n) => `cut/${n}`),
      );
      await deleteFolder(page, "cut/");
      await page.sees("300 keys deleted");
      // A batch takes two transactions, so each attempt fails in its second batch.
      let sent = 0;
      await page.page.route("**/kv/txn", (route) =>
        ++sent % 3 === 0 ? route.fulfill({ status: 503, json: { code: 14, message: "down" } }) : route.continue(),
      );
      await button(page, "Undo u").click();
      await page.sees("Interrupted after restoring at least 128 keys.");
      await button(page, "Undo u").click();
      await page.sees("Interrupted after restoring at least 256 keys.");
      await button(page, "Undo u").click();
      await page.sees(/^300 keys restored\.$/);
      await client.delete("cut/", { prefix: true });
      sent = 0;
      await button(page, "Restore all …").click();
      await button(page, "Restore 300 keys").click();
      await page.sees(page.page.locator(".bin").getByText("Interrupted after restoring at least 128 keys."));
    });
  });

  it("undoes one write for a double click, and each earlier write of the key for a further u", async () => {
    await shared.client.put("undo/a", "one");
    // The undo of a single key needs no history.
    await shared.client.compact(await shared.client.revision());
    await use("#/keys/", async (page) => {
      await replace(page, "undo/a", "two");
      await replace(page, "undo/a", "three");
      const { x = 0, y = 0 } = (await button(page, "Undo u").boundingBox()) ?? {};
      await page.page.mouse.click(x + 10, y + 10);
      await page.sees(/^Undone$/);
      await page.page.mouse.click(x + 10, y + 10);
      await page.sees(page.page.getByRole("region", { name: "Value" }).getByText("two"));
      expect([await valueAt("undo/a"), await button(page, "Undo u").count()]).toEqual(["two", 0]);
      await page.press("u");
      await eventually(async () => (await valueAt("undo/a")) === "one");
    });
  });

  it("writes nothing at a past revision or while editing is locked", async () => {
    const { revision } = await shared.client.put("gate/a", "one");
    await use("#/keys/", async (page) => {
      await replace(page, "gate/a", "two");
      await button(page, "Edit").click();
      await editor(page).fill("three");
      await page.press("Control+s");
      await page.page.getByRole("button", { name: /^Unlocked for/ }).click();
      await button(page, "Save").click();
      await page.sees("Unlock editing?");
      await page.press("Escape");
      await page.sees("Editing is locked.");
      await page.go(`#/keys/?key=gate/a&at=${revision}`);
      await page.sees("Read-only");
      await page.press("u");
      await button(page, "Save").click();
      await page.sees("You are viewing a past revision.");
      await button(page, "Discard").click();
      await button(page, "Back to now").click();
      await page.press("u");
      await page.sees("Unlock editing?");
      expect(await valueAt("gate/a")).toBe("two");
    });
  });

  it("deletes a busy folder if the user insists, and reports the keys that its undo skips", async () => {
    await putAll(shared.client, ["busy/1", "busy/2"]);
    await use("#/keys/busy/", async (page) => {
      await button(page, "Delete folder").click();
      await page.page.getByRole("textbox", { name: "Type busy/" }).fill("busy/");
      await page.sees(button(page, "Delete 2 keys"));
      await shared.client.put("busy/1", "changed");
      await button(page, "Delete 2 keys").click();
      await page.sees("Not deleted");
      await shared.client.put("busy/3", "new");
      await page.page.getByRole("button", { name: "Delete anyway" }).click();
      await page.sees("3 keys deleted");
      await shared.client.put("busy/1", "again");
      await shared.client.delete("busy/1");
      await button(page, "Undo u").click();
      await page.sees("2 keys restored. Skipped 1 key that had already been restored or rewritten.");
      await page.sees("Partly undone");
    });
  });

  it("restores one deletion among several, and counts the keys on all pages first", async () => {
    await putAll(shared.client, ["bin/z-old"]);
    await shared.client.delete("bin/z-old");
    await putAll(
      shared.client,
      Array.from({ length: 230 }, (_, n) => `bin/${n}`),
    );
    await shared.client.delete("bin/", { prefix: true });
    await use("#/keys/bin/?view=bin", async (page) => {
      await button(page, "Restore all …").click();
      await page.sees(button(page, "Restore 231 keys"));
      await page.press("Escape");
      await button(page, "Restore this deletion …").click();
      await button(page, "Restore 230 keys").click();
      await page.sees("230 keys restored.");
      expect(await valueAt("bin/z-old")).toBeUndefined();
    });
  });

  it("restores a version once for a double click", async () => {
    for (const value of ["one", "two"]) await shared.client.put("version", value);
    await use("#/keys/?key=version", async (page) => {
      await page.page.locator(".history .row").nth(1).click();
      await button(page, "Restore this version").dblclick();
      await page.sees("No differences.");
      expect(page.calls.filter((name) => name === "call/kv/txn")).toHaveLength(1);
      expect([await valueAt("version"), await page.page.getByText(/another client/i).count()]).toEqual(["one", 0]);
    });
  });

  it("shows each recorded Kubernetes object, and offers no write for it", async () => {
    const files = readdirSync("test/golden/kubernetes").filter((name) => name.endsWith(".bin"));
    expect(files).not.toEqual([]);
    await use("#/keys/", async (page) => {
      for (const [n, file] of files.entries()) {
        const stored = readFileSync(`test/golden/kubernetes/${file}`);
        const [kind = ""] = /^kind: \w+/m.exec(readFileSync(`test/golden/kubernetes/${file.replace(".bin", ".yaml")}`, "utf8")) ?? [];
        await shared.client.put(`registry/${n}`, readFileSync(`test/golden/kubernetes/${files[(n + 1) % files.length]}`));
        await shared.client.put(`registry/${n}`, stored);
        await open(page, `registry/${n}`);
        await page.sees(page.page.getByRole("region", { name: "Value" }).getByText(kind));
        await page.page.locator(".history .row").nth(1).click();
        await page.sees(`− ${kind}`);
        expect(await page.page.getByRole("button", { name: /^(Edit|Delete|Restore this version)$/ }).count()).toBe(0);
      }
    });
  });
});

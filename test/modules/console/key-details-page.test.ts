/** What the Keys page says about keys and values, in a real browser. */
import { describe, expect, it } from "vitest";
import { keyPath } from "../../../src/client/index.ts";
import { msgpack } from "../../../src/client/msgpack.ts";
import type { ConsolePage } from "./browser.ts";
import { button, sharedConsole, unlock } from "./shared-console.ts";

describe("the details of keys in the console", { timeout: 120_000 }, () => {
  const shared = sharedConsole();

  async function finds({ page }: ConsolePage, text: string, name: string): Promise<void> {
    await page.getByRole("combobox", { name: "Search" }).fill(text);
    await page.getByRole("option", { name }).waitFor();
  }

  async function openSearch(page: ConsolePage): Promise<void> {
    await page.sees(button(page, "Deleted keys"));
    await page.press("/");
  }

  it("names both sides of a version's diff", async () => {
    for (const value of ["100", "250", "9000"]) await shared.client.put("limit", value);
    await shared.use("#/keys/?key=limit", async (page) => {
      await page.page.locator(".history .row").nth(1).click();
      await page.sees(/From the value above \(−\) to this version \(\+\).*− 9000\s+\+ 250/s);
    });
  });

  it("says before a deletion that a service registration cannot be restored", async () => {
    const { id } = await shared.client.lease({ ttlSeconds: 3000 });
    const key = `services/${BigInt(id).toString(16)}`;
    for (const one of [key, "services/data"]) await shared.client.put(one, "", { lease: id });
    await shared.use(`#/keys/services/?key=${key}`, async (page) => {
      await unlock(page);
      await button(page, "Delete folder").click();
      await page.sees(/1 key cannot be restored.*You can restore the others/);
      await page.press("Escape");
      await button(page, "Delete").click();
      await page.sees("1 key cannot be restored");
      expect(await page.page.getByText("You can restore").count()).toBe(0);
    });
  });

  it.each([
    ["path", "C:\\temp\\new", "C:\\temp"],
    ["json", JSON.stringify({ path: "D:\\temp\\new" }), "D:\\temp"],
    ["name", "MÜLLER", "müller"],
    ["escape", '{"city":"M\\u00fcnchen"}', "München"],
  ])("finds the %s %s by %s", async (key, value, text) => {
    await shared.client.put(`search/${key}`, value);
    await shared.use("#/keys/search/", async (page) => {
      await openSearch(page);
      await page.page.getByRole("button", { name: "Search values" }).click();
      await finds(page, text, `search/${key}`);
    });
  });

  it("finds a deleted key by its exact name", async () => {
    await shared.client.put("gone/a", "1");
    await shared.client.delete("gone/a");
    await shared.use("#/keys/", async (page) => {
      await openSearch(page);
      await finds(page, "gone/a", "gone/a deleted");
      await page.press("Enter");
      await page.sees("This key was deleted");
    });
  });

  it("explains a link to a compacted revision once, and a login that has ended", async () => {
    const { revision } = await shared.client.put("old/a", "1");
    await shared.client.compact((await shared.client.put("old/a", "2")).revision);
    await shared.use(`#/keys/old/?key=old/a&at=${revision}`, async (page) => {
      await page.sees(/^History before revision \d+ has been compacted\.$/);
      expect(await page.page.getByText("required revision").count()).toBe(0);
      await page.page.route("**/api/about", (route) => route.fulfill({ status: 401 }));
      await page.page.reload();
      await page.sees(page.page.getByRole("banner").getByText("Not signed in"));
    });
  });

  it("decodes and finds the fractions and booleans of a keyPath key", async () => {
    await shared.client.put(keyPath("places", 52.52, -0.105, true), "");
    await shared.use("#/keys/", async (page) => {
      await openSearch(page);
      for (const part of ["52.52", "-0.105"]) await finds(page, part, '("places", 52.52, -0.105, true)');
    });
  });

  it("shows on request the MessagePack number that has the same bytes as a text", async () => {
    await shared.use("#/keys/", async (page) => {
      for (const number of [53, 7, 130, -100]) {
        await shared.client.withValues(msgpack()).put(`number${number}`, number);
        await page.go(`#/keys/?key=number${number}`);
        const value = page.page.getByRole("article", { name: `Key number${number}` }).getByRole("region", { name: "Value" });
        await page.sees(value);
        if (number === 53) expect(await value.innerText()).not.toContain("53");
        await value.getByRole("button", { name: "MessagePack" }).click();
        await page.sees(value.getByText(String(number), { exact: true }));
      }
    });
  });
});

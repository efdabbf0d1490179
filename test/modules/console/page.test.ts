import { readFileSync } from "node:fs";
import { fastify } from "fastify";
import type { Browser, Request } from "playwright-core";
import { afterAll, beforeAll, beforeEach, describe, expect, it } from "vitest";
import { createClient, type EtcdClient, op } from "../../../src/client/index.ts";
import type { ConsoleCall } from "../../../src/console/ui/contract.ts";
import { holdfast } from "../../../src/fastify/index.ts";
import { type EtcdServer, startEtcd } from "../../../src/index.ts";
import { amount } from "../../support/amounts.ts";
import { prepareBuild } from "../../support/built.ts";
import { CHROMIUM } from "../../support/chromium.ts";
import { postJson } from "../../support/server-process.ts";
import { eventually } from "../../support/waiting.ts";
import { proxyBelow } from "./below-path.ts";
import { ConsolePage, launch } from "./browser.ts";

/** Texts that a careless page runs, or shows as something else. */
const MARKUP = [
  "<script>alert(1)</script>",
  "<img src=x onerror=alert(1)>",
  "\"'><svg onload=alert(1)>",
  "javascript:alert(1)",
  "{{constructor.constructor('alert(1)')()}}",
  "</pre><iframe src=javascript:alert(1)>",
];
const SIZES = [
  { width: 1440, height: 900 },
  { width: 390, height: 800 },
];

let browser: Browser;
let server: EtcdServer;
let client: EtcdClient;
let url: string;

/** One that nobody else uses. */
async function member(name = "n1"): Promise<EtcdServer> {
  const started = await startEtcd({
    inMemory: true,
    name,
    listenClientUrls: ["http://127.0.0.1:0"],
    listenPeerUrls: [],
    console: "on",
  });
  await started.ready;
  return started;
}

const consoleOf = (one: EtcdServer): string => `${one.clientUrls[0]}/console/`;

beforeAll(async () => {
  if (CHROMIUM === undefined) return;
  prepareBuild();
  browser = await launch();
  server = await member();
  client = server.client;
  url = consoleOf(server);
}, 600_000);

afterAll(async () => {
  await browser?.close();
  await server?.close();
});

describe("the console's page", { timeout: 300_000 }, () => {
  beforeEach(({ skip }) => skip(CHROMIUM === undefined, "no chromium is on the PATH, and CHROMIUM names none"));

  const use = (place: string, work: (page: ConsolePage) => Promise<void>, viewport = SIZES[0]): Promise<void> =>
    ConsolePage.use(browser, /^http/.test(place) ? place : `${url}${place}`, work, viewport === undefined ? {} : { viewport });

  /** The lock is closed in every new tab. */
  async function edit(page: ConsolePage): Promise<void> {
    await page.sees(page.page.getByRole("button", { name: "Edit", exact: true }));
    await page.press("e");
    await page.sees("Unlock editing?");
    await page.press("Enter");
    await page.tabTo(page.page.getByRole("textbox", { name: "New value" }));
  }

  it("explains an empty store, and accepts the first key", async () => {
    await use("", async (page) => {
      await page.sees("No keys yet");
      await page.button("Create");
      await page.sees(page.page.getByRole("article", { name: "Key greetings/first" }));
      expect((await client.get("greetings/first"))?.value).toBe("Hello from n1");
    });
  });

  it("renders before its script loads, and is not duplicated afterwards", async () => {
    await using opened = await ConsolePage.open(browser, url);
    const { page } = opened;
    let go = (): void => undefined;
    const wanted = new Promise<void>((resolve) => {
      go = resolve;
    });
    await page.route("**/assets/console-*.js", async (route) => {
      await wanted;
      await route.continue();
    });
    const loaded = page.reload();
    await opened.sees(page.getByRole("banner").getByText("holdfast"));
    expect(await page.getByRole("button").count()).toBe(0);
    go();
    await loaded;
    await opened.sees(page.getByRole("button", { name: "Keyboard" }));
    expect(await page.getByRole("banner").count()).toBe(1);
    expect(opened.faults).toEqual([]);
  });

  it("requests its initial data once, before its script loads", async () => {
    await client.put("first/a", "");
    await using opened = await ConsolePage.open(browser, "about:blank");
    const { page } = opened;
    const asked = new Set<string>();
    // Whoever asks a second time gets no answer.
    await page.route(/api\/(tree|keys)$/, async (route) => {
      const { pathname } = new URL(route.request().url());
      if (asked.has(pathname)) return;
      asked.add(pathname);
      await route.continue();
    });
    await page.route("**/assets/console-*.js", async (route) => {
      await eventually("both have been asked for", () => asked.size === 2);
      await route.continue();
    });
    await page.goto(url);
    await opened.sees(page.getByRole("row").nth(1));
    await opened.sees(page.getByRole("treeitem").nth(1));
  });

  it("shows a changed row, and the changes of a pause only after it", async () => {
    await client.put("paused/a", "");
    await use("#/keys/paused/", async (page) => {
      await page.sees(page.page.getByRole("row", { name: /^a / }));
      const { revision } = await client.put("paused/a", "");
      await page.sees(page.page.getByRole("row", { name: `a 0 B ${revision.toLocaleString("en")}` }));
      await page.button("Live");
      await client.put("paused/b", "");
      page.calls.length = 0;
      await eventually("the page has polled twice", () => page.calls.filter((name) => name === "about").length >= 2);
      expect(await page.page.getByRole("row", { name: /^b / }).count()).toBe(0);
      await page.button("Live");
      await page.sees(page.page.getByRole("row", { name: /^b / }));
    });
  });

  it("finds a key among very many, and goes to any place of the list", async () => {
    const all = amount(100_000);
    const names = Array.from({ length: all }, (_, i) => `many/${String(i).padStart(7, "0")}`);
    for (let at = 0; at < all; at += 100) {
      await client
        .txn()
        .do(...names.slice(at, at + 100).map((name) => op.put(name, "x")))
        .commit();
    }
    await client.put("many/0004711-needle", "found");
    await use("#/keys/many/", async (page) => {
      const grid = page.page.getByRole("grid");
      await page.tabTo(grid);
      await page.press("End");
      await page.sees(page.page.getByRole("row", { name: String(all - 1) }));
      expect(await grid.getAttribute("aria-rowcount")).toBe(String(all + 2));
      await page.press("Home", "ArrowDown", "Enter");
      await page.sees(page.page.getByRole("article", { name: "Key many/0000001" }));
      await page.press("/");
      await page.sees(page.page.getByRole("combobox", { name: "Search" }));
      await page.type("needle");
      await page.sees(page.page.getByRole("option", { name: /needle/ }));
      await page.press("Enter");
      await page.sees(page.page.getByRole("article", { name: "Key many/0004711-needle" }));
      await page.press("/");
      await page.type("found");
      await page.button("Search values under many/");
      await page.sees(page.page.getByRole("option", { name: /needle/ }));
    });
  });

  it("scrolls through a million keys as through a hundred", async () => {
    const count = 1_000_000;
    const name = (rank: number): string => `k${String(rank).padStart(6, "0")}`;
    await use("", async ({ page }) => {
      // A member with so many takes long to fill: the list is what is tried here, with answers that
      // are made up.
      await page.route("**/api/keys", async (route) => {
        const { rank = 0, limit = 100 } = route.request().postDataJSON() as { rank?: number; limit?: number };
        const keys = Array.from({ length: Math.min(limit, count - rank) }, (_, i) => {
          const [createRevision, modRevision, version] = ["2", "2", "1"];
          return { key: btoa(name(rank + i)), createRevision, modRevision, version, size: 1 };
        });
        await route.fulfill({ json: { revision: "2", count, rank, keys } });
      });
      await page.reload();
      const row = (rank: number) => page.getByRole("row", { name: name(rank) }).waitFor({ state: "visible" });
      await row(0);
      await page.getByRole("grid").focus();
      await page.keyboard.press("End");
      await row(count - 1);
      await page.evaluate(
        "{ const box = document.querySelector('.long-list'); box.scrollTop = (box.scrollHeight - box.clientHeight) / 2; }",
      );
      await row(count / 2);
      await page.keyboard.press("Home");
      await row(0);
    });
  });

  it("detects a value's format, and keeps all digits of its numbers", async () => {
    await client.put("read/json", '{"id":9007199254740993123,"id":1.10}\n');
    await client.put("read/bytes", new Uint8Array([0, 255, 65]));
    await client.put("read/db-password", "hunter2");
    await use("#/keys/read/?key=read/json", async (page) => {
      await page.sees("9007199254740993123");
      await page.sees("1.10");
      await page.go("#/keys/read/?key=read/bytes");
      await page.sees(/00 ff 41/);
      await page.go("#/keys/read/?key=read/db-password");
      await page.sees("Value hidden");
      expect(await page.page.getByText("hunter2").count()).toBe(0);
      await page.button("Reveal");
      await page.sees("hunter2");
    });
  });

  it("reads an object of Kubernetes as YAML, and shows what changed in it", async () => {
    const stored = readFileSync("test/golden/kubernetes/deployment.bin");
    await client.put("registry/deployments/shop/web", stored);
    await client.put("registry/deployments/shop/web", Buffer.from(stored.toString("latin1").replace("nginx:1.29", "nginx:1.30"), "latin1"));
    await use("#/keys/?key=registry/deployments/shop/web", async (page) => {
      await page.sees(/kind: Deployment\s+metadata:[\s\S]*image: nginx:1\.30/);
      expect(await page.page.getByRole("button", { name: "Edit", exact: true }).count()).toBe(0);
      await page.tabTo(page.page.getByRole("region", { name: "History" }).getByRole("button").nth(1));
      await page.press("Enter");
      await page.sees(/\+ +image: nginx:1\.29/);
    });
  });

  it("shows the difference before it saves, and undoes", async () => {
    await client.put("edit/plain", "one\ntwo\nthree");
    await use("#/keys/edit/?key=edit/plain", async (page) => {
      await page.sees("three");
      await edit(page);
      await page.press("Control+a");
      await page.type("one\n2\nthree");
      await page.press("Control+s");
      await page.sees("1 line added, 1 line removed");
      expect((await client.get("edit/plain"))?.value).toBe("one\ntwo\nthree");
      await page.press("Enter");
      await page.sees("edit/plain updated");
      expect((await client.get("edit/plain"))?.value).toBe("one\n2\nthree");
      await page.press("u");
      await eventually("it is undone", async () => (await client.get("edit/plain"))?.value === "one\ntwo\nthree");
    });
  });

  it("keeps the typed text after a conflicting write", async () => {
    await client.put("edit/raced", "the former value");
    await use("#/keys/edit/?key=edit/raced", async (page) => {
      await page.sees("the former value");
      await edit(page);
      await page.press("Control+a");
      await page.type("my own value");
      await page.press("Control+s");
      await page.sees("1 line added");
      await client.put("edit/raced", "theirs");
      await page.press("Enter");
      await page.sees("Not saved");
      expect((await client.get("edit/raced"))?.value).toBe("theirs");
      await page.sees("my own value");
      await page.button("Overwrite their changes");
      await eventually("mine is written", async () => (await client.get("edit/raced"))?.value === "my own value");
    });
  });

  it("keeps the lease of a key that is changed", async () => {
    const lease = await client.lease({ ttlSeconds: 3600 });
    await client.put("edit/leased", "a", { lease: lease.id });
    await use("#/keys/edit/?key=edit/leased", async (page) => {
      await page.sees(/left$/);
      await edit(page);
      await page.type("b");
      await page.press("Control+s");
      await page.sees("1 line added");
      await page.press("Enter");
      await page.sees("edit/leased updated");
      expect((await client.get("edit/leased"))?.lease).toBe(lease.id);
    });
  });

  it("deletes a folder by its name, and puts all of it back", async () => {
    const all = amount(300);
    const names = Array.from({ length: all }, (_, i) => `trash/${i}`);
    // An empty store would show the welcome page.
    await client.put("outside", "");
    for (const name of names) await client.put(name, `value of ${name}`);
    await use("#/keys/trash/", async (page) => {
      await page.button("Delete folder");
      await page.sees("Unlock editing?");
      await page.press("Enter");
      await page.sees(`${all} keys`);
      await page.tabTo(page.page.getByRole("textbox", { name: /Type trash/ }));
      await page.type("trash/");
      await page.press("Enter");
      await page.sees(`${all} keys deleted`);
      expect(await client.count("trash/", { prefix: true })).toBe(0);
      await page.button("Deleted keys");
      await page.sees(page.page.getByRole("checkbox", { name: "Select trash/0" }));
      expect(await page.page.getByRole("button", { name: "Restore selected" }).isDisabled()).toBe(true);
      await page.tabTo(page.page.getByRole("checkbox", { name: "Select trash/0" }));
      await page.press("Space");
      // The buttons come before the list, whose hundreds of rows Tab would have to pass.
      await page.page.getByRole("button", { name: "Restore 1 key" }).press("Enter");
      await page.sees("1 key restored");
      expect(await client.count("trash/", { prefix: true })).toBe(1);
      await page.page.getByRole("button", { name: "Restore all" }).press("Enter");
      await page.sees("Restore all deleted keys under trash/?");
      await page.press("Enter");
      await page.sees(`${all - 1} keys restored`);
      const { kvs } = await client.range("trash/", { prefix: true });
      expect(kvs.map(({ key, value }) => value === `value of ${key}`)).toEqual(names.map(() => true));
    });
  });

  it("does not present the leased keys among a folder's first thousand as all of them", async () => {
    const lease = await client.lease({ ttlSeconds: 3600 });
    const put = (name: string, leased = false) => client.put(`leased/${name}`, "v", leased ? { lease: lease.id } : {});
    await Promise.all([put("a", true), put("b", true), put("z", true)]);
    const open = async (page: ConsolePage): Promise<void> => {
      await page.button("Delete folder");
      await page.sees("Unlock editing?");
      await page.press("Enter");
    };
    await use("#/keys/leased/", async (page) => {
      await open(page);
      await page.sees("3 keys, 3 of them attached to a lease");
    });
    await Promise.all(Array.from({ length: 1000 }, (_, i) => put(`m${i}`)));
    await use("#/keys/leased/", async (page) => {
      await open(page);
      await page.sees("1,003 keys, 2 of the first 1,000 attached to a lease");
    });
  });

  it("shows the whole store as it was, and changes nothing there", async () => {
    await client.put("past/a", "first form");
    const then = await client.revision();
    await client.put("past/a", "second form");
    await client.put("past/b", "new");
    await use(`#/keys/past/?key=past/a&at=${then}`, async (page) => {
      await page.sees("first form");
      await page.sees("Read-only");
      expect(await page.page.getByRole("button", { name: "Edit", exact: true }).isDisabled()).toBe(true);
      await page.tabTo(page.page.getByRole("slider"));
      await page.press("ArrowRight");
      await page.sees("second form");
      await page.button("Back to now");
      await page.sees("locked");
    });
  });

  it("steps forward from a revision that is newer than the page's status", async () => {
    await use(`#/keys/?at=${(await client.revision()) + 5}`, async (page) => {
      await page.page.getByRole("slider").press("ArrowRight");
      await eventually("the page shows the present", () => !page.page.url().includes("at="), 30_000);
    });
  });

  /** Loads `place` again. Its calls of that name wait until the result is called. */
  async function holdingBack({ page }: ConsolePage, name: ConsoleCall, place: string): Promise<() => void> {
    let release = (): void => undefined;
    const released = new Promise<void>((resolve) => {
      release = resolve;
    });
    await page.route(`**/api/${name}`, (route) => released.then(() => route.continue()));
    await page.goto(new URL(place, page.url()).href);
    await page.reload();
    return release;
  }

  /** The Keys page requests changes too, but more than one. */
  const isStep = (request: Request): boolean => request.url().endsWith("/api/changes") && request.postDataJSON().limit === 1;

  /** Releases a step's call. By the next status, the page has handled the response. */
  async function finishStep({ page }: ConsolePage, release: () => void): Promise<void> {
    const step = page.waitForResponse((response) => isStep(response.request()));
    release();
    await (await step).finished();
    await page.waitForResponse("**/api/about");
  }

  it("steps through every change while the page's status is outdated", async () => {
    const revisions: number[] = [];
    for (const value of ["first form", "second form", "third form"]) revisions.push((await client.put("steps/a", value)).revision);
    await use("", async (opened) => {
      const { page } = opened;
      await holdingBack(opened, "about", `#/keys/steps/?key=steps/a&at=${revisions[0]}`);
      for (const [key, at] of [
        ["ArrowRight", revisions[1]],
        ["ArrowLeft", revisions[0]],
      ] as const) {
        const before = page.url();
        await page.getByRole("slider").press(key);
        await eventually("the page has moved", () => page.url() !== before);
        expect(page.url()).toContain(`at=${at}`);
      }
    });
  });

  it("takes a step for each arrow key that is pressed while a step loads", async () => {
    await using own = await member();
    for (let n = 2; n <= 9; n++) await own.client.put("a", String(n));
    await use(consoleOf(own), async (opened) => {
      const { page } = opened;
      const release = await holdingBack(opened, "changes", "#/keys/?at=8");
      await page.getByRole("slider").focus();
      await opened.press("ArrowLeft", "ArrowLeft");
      // The second and third are the repeats of a held key.
      for (let n = 0; n < 3; n++) await page.keyboard.down("ArrowRight");
      await page.keyboard.up("ArrowRight");
      await opened.press("ArrowLeft", "ArrowLeft");
      release();
      await eventually("the page has gone back three changes", () => page.url().endsWith("at=5"), 30_000);
    });
  });

  it.for([
    ["Back to now", "#/keys/?at=3"],
    ["Now", "#/keys/"],
  ] as const)("stays in the present if a step arrives after a click on %s", async ([name, place]) => {
    await using own = await member();
    for (const key of ["first", "second", "third"]) await own.client.put(key, "");
    await use(consoleOf(own), async (opened) => {
      const { page } = opened;
      const release = await holdingBack(opened, "changes", place);
      const clock = page.getByRole("button", { name, exact: true });
      await opened.sees("n1");
      if (name === "Now") await clock.click();
      await page.getByRole("slider").press("ArrowLeft");
      await clock.click();
      await finishStep(opened, release);
      expect(page.url()).not.toContain("at=");
    });
  });

  it("steps from a newly selected revision while an earlier step still loads", async () => {
    await using own = await member();
    for (let n = 2; n <= 9; n++) await own.client.put("a", String(n));
    await use(consoleOf(own), async (opened) => {
      const release = await holdingBack(opened, "changes", "#/keys/?at=6");
      await opened.sees("n1");
      await opened.page.getByRole("slider").focus();
      await opened.press("ArrowRight", "Home", "ArrowRight");
      await eventually("the page shows the oldest revision", () => opened.page.url().endsWith("at=1"), 30_000);
      release();
      await eventually("the page shows the first change", () => opened.page.url().endsWith("at=2"), 30_000);
    });
  });

  it("cancels a step from the present with the End key", async () => {
    await using own = await member();
    for (const value of ["2", "3", "4"]) await own.client.put("a", value);
    await use(consoleOf(own), async (opened) => {
      const release = await holdingBack(opened, "changes", "#/keys/");
      await opened.sees("n1");
      await opened.button(/^Now$/);
      await opened.page.getByRole("slider").press("ArrowLeft");
      await opened.press("End");
      await finishStep(opened, release);
      expect(opened.page.url()).not.toContain("at=");
    });
  });

  it("cancels a step when another folder is opened", async () => {
    await using own = await member();
    for (const key of ["a/1", "b/1", "b/2"]) await own.client.put(key, "");
    await use(consoleOf(own), async (opened) => {
      const { page } = opened;
      const release = await holdingBack(opened, "changes", "#/keys/a/?at=3");
      await page.getByRole("slider").press("ArrowLeft");
      await opened.go("#/keys/b/?at=3");
      await finishStep(opened, release);
      expect(page.url()).toContain("#/keys/b/?at=3");
    });
  });

  it("keeps the timeline open when a step from a link reaches the present", async () => {
    await using own = await member();
    for (const value of ["2", "3", "4"]) await own.client.put("a", value);
    await use(consoleOf(own), async (opened) => {
      await opened.sees("n1");
      await opened.go("#/keys/?at=3");
      await opened.page.getByRole("slider").press("ArrowRight");
      await opened.sees(opened.page.getByRole("button", { name: "Now", exact: true }));
      expect(await opened.page.getByRole("slider").count()).toBe(1);
    });
  });

  it("reports a failed step until the page moves", async () => {
    await using own = await member();
    for (const value of ["2", "3", "4"]) await own.client.put("a", value);
    await use(consoleOf(own), async (opened) => {
      const { page } = opened;
      (await holdingBack(opened, "changes", "#/keys/?at=3"))();
      let steps = 0;
      await page.route("**/api/changes", (route) => (isStep(route.request()) && steps++ === 0 ? route.abort() : route.continue()));
      await page.getByRole("slider").press("ArrowLeft");
      const message = page.getByText("this member cannot be reached");
      await message.waitFor({ timeout: 30_000 });
      for (const at of [1, 3]) {
        await opened.go(`#/keys/?at=${at}`);
        await opened.sees(page.getByRole("status").filter({ hasText: `Revision ${at}` }));
        await message.waitFor({ state: "detached", timeout: 30_000 });
      }
      await page.getByRole("slider").press("ArrowLeft");
      await eventually("the next step works", () => page.url().endsWith("at=2"), 30_000);
    });
  });

  it("steps from a compacted revision to the first remaining change, and back to the oldest revision", async () => {
    await using own = await member();
    for (let n = 0; n < 100; n++) await own.client.put("other", "");
    await own.client.compact(await own.client.revision());
    const { revision } = await own.client.put("a", "1");
    await own.client.put("a", "2");
    await use(`${consoleOf(own)}#/keys/?at=2`, async ({ page }) => {
      await page.getByRole("slider").press("ArrowRight");
      await eventually("the page shows that change", () => page.url().endsWith(`at=${revision}`), 30_000);
      await page.getByRole("slider").press("ArrowLeft");
      await eventually("the page shows the oldest revision", () => page.url().endsWith(`at=${revision - 1}`), 30_000);
    });
  });

  it("compares up to the current revision when a link opens before the page's status", async () => {
    await using own = await member();
    const { revision } = await own.client.put("a", "");
    await use(consoleOf(own), async (page) => {
      const release = await holdingBack(page, "about", "#/changes/?view=compare");
      await page.sees(page.page.getByRole("button", { name: "Compare revisions" }));
      release();
      await page.sees("n1");
      expect(await page.page.getByRole("spinbutton", { name: "To revision" }).inputValue()).toBe(String(revision));
    });
  });

  it("shows changes as they happen", async () => {
    await client.put("live/a", "1");
    await use("#/keys/live/?key=live/a", async (page) => {
      await page.sees(page.page.getByRole("row", { name: /^a / }));
      await client.put("live/b", "2");
      await page.sees(page.page.getByRole("row", { name: /^b / }));
      await client.put("live/a", "changed behind the back");
      await page.sees("changed behind the back");
    });
  });

  it("lists changes, and compares two revisions", async () => {
    await client.put("story/kept", "a");
    const before = await client.revision();
    await client.put("story/kept", "b");
    await client.put("story/new", "c");
    await client.put("story/brief", "d");
    await client.delete("story/brief");
    await use("#/changes/story/", async (page) => {
      await page.button(/updated kept/);
      await page.sees("1 line added, 1 line removed");
      await page.button("Compare revisions");
      const from = page.page.getByRole("spinbutton", { name: "From revision" });
      await page.tabTo(from);
      await page.press("Control+a");
      await page.type(String(before));
      await page.press("Enter");
      await page.sees("1 added");
      await page.sees("1 updated");
      await page.sees("0 deleted");
    });
  });

  it("edits and compares one-line JSON by its fields, and stores it on one line", async () => {
    await client.put("json/limits", '{"id":12345678901234567890,"rate":10,"burst":20}');
    await use("#/keys/json/?key=json/limits", async (page) => {
      await edit(page);
      const box = page.page.getByRole("textbox", { name: "New value" });
      await box.fill((await box.inputValue()).replace('\n  "rate": 10,\n', '\n  "rate": 11,\n'));
      await page.press("Control+s");
      expect(await page.page.locator(".difference .added").textContent()).toBe('+   "rate": 11,\n');
      await page.press("Enter");
      await page.sees("json/limits updated");
      expect((await client.get("json/limits"))?.value).toBe('{"id":12345678901234567890,"rate":11,"burst":20}');
    });
  });

  it("shows whatever is stored as text", async () => {
    for (const text of MARKUP) await client.put(`markup/${text}`, text);
    await client.put("markup/all", JSON.stringify(MARKUP));
    await use("#/keys/markup/", async (page) => {
      for (const text of MARKUP) {
        await page.sees(page.page.getByRole("gridcell", { name: text, exact: true }));
        await page.go(`#/keys/markup/?key=${encodeURIComponent(`markup/${text}`)}`);
        await page.sees(page.page.locator("pre").getByText(text, { exact: true }));
      }
      await page.go("#/changes/markup/");
      await page.sees(MARKUP[0] as string);
      expect(await page.page.locator("main script, main iframe, main img").count()).toBe(0);
    });
  });

  it("shows the name of a member as text", async () => {
    const name = MARKUP[0] as string;
    const named = await member(name);
    try {
      await use(`${consoleOf(named)}#/cluster/`, async (page) => {
        await page.sees(page.page.getByRole("banner").getByText(name, { exact: true }));
        await page.sees(page.page.getByRole("row", { name }));
        await page.sees(page.page.getByRole("heading", { name: `Metrics for ${name}` }));
        await page.go("#/storage/");
        await page.sees(`Measured on member ${name}`);
      });
    } finally {
      await named.close();
    }
  });

  it("shows the author only for writes made through the console", async () => {
    await client.put("authors/a", "by a program");
    await use("#/keys/authors/?key=authors/a", async (page) => {
      await page.sees("by a program");
      await edit(page);
      await page.type("by hand, ");
      await page.press("Control+s");
      await page.sees("1 line added");
      await page.press("Enter");
      await page.sees("authors/a updated");
      await page.go("#/changes/authors/");
      const author = /^by 127\.0\.0\.1.*, in this console$/;
      await page.sees(page.page.locator(".groups > li").first().getByText(author));
      expect([await page.page.locator(".groups > li").count(), await page.page.getByText(author).count()]).toEqual([2, 1]);
    });
  });

  it("requires a login, and opens at the keys that the user's roles allow", async () => {
    const guarded = await member();
    try {
      const endpoint = guarded.clientUrls[0] as string;
      await guarded.client.put("config/color", "green");
      await guarded.client.put("payroll/anna", "1000");
      const call = async (path: string, body: object): Promise<void> => {
        expect((await postJson(endpoint, `/v3/auth/${path}`, body)).status).toBe(200);
      };
      const [key, range_end] = ["config/", "config0"].map(btoa);
      await call("user/add", { name: "root", password: "r" });
      await call("user/grant", { user: "root", role: "root" });
      await call("role/add", { name: "<b>settings</b>" });
      await call("role/grant", { name: "<b>settings</b>", perm: { permType: "READWRITE", key, range_end } });
      await call("user/add", { name: MARKUP[1], password: "a" });
      await call("user/grant", { user: MARKUP[1], role: "<b>settings</b>" });
      await call("enable", {});
      await use(consoleOf(guarded), async (page) => {
        await page.sees("Authentication is enabled");
        await page.type(MARKUP[1] as string);
        await page.press("Tab");
        await page.type("wrong");
        await page.press("Enter");
        await page.sees("authentication failed");
        await page.press("Control+a");
        await page.type("a");
        await page.press("Enter");
        await page.sees(page.page.getByRole("row", { name: /^color / }));
        expect(await page.page.getByText("payroll").count()).toBe(0);
        // The page polls as the user who has signed in.
        await using root = createClient({ endpoints: guarded.clientUrls, credentials: { username: "root", password: "r" } });
        await root.put("config/size", "3");
        await page.sees(page.page.getByRole("row", { name: /^size / }));
        await page.go("#/access/");
        await page.sees("via role <b>settings</b>");
        await page.tabTo(page.page.getByRole("textbox", { name: "Key" }));
        await page.type("payroll/anna");
        await page.press("Enter");
        await page.sees(/cannot read this key/);
      });
    } finally {
      await guarded.close();
    }
  });

  it("enables authentication, creates a user, and disables authentication", async () => {
    const fresh = await member();
    try {
      await use(`${consoleOf(fresh)}#/access/`, async (page) => {
        const field = (name: string) => page.page.getByRole("dialog").getByRole("textbox", { name });
        await page.button("Enable authentication");
        await page.press("Enter");
        await page.sees("All clients must then authenticate");
        await page.type("secret");
        await page.press("Tab");
        await page.type("secret");
        await page.press("Enter");
        await page.sees("Signed in as root");
        await page.button("New role");
        await page.tabTo(field("Role"));
        await page.type("<i>settings</i>");
        await page.press("Enter");
        await page.button(/^Grant/);
        await page.tabTo(field("Key"));
        await page.type("config/");
        await page.press("Enter");
        await page.sees("all keys under config/");
        await page.button("New user");
        await page.tabTo(field("User"));
        await page.type("anna");
        await page.press("Tab");
        await page.type("a");
        await page.press("Enter");
        await page.tabTo(
          page.page
            .getByRole("listitem")
            .filter({ hasText: "anna" })
            .getByRole("button", { name: /^Roles/ }),
        );
        await page.press("Enter");
        await page.tabTo(page.page.getByRole("checkbox", { name: "<i>settings</i>" }));
        await page.press("Space", "Enter");
        await page.sees(page.page.getByRole("listitem").filter({ hasText: /anna <i>settings/ }));
        const anna = createClient({ endpoints: fresh.clientUrls, credentials: { username: "anna", password: "a" } });
        await anna.put("config/color", "green");
        await expect(anna.put("payroll", "x")).rejects.toThrow("permission denied");
        anna.close();
        await page.button("Disable authentication");
        await page.tabTo(field("Type root to confirm"));
        await page.type("root");
        await page.press("Enter");
        await page.sees("Authentication is disabled");
      });
    } finally {
      await fresh.close();
    }
  });

  it("works below the path of a proxy", async () => {
    await using proxy = await proxyBelow("/a/b/", server.clientUrls[0] as string);
    await client.put("proxied/a", "1");
    await use(`${proxy.url}console/#/keys/proxied/`, async (page) => {
      await page.sees(page.page.getByRole("row", { name: /^a / }));
      await client.put("proxied/b", "2");
      await page.sees(page.page.getByRole("row", { name: /^b / }));
      // etcd clients cannot use the proxy's address.
      await page.go("#/cluster/");
      await page.sees(`holdfastctl --endpoints=${new URL(url).host} doctor`);
    });
  });

  it("works in a fastify app, and shows changes", async () => {
    const mounted = await member();
    await using app = fastify({ pluginTimeout: 0, forceCloseConnections: true });
    await app.register(holdfast, { member: mounted, prefix: "/ops", console: { authorize: () => true } });
    await mounted.client.put("app/a", "first");
    await use(`${await app.listen({ host: "127.0.0.1", port: 0 })}/ops/console/#/keys/app/?key=app/a`, async (page) => {
      await page.sees(page.page.getByText("first", { exact: true }));
      await page.sees(page.page.getByRole("banner").getByText("Healthy"));
      await mounted.client.put("app/a", "second");
      await mounted.client.put("app/b", "");
      await page.sees(page.page.getByText("second", { exact: true }));
      await page.sees(page.page.getByRole("row", { name: /^a 6 B/ }));
      await page.sees(page.page.getByRole("row", { name: /^b / }));
    });
  });

  it("keeps the last data when the member is gone, and says so", async () => {
    const mortal = await member();
    await mortal.client.put("kept/a", "still here");
    await use(`${consoleOf(mortal)}#/keys/kept/?key=kept/a`, async (page) => {
      await page.sees("still here");
      await edit(page);
      await page.type("typed meanwhile, ");
      await mortal.close();
      await page.sees("this member cannot be reached");
      await page.sees(/Last updated/);
      await page.sees(page.page.getByRole("banner").getByText("Unreachable"));
      expect(await page.page.getByRole("textbox", { name: "New value" }).inputValue()).toContain("typed meanwhile");
      await page.sees(page.page.getByRole("row", { name: /^a / }));
    });
  });

  it("shows nothing of a user's data after signing out", async () => {
    await using own = await startEtcd({
      inMemory: true,
      listenPeerUrls: [],
      listenClientUrls: "http://127.0.0.1:0",
      console: "on",
      bcryptCost: 4,
    });
    await own.ready;
    await own.client.put("pay", "confidential");
    await own.client.auth.addUser("root", "pw");
    await own.client.auth.grantRole("root", "root");
    await own.client.auth.enable();
    const page = await browser.newPage();
    await page.goto(`${own.clientUrls[0]}/console/#/keys/?key=pay`);
    await page.locator("input[autocomplete=username]").fill("root");
    await page.locator("input[type=password]").fill("pw");
    await page.keyboard.press("Enter");
    await page.getByText("confidential").first().waitFor();
    await page.getByRole("button", { name: "Sign out" }).click();
    await page.locator("input[type=password]").waitFor();
    expect(await page.content()).not.toContain("confidential");
    await page.close();
  });

  it("has no serious accessibility violation, wide or narrow, light or dark", async () => {
    await client.put("wide/a", '{"a": [1, true]}');
    const places = ["keys/wide/?key=wide/a", "keys/?view=bin", "keys/", "changes/", "locks/", "jobs/", "cluster/", "storage/", "access/"];
    const found: unknown[] = [];
    for (const [at, size] of SIZES.entries()) {
      await use(
        `#/${places[0]}`,
        async (page) => {
          await page.page.emulateMedia({ colorScheme: at === 0 ? "light" : "dark" });
          for (const place of places) {
            await page.go(`#/${place}`);
            await eventually("everything is read", async () => (await page.page.locator("main .waiting").count()) === 0);
            found.push(...(await page.violations()).map((violation) => [place, size.width, violation]));
            expect(
              await page.page.evaluate("document.documentElement.scrollWidth - innerWidth"),
              `${place} is too wide`,
            ).toBeLessThanOrEqual(0);
          }
        },
        size,
      );
    }
    expect(found).toEqual([]);
  });
});

/** A work queue's page in a real browser, by keyboard alone. */
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fastify } from "fastify";
import type { Browser, Locator } from "playwright-core";
import { afterAll, beforeAll, beforeEach, describe, expect, it } from "vitest";
import { WorkQueue } from "../../../src/client/concurrency/index.ts";
import { msgpack } from "../../../src/client/msgpack.ts";
import { holdfast } from "../../../src/fastify/index.ts";
import type { EtcdServer } from "../../../src/index.ts";
import { IS_FULL } from "../../support/amounts.ts";
import { prepareBuild } from "../../support/built.ts";
import { CHROMIUM } from "../../support/chromium.ts";
import { eventually } from "../../support/waiting.ts";
import { ConsolePage, launch } from "./browser.ts";
import { addDeadJobs, addUser, memberWithConsole } from "./queue-support.ts";

const OTHERS = IS_FULL ? 100_000 : 3000;
const HOUR_MS = 3_600_000;
const MARKUP = "<img src=x onerror=alert(1)>";
const ONE_ATTEMPT = { attempts: 1, onError: () => undefined, onGiveUp: () => undefined };

let browser: Browser;
let server: EtcdServer;

beforeAll(async () => {
  if (CHROMIUM === undefined) return;
  prepareBuild();
  browser = await launch();
  server = await memberWithConsole();
}, 600_000);

afterAll(async () => {
  await browser?.close();
  await server?.close();
});

const use = (fragment: string, work: (page: ConsolePage) => Promise<void>, member = server): Promise<void> =>
  ConsolePage.use(browser, `${member.clientUrls[0]}/console/#/jobs/${fragment}`, work);

const link = ({ page }: ConsolePage, name: string): Locator => page.getByRole("link", { name, exact: true });
const nthNewest = (n: number): string => `job-${String(OTHERS - n).padStart(6, "0")}`;
const openJob = ({ page }: ConsolePage): Locator => page.getByRole("region", { name: /^Job / });

async function follow(page: ConsolePage, name: string): Promise<void> {
  await page.tabTo(link(page, name));
  await page.press("Enter");
}

async function search(page: ConsolePage, text: string): Promise<void> {
  await page.page.getByRole("searchbox").fill(text);
  await page.press("Enter");
}

async function unlock(page: ConsolePage): Promise<void> {
  await page.button("Editing locked");
}

async function confirm(page: ConsolePage, button: string): Promise<void> {
  await page.button(button);
  await page.sees(page.page.getByRole("dialog"));
  await page.press("Enter");
}

async function kill(queue: WorkQueue, id: string, error: string): Promise<void> {
  await queue.add('{"invoice":7291}', { id });
  await using _worker = queue.work(() => Promise.reject(new Error(error)));
  await eventually(async () => (await queue.get(id))?.state === "dead");
}

describe("a queue's page", { timeout: 300_000 }, () => {
  beforeEach(({ skip }) => skip(CHROMIUM === undefined, "no chromium is on the PATH, and CHROMIUM names none"));

  it(`finds a dead job behind ${OTHERS} dead and ${OTHERS} waiting ones, shows its error and retries it`, async () => {
    const queue = new WorkQueue(server.client, "mails", ONE_ATTEMPT);
    const id = "receipt/7291 é";
    await kill(queue, id, "550 mailbox unavailable");
    await addDeadJobs(server.client, "mails", OTHERS);
    let last = "";
    for (let added = 0; added < OTHERS; added += 1000)
      last = (await Promise.all(Array.from({ length: 1000 }, () => queue.add("newsletter")))).at(-1) ?? "";
    const [others, oneMore] = [OTHERS, OTHERS + 1].map((jobs) => jobs.toLocaleString("en"));
    await use("", async (page) => {
      await follow(page, `Dead jobs of mails: ${oneMore}`);
      await page.sees(link(page, nthNewest(20)));
      await page.button("Next");
      await page.sees(link(page, nthNewest(21)));
      await page.button("Last");
      await page.sees(link(page, id));

      await search(page, last);
      await page.sees(page.page.getByRole("listitem").filter({ hasText: last }).getByText("Waiting"));
      await search(page, "econnrefused");
      await page.sees("20 jobs found so far.");
      await page.button("Find more");
      await page.sees("40 jobs found so far.");
      await search(page, "Mailbox");
      await page.sees("1 job found.");
      await follow(page, id);
      await page.page.reload();
      await page.sees(openJob(page).getByText("Error: 550 mailbox unavailable").first());
      await page.sees(openJob(page).getByText('"invoice": 7291'));

      await unlock(page);
      await confirm(page, `Retry ${id}`);
      await page.sees(`Retried ${id}.`);
      await page.sees(openJob(page).getByText("Waiting"));
      await page.sees(link(page, `Dead ${others}`));
      await page.sees(link(page, `Waiting ${oneMore}`));
    });
    expect(await queue.get(id)).toMatchObject({ state: "waiting", attempts: 0 });
  });

  it("shows the line where a job failed, and discards all dead jobs", async () => {
    const queue = new WorkQueue(server.client, "broken", ONE_ATTEMPT);
    await addDeadJobs(server.client, "broken", 150);
    await kill(queue, "newest", MARKUP);
    await use("?view=broken", async (page) => {
      await follow(page, "newest");
      await page.sees(openJob(page).getByText(/at .*queue-page\.test\.ts(\?vitest=\d+)?:\d+/));
      await unlock(page);
      await confirm(page, "Discard all");
      await page.sees("Discarded 151 jobs.");
    });
    expect(await server.client.count("holdfast/queues/broken/jobs/", { prefix: true })).toBe(0);
  });

  it("runs and cancels delayed jobs, reports a job that has moved, and follows the queue", async () => {
    const queue = new WorkQueue(server.client.namespace("shop/"), "later");
    for (const id of ["early", "moves", MARKUP]) await queue.add(MARKUP, { id, delayMs: HOUR_MS });
    await use("shop/?view=later&tab=delayed", async (page) => {
      await unlock(page);
      await confirm(page, `Cancel job ${MARKUP}`);
      await page.sees(`Cancelled ${MARKUP}.`);
      await page.button("Cancel job moves");
      await page.sees("Cancel job moves?");
      await queue.reschedule("moves", { delayMs: 2 * HOUR_MS });
      await page.press("Enter");
      await page.sees("has changed this job meanwhile, so nothing was written");
      await page.press("Escape");
      await follow(page, "early");
      await confirm(page, "Run now early");
      await page.sees(link(page, "Waiting 1"));
      await using _worker = queue.work(() => undefined);
      await page.sees("This job has finished");
      await page.sees(link(page, "Waiting 0"));
    });
    expect([await queue.get(MARKUP), (await queue.get("moves"))?.state]).toEqual([undefined, "delayed"]);
  });

  it("pauses and resumes a queue, and aborts a running job", async () => {
    const queue = new WorkQueue(server.client, "steered", ONE_ATTEMPT);
    const ending = new AbortController();
    await using _worker = queue.work(() => once(ending.signal, "abort"));
    await use("?view=steered&tab=active", async (page) => {
      await unlock(page);
      await confirm(page, "Pause");
      await page.sees("Paused steered.");
      expect(await queue.isPaused()).toBe(true);
      await queue.add("", { id: "stuck", key: "k", metadata: { [MARKUP]: MARKUP } });
      await page.sees(link(page, "Waiting 1"));
      await confirm(page, "Resume");
      await follow(page, "stuck");
      await page.sees(openJob(page).getByText(MARKUP));
      await confirm(page, "Abort stuck");
      await page.sees("Running, abort pending");
      ending.abort();
      await page.sees(link(page, "Dead 1"));
    });
  });

  it("restores a deleted queue whose dead job blocks its key", async () => {
    const queue = new WorkQueue(server.client, "undone", ONE_ATTEMPT);
    for (const id of "ab") await queue.add("", { id, key: "k", ordered: true });
    const worker = queue.work(() => Promise.reject(new Error("down")));
    await eventually("the first job is dead", async () => (await queue.counts()).dead === 1);
    await worker.close();
    await server.client.delete("holdfast/queues/undone/", { prefix: true });
    await ConsolePage.use(browser, `${server.clientUrls[0]}/console/#/keys/holdfast/queues/undone/`, async (page) => {
      await unlock(page);
      await page.button("Deleted keys");
      await confirm(page, "Restore all");
      await page.sees("keys restored");
    });
    expect(await queue.counts()).toMatchObject({ dead: 1, waiting: 1 });
    expect((await server.client.get("holdfast/queues/undone/taken/k"))?.value).toBe("a");
  });

  it("lists the jobs of a key, a page at a time, and cancels them", async () => {
    const queue = new WorkQueue(server.client, "keyed");
    for (let n = 1; n <= 25; n++) await queue.add("", { id: `event-${n}`, key: MARKUP });
    await use("?view=keyed&tab=waiting", async (page) => {
      await follow(page, MARKUP);
      await page.sees("20 jobs found so far.");
      await page.button("Find more");
      await page.sees("25 jobs found.");
      await unlock(page);
      await page.button("Cancel all jobs of this key");
      await page.sees("Cancel 25 jobs of the key");
      await queue.add("", { key: MARKUP });
      await page.press("Enter");
      await page.sees("Cancel 26 jobs of the key");
      await page.button("Keep the jobs");
      await page.page.getByRole("dialog").first().waitFor({ state: "detached" });
      await page.button("Cancel all jobs of this key");
      await page.sees("Cancel 26 jobs of the key");
      await queue.add("", { key: MARKUP });
      await page.press("Enter");
      await page.page.getByRole("dialog", { name: "Cancel 27 jobs" }).getByRole("button", { name: "Cancel all" }).click();
      await page.sees("Cancelled 27 jobs.");
    });
    expect((await queue.counts()).waiting).toBe(0);
  });

  it("retries all dead jobs", async () => {
    await addDeadJobs(server.client, "outage", 250);
    await use("?view=outage", async (page) => {
      await unlock(page);
      await confirm(page, "Retry all");
      await page.sees("Retried 250 jobs.");
      await page.sees("No dead jobs.");
    });
    expect(await new WorkQueue(server.client, "outage").counts()).toMatchObject({ waiting: 250, dead: 0 });
  });

  it("shows MessagePack, binary, large and secret payloads", async () => {
    const queue = new WorkQueue(server.client.raw(), "kinds");
    await queue.add(msgpack().encode([1, 2, 3, 4].map((n) => ({ n, at: new Date(0) }))), { id: "packed" });
    await queue.add(Uint8Array.of(0x89, 0x50, 0x4e, 0x47), { id: "image" });
    await queue.add(Buffer.from(`x${"é".repeat(100_000)}`), { id: "large" });
    await queue.add(Buffer.from("hunter2"), { id: "password-reset" });
    await use("?view=kinds&tab=waiting", async (page) => {
      for (const preview of ['[{"n":1,"at":"1970', "(binary, 4 B)", "xéé", "(hidden, 7 B)"]) await page.sees(preview);
      for (const [id, shown] of Object.entries({ packed: '"n": 4', image: "89 50 4e 47", large: "Showing the first 66 kB of 200 kB" })) {
        await follow(page, id);
        await page.sees(openJob(page).getByText(shown));
      }
    });
  });

  it("shows jobs to a user who may only read, and rejects the user's retry", async () => {
    await using own = await memberWithConsole();
    for (const name of ["mails", "audit", "own"]) await addDeadJobs(own.client, name, 1);
    await addUser(own.client, "reader", "READ", "holdfast/queues/mails/");
    await addUser(own.client, "owner", "READWRITE", "holdfast/queues/own/");
    await own.client.auth.grantPermission("owner", { type: "READ", key: "holdfast/queues/mails/", prefix: true });
    await addUser(own.client, "root");
    await own.client.auth.enable();
    const signIn = async (page: ConsolePage, user: string): Promise<void> => {
      await page.page.locator("input[autocomplete=username]").fill(user);
      await page.page.locator("input[type=password]").fill("pw");
      await page.press("Enter");
      await page.sees("ECONNREFUSED");
    };
    const work = async (page: ConsolePage): Promise<void> => {
      await signIn(page, "reader");
      await page.sees("Read-only");
      expect(await page.page.getByRole("button", { name: "Retry job-000000" }).isDisabled()).toBe(true);
      await page.go("#/jobs/?view=audit");
      await page.sees(page.page.getByRole("heading", { name: "audit" }));
      await page.sees("permission denied");
      expect(await page.page.textContent("main")).not.toContain("job-000000");
    };
    await use("?view=mails", work, own);
    const asOwner = async (page: ConsolePage): Promise<void> => {
      await signIn(page, "owner");
      await page.sees("Editing locked");
      expect(await page.page.getByRole("button", { name: /^(Pause|Retry|Discard)/, disabled: false }).count()).toBe(0);
      await page.go("#/jobs/?view=own");
      await unlock(page);
      await confirm(page, "Retry all");
      await page.sees("Retried 1 job.");
    };
    await use("?view=mails", asOwner, own);
  });

  it("works behind a prefix in a fastify worker that is not the host", async () => {
    const dataDir = mkdtempSync(join(tmpdir(), "holdfast-queue-page-"));
    using _removed = { [Symbol.dispose]: () => rmSync(dataDir, { recursive: true, force: true }) };
    await using host = fastify({ pluginTimeout: 0 });
    await using app = fastify({ pluginTimeout: 0, forceCloseConnections: true });
    for (const one of [host, app]) {
      await one.register(holdfast, { join: { dataDir }, prefix: "/ops", console: { authorize: () => true } });
      await one.holdfastMember?.ready;
    }
    expect(app.holdfastMember).toMatchObject({ isHost: false });
    const queue = new WorkQueue(app.holdfast, "mails", ONE_ATTEMPT);
    await kill(queue, "a/b", MARKUP);
    const url = `${await app.listen({ host: "127.0.0.1", port: 0 })}/ops/console/#/jobs/?view=mails&job=a/b`;
    await ConsolePage.use(browser, url, async (page) => {
      await page.sees(openJob(page).getByText(MARKUP));
      await unlock(page);
      await confirm(page, "Retry a/b");
      await page.sees(link(page, "Waiting 1"));
      await queue.add("another");
      await page.sees(link(page, "Waiting 2"));
    });
  });

  it("has no serious accessibility violation, wide or narrow, light or dark", async () => {
    await addDeadJobs(server.client, "wide", 30, () => "long ".repeat(200));
    await new WorkQueue(server.client, "wide").add("x".repeat(2000), { id: "y".repeat(300), key: "k".repeat(256) });
    const places = { "tab=dead": "job-000029", "tab=waiting": "xxx", "find=long": "20 jobs found", "job=job-000001": '"order": 1' };
    await use("", async (page) => {
      for (const [width, colorScheme] of [[1440, "light"] as const, [1440, "dark"] as const, [390, "dark"] as const]) {
        await page.page.setViewportSize({ width, height: 800 });
        await page.page.emulateMedia({ colorScheme });
        for (const [place, shown] of Object.entries(places)) {
          await page.go(`#/jobs/?view=wide&${place}`);
          await page.sees(shown);
          expect(await page.violations(), `${place} at ${width}`).toEqual([]);
          const tooWide = "[main, ...main.querySelectorAll('.panel')].some((one) => one.scrollWidth > one.clientWidth)";
          expect(await page.page.evaluate(tooWide), `${place} is too wide`).toBe(false);
        }
      }
    });
  });
});

/** The Locks, Jobs, Cluster and Storage pages, in a real browser against a real member. */
import { createHash, randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import type { Browser } from "playwright-core";
import { afterAll, beforeAll, beforeEach, describe, expect, it } from "vitest";
import { snapshotStatus } from "../../../src/add-ons/offline/tools/store-tools.ts";
import { runWhileLeader, schedule, WorkQueue, withLock } from "../../../src/client/concurrency/index.ts";
import type { EtcdClient } from "../../../src/client/index.ts";
import { CONSOLE_HEADER } from "../../../src/console/ui/contract.ts";
import { type EtcdServer, startEtcd } from "../../../src/index.ts";
import { prepareBuild } from "../../support/built.ts";
import { CHROMIUM } from "../../support/chromium.ts";
import { eventually } from "../../support/waiting.ts";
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

/** A member that gives each further write a time. It begins to record shortly after it is ready. */
async function recordingMember(): Promise<EtcdServer> {
  const started = await member();
  const request = { method: "POST", headers: { "Content-Type": "application/json", [CONSOLE_HEADER]: "1" }, body: "{}" };
  await eventually("it records", async () => "newest" in Object(await (await fetch(`${consoleOf(started)}api/times`, request)).json()));
  return started;
}

/** Requests a lock, and returns the request's key. */
async function claim({ client: own }: EtcdServer, name: string, who: string): Promise<string> {
  const { id } = await own.lease({ ttlSeconds: 600 });
  const key = `${name}/${id.toString(16)}`;
  await own.put(key, who, { lease: id });
  return key;
}

beforeAll(async () => {
  if (CHROMIUM === undefined) return;
  prepareBuild();
  browser = await launch();
  server = await recordingMember();
  client = server.client;
  url = consoleOf(server);
}, 600_000);

afterAll(async () => {
  await browser?.close();
  await server?.close();
});

describe("the pages for operations", { timeout: 300_000 }, () => {
  beforeEach(({ skip }) => skip(CHROMIUM === undefined, "no chromium is on the PATH, and CHROMIUM names none"));

  const use = (place: string, work: (page: ConsolePage) => Promise<void>, viewport = SIZES[0]): Promise<void> =>
    ConsolePage.use(browser, /^http/.test(place) ? place : `${url}${place}`, work, viewport === undefined ? {} : { viewport });

  it("shows who holds a lock and who waits", async () => {
    await withLock(client, "deploy", async () => {
      await using waiter = await client.lease({ ttlSeconds: 600 });
      await client.put(`deploy/${waiter.id.toString(16)}`, "", { lease: waiter.id });
      await use("#/locks/", async (page) => {
        await page.button("deploy");
        await page.sees(page.page.getByRole("listitem").getByText("Holder"));
        await page.sees("Next in line");
        await page.sees("Lock history");
        await page.sees("still waiting");
      });
    });
  });

  it("does not show a waiter as the holder when the holder's request is compacted", async () => {
    await using own = await recordingMember();
    const [first, second] = [await claim(own, "old", "first"), await claim(own, "old", "second")];
    await own.client.compact((await own.client.put("other", "")).revision);
    await own.client.delete(first);
    await claim(own, "old", "third");
    await use(`${consoleOf(own)}#/locks/old`, async (page) => {
      const row = page.page.getByRole("region", { name: "Lock history" }).getByRole("row", { name: /^third/ });
      await page.sees(row.filter({ hasText: "still waiting" }));
      await own.client.delete(second);
      await page.sees(row.filter({ hasNotText: "still waiting" }));
    });
  });

  it("counts neither a nested lock nor a waiter that is deleted with the holder as a past holder", async () => {
    await using own = await recordingMember();
    await claim(own, "outer/inner", "nested");
    await claim(own, "outer", "first");
    await claim(own, "outer", "second");
    await own.client.delete("outer/", { prefix: true });
    await use(`${consoleOf(own)}#/locks/outer`, async (page) => {
      const rows = page.page.getByRole("region", { name: "Lock history" }).locator("tbody tr");
      await page.sees(rows);
      expect(await rows.allTextContents()).toEqual(["secondnot acquired", expect.stringMatching(/^first\d/)]);
    });
  });

  it("omits claims without a time, and does not show their waiter as a past holder", async () => {
    await using own = await recordingMember();
    const compacted = await claim(own, "gaps", "compacted");
    await own.client.compact((await own.client.put("other", "")).revision);
    await own.client.delete(await claim(own, "gaps", "impatient"));
    await own.client.delete(compacted);
    await claim(own, "gaps", "untimed");
    await claim(own, "gaps", "last");
    await use(consoleOf(own), async (opened) => {
      const { page } = opened;
      // The member has no time for a change that happened while it was down.
      await page.route("**/api/changes", async (route) => {
        const response = await route.fetch();
        const withoutTime = (_: string, one: { value?: string }): unknown =>
          one?.value === btoa("untimed") ? { ...one, time: undefined } : one;
        await route.fulfill({ response, json: JSON.parse(await response.text(), withoutTime) });
      });
      await opened.go("#/locks/gaps");
      await page.reload();
      const rows = page.getByRole("region", { name: "Lock history" }).locator("tbody tr");
      await opened.sees(rows);
      expect(await rows.allTextContents()).toEqual(["laststill waiting", "impatientnot acquired"]);
      await opened.sees("Not shown: 1 request whose times this member has not recorded. Requests before revision");
    });
  });

  it("names a leader by its identity, also under a namespace", async () => {
    const stop = new AbortController();
    const leading = runWhileLeader(
      client.namespace("app__1/"),
      "cron",
      () => new Promise((end) => stop.signal.addEventListener("abort", end)),
      {
        identity: "web-2",
        signal: stop.signal,
      },
    );
    await use("#/locks/app__1/cron", async (page) => {
      await page.sees(page.page.getByRole("row", { name: /^app__1\/cron web-2 / }));
      await page.sees(page.page.getByRole("rowheader", { name: "web-2" }));
    }).finally(() => stop.abort());
    await Promise.allSettled([leading]);
  });

  it("shows schedules and queues, and retries and discards dead letters", async () => {
    const app = client.namespace("shop/");
    const quiet = { attempts: 1, onError: () => undefined };
    await using nightly = schedule(app, "nightly", "0 3 1 1 *", () => undefined, { timeZone: "Europe/Berlin" });
    await nightly.ready;
    const queue = new WorkQueue(app, "mails", quiet);
    const done: string[] = [];
    let isBroken = true;
    await using _worker = queue.work(({ id }) => {
      if (isBroken) throw new Error(MARKUP[1]);
      done.push(id);
    });
    for (const id of ["a/b é", "c"]) await queue.add("payload", { id });
    await queue.add("later", { delayMs: 3_600_000 });
    await eventually(async () => (await queue.counts()).dead === 2);
    isBroken = false;
    await client.put("shop/holdfast/schedules/odd/state", '{"cron": {"a": 1}, "next": 1e300}');
    await client.put("shop/holdfast/schedules/odd/last-failure", "{}");
    await use("#/jobs/", async (page) => {
      await page.sees("1 schedule failing");
      await client.delete("shop/holdfast/schedules/odd/last-failure");
      await page.tabTo(page.page.getByRole("link", { name: "shop/" }));
      await page.press("Enter");
      await page.sees(page.page.getByRole("row", { name: /^nightly 0 3 1 1 \* Europe\/Berlin .*:00 [A-Z]{3}.* never/ }));
      await page.sees(page.page.getByRole("row", { name: /^odd / }));
      await page.sees(page.page.getByRole("row", { name: /^mails 0 .*1 0 .*2 0 1$/ }));
      await page.tabTo(page.page.getByRole("link", { name: "Dead jobs of mails: 2" }));
      await page.press("Enter");
      await page.sees(MARKUP[1] as string);
      await page.button("Retry a/b é");
      await page.sees("Unlock editing?");
      await page.press("Enter");
      await page.sees("Retry a/b é?");
      await page.press("Enter");
      await eventually(() => done.length === 1);
      await page.button("Discard c");
      await page.sees("Discard c?");
      await page.press("Enter");
      await page.sees("No dead jobs.");
      await page.go("#/locks/");
      await page.sees("No locks are held.");
    });
    expect(done).toEqual(["a/b é"]);
    await eventually("only the delayed job is left", async () => (await app.count("holdfast/queues/mails/jobs/", { prefix: true })) === 1);
  });

  it("pages through many leases, and opens one", async () => {
    const own = await member();
    try {
      const leases = await Promise.all(Array.from({ length: 50 }, () => own.client.lease({ ttlSeconds: 600 })));
      const [last = 0n] = leases.map(({ id }) => id).sort((a, b) => Number(b - a));
      await own.client.put("hangs/here", "", { lease: last });
      await use(`${consoleOf(own)}#/locks/`, async (page) => {
        await page.sees("1 to 40 of 50");
        await page.button("Next");
        await page.sees("41 to 50 of 50");
        await page.press("Shift+Tab", "Enter");
        await page.sees("1 to 40 of 50");
        await page.press("Tab", "Enter");
        await page.button(last.toString(16));
        await page.sees("hangs/here");
      });
    } finally {
      await own.close();
    }
  });

  it("says how the cluster is, and what fills the disk", async () => {
    await client.put("heavy/a", "x".repeat(100_000));
    await use("#/cluster/", async (page) => {
      await page.sees("Cluster healthy: single member");
      await page.sees(page.page.getByRole("heading", { name: /^Metrics for n1 since \d/ }));
      await page.go("#/storage/");
      await page.sees(/^Database size/);
      await page.sees("Auto-compaction is off.");
      await page.sees(page.page.getByRole("row", { name: /^heavy\/.* 100 kB/ }));
    });
  });

  it("downloads a backup, but never an incomplete one", async () => {
    const own = await member();
    try {
      for (let n = 0; n < 10; n++) await own.client.put(`large/${n}`, randomBytes(1_000_000));
      await use(`${consoleOf(own)}#/cluster/`, async (page) => {
        const downloaded = page.page.waitForEvent("download");
        await page.button("Download");
        const file = await downloaded;
        expect(file.suggestedFilename()).toMatch(/^backup-\d{4}-\d\d-\d\dT\d{6}Z\.db$/);
        const bytes = readFileSync(await file.path());
        expect(createHash("sha256").update(bytes.subarray(0, -32)).digest()).toEqual(bytes.subarray(-32));
        expect(await snapshotStatus(await file.path(), { lockTimeoutMs: 1000 })).toMatchObject({ revision: 11 });

        const result = `${JSON.stringify({ result: { blob: btoa("x".repeat(1024)) } })}\n`;
        const failed = `${JSON.stringify({ error: { code: 14, message: "etcdserver: server stopped" } })}\n`;
        for (const [status, body, told] of [
          [200, result, "the backup download is incomplete"],
          [200, result + failed, "etcdserver: server stopped"],
          [403, failed.replace("server stopped", "permission denied"), /^etcdserver: permission denied$/],
        ] as const) {
          await page.page.route("**/maintenance/snapshot", (route) => route.fulfill({ status, body }));
          await page.button("Download");
          await page.sees(told);
        }
      });
    } finally {
      await own.close();
    }
  });
});

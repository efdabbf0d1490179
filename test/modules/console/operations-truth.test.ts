/** The Storage, Locks, Jobs and Cluster pages say only what they know, and their advice works. */
import { execFile } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import type { Browser, Locator } from "playwright-core";
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished } from "vitest";
import { openSession, WorkQueue, withLock } from "../../../src/client/concurrency/index.ts";
import { type EtcdClient, op } from "../../../src/client/index.ts";
import { type EtcdServer, joinCluster, startEtcd } from "../../../src/index.ts";
import { LIMITS_FOLDER } from "../../../src/layouts/prefix-limit.ts";
import { consoleHandler } from "../../../src/mount/index.ts";
import { prepareBuild } from "../../support/built.ts";
import { CHROMIUM } from "../../support/chromium.ts";
import { startCluster } from "../../support/cluster.ts";
import { eventually } from "../../support/waiting.ts";
import { ConsolePage, launch } from "./browser.ts";
import { addDeadJobs, addUser, memberWithConsole } from "./queue-support.ts";

type Work = (page: ConsolePage) => Promise<void>;

const ONE_ATTEMPT = { attempts: 1, onError: () => undefined, onGiveUp: () => undefined };

let browser: Browser;
let server: EtcdServer;
let client: EtcdClient;

beforeAll(async () => {
  if (CHROMIUM === undefined) return;
  prepareBuild();
  browser = await launch();
  server = await memberWithConsole();
  client = server.client;
}, 600_000);

afterAll(async () => {
  await browser?.close();
  await server?.close();
});

beforeEach(({ skip }) => skip(CHROMIUM === undefined, "no chromium is on the PATH, and CHROMIUM names none"));

const use = (place: string, work: Work, member = server): Promise<void> =>
  ConsolePage.use(browser, `${member.clientUrls[0]}/console/#/${place}`, work);

const region = ({ page }: ConsolePage, name: string): Locator => page.getByRole("region", { name, exact: true });
const button = (within: Locator, name: string): Locator => within.getByRole("button", { name, exact: true });
const textOf = ({ page }: ConsolePage): Promise<string> => page.locator("main").ariaSnapshot();
const unlock = ({ page }: ConsolePage): Promise<void> => page.getByRole("button", { name: "Editing locked" }).click();
const submit = ({ page }: ConsolePage): Promise<void> => page.getByRole("dialog").locator("[type=submit]").click();
const isGone = (what: Locator): Promise<void> => what.waitFor({ state: "detached" });
const numbered = (count: number): string[] => Array.from({ length: count }, (_, n) => String(n).padStart(3, "0"));

async function confirm(page: ConsolePage, name: string): Promise<void> {
  await page.page.getByRole("button", { name }).click();
  await submit(page);
}

async function putAll(to: EtcdClient, keys: readonly string[], bytes: number, lease?: bigint): Promise<void> {
  const perTxn = Math.min(100, Math.ceil(500_000 / bytes));
  for (let at = 0; at < keys.length; at += perTxn) {
    const puts = keys.slice(at, at + perTxn).map((key) => op.put(key, randomBytes(bytes), { lease }));
    await to
      .txn()
      .do(...puts)
      .commit();
  }
}

describe("Storage", { timeout: 300_000 }, () => {
  async function smallMember(): Promise<EtcdServer> {
    const listeners = { listenClientUrls: "http://127.0.0.1:0", listenPeerUrls: [] };
    const member = await startEtcd({ inMemory: true, ...listeners, console: "on", quotaBackendBytes: 16 << 20 });
    await member.ready;
    return member;
  }

  async function fill(to: EtcdClient, keyOf: (n: number) => string): Promise<void> {
    const writes = async (): Promise<void> => {
      for (let n = 0; n < 1000; n++) await to.put(keyOf(n), randomBytes(200_000));
    };
    await expect(writes()).rejects.toThrow("space exceeded");
  }

  const ranking = ({ page }: ConsolePage, name: string): Locator => page.getByRole("table", { name }).locator("tbody tr");
  const LAYOUTS: Record<string, [write: (to: EtcdClient) => Promise<void>, folder: RegExp, key: RegExp, note?: string]> = {
    "the history of one key": [
      async (to) => {
        await putAll(
          to,
          numbered(500).map((n) => `users/${n}`),
          1000,
        );
        for (let n = 0; n < 400; n++) await to.put("heartbeat/node1", randomBytes(10));
        await fill(to, () => "state/blob");
      },
      /^state\/.*\s16 MB\s+200 kB\s+16 MB/s,
      /^state\/blob/,
    ],
    "the last of 151 folders": [
      async (to) => {
        await putAll(
          to,
          numbered(150).map((n) => `tenant-${n}/a`),
          500,
        );
        await putAll(
          to,
          numbered(13).map((n) => `uploads/${n}`),
          1e6,
        );
      },
      /^uploads\/.*\s13 MB/s,
      /^uploads\//,
      "Not shown: 131 smaller folders",
    ],
    "a few large values among many small ones": [
      async (to) => {
        await putAll(
          to,
          numbered(5000).map((n) => `docs/${n}`),
          50,
        );
        await putAll(to, [...numbered(12).map((n) => `docs/1${n}-large`), "users/a"], 1e6);
      },
      /^docs\/.*\s1[23] MB/s,
      /^docs\/\d+-large/,
    ],
    "keys without a slash": [
      async (to) => {
        await putAll(
          to,
          numbered(130).map((n) => `session:${n}`),
          1e5,
        );
        await putAll(to, ["config/a"], 1e4);
      },
      /^session:.*\s13 MB/s,
      /^session:\d/,
    ],
    "keys without any separator": [(to) => putAll(to, ["a/b", "blob1", "blob2"], 1e6), /^Keys in no folder\s+2(\.0)? MB/, /^blob/],
  };

  it.for(Object.entries(LAYOUTS))("ranks the culprit first: %s", async ([, [write, folder, key, note = "Largest keys"]]) => {
    await using own = await smallMember();
    await write(own.client);
    const work: Work = async (page) => {
      await page.sees(note);
      // The first row is the total.
      expect((await ranking(page, "Usage by folder").nth(1).locator("> *").allTextContents()).join(" ")).toMatch(folder);
      expect(await ranking(page, "Largest keys").first().textContent()).toMatch(key);
    };
    await use("storage/", work, own);
  });

  it("brings writes back when its steps are followed", async () => {
    await using own = await smallMember();
    await fill(own.client, (n) => `uploads/${n}`);
    const compact: Work = async (page) => {
      await page.page.getByRole("button", { name: "Compact …" }).click();
      const revision = String(await own.client.revision());
      await page.page.getByLabel(`Type ${revision} to confirm`).fill(revision);
      await submit(page);
    };
    const work: Work = async (page) => {
      await page.page.locator(".problems summary").click();
      await page.sees(/Delete keys that you do not need .*, and compact/);
      expect(await textOf(page)).not.toContain("in about 0 s");
      await own.client.delete("uploads/", { prefix: true });
      await page.go("#/storage/uploads/");
      await page.sees(ranking(page, "Largest keys").filter({ hasText: "(deleted)" }));
      await unlock(page);
      await compact(page);
      await confirm(page, "Disarm NOSPACE alarm");
      await isGone(page.page.getByRole("dialog"));
      await compact(page);
      await page.sees("is already compacted");
    };
    await use("storage/", work, own);
    await own.client.put("after", randomBytes(100_000));
  });

  it("shows each limit, and keeps names whole on a phone", async () => {
    await client.put(`${LIMITS_FOLDER}report/`, '{"bytes":100000,"keys":4}');
    for (let n = 0; n < 2; n++) await putAll(client, ["report/a"], 45_000);
    await use("storage/", async (page) => {
      await page.sees(region(page, "Limits").getByText(/90 kB of 100 kB \(90 %\)\. A compaction frees 45 kB\.\s*1 of 4 keys \(25 %\)/));
      expect(
        await region(page, "Limits")
          .locator(".file-bar > span")
          .evaluateAll((bars) => bars.map((bar) => bar.className)),
      ).toEqual(["high", "used"]);
      await page.page.setViewportSize({ width: 390, height: 800 });
      const name = ranking(page, "Usage by folder").getByRole("link", { name: "report/", exact: true });
      expect((await name.boundingBox())?.height).toBeLessThan(28);
      expect(await page.violations()).toEqual([]);
    });
  });
});

describe("Locks", { timeout: 300_000 }, () => {
  it("shows the holders of a read-write lock by their identities", async () => {
    await using writer = await openSession(client, { identity: "exporter" });
    await using reader = await openSession(client, { identity: "web-2" });
    await using unnamed = await openSession(client);
    const held = await writer.rwMutex("monthly").writeLock();
    const reading = [reader, unnamed].map((session) => session.rwMutex("monthly").readLock());
    await use("locks/monthly", async (page) => {
      const claims = page.page.locator(".queue > li");
      await page.sees(page.page.getByRole("row", { name: /^monthly exporter \(write\) .* 2$/ }));
      await page.sees(claims.filter({ hasText: /in line.*web-2/ }));
      await held.unlock();
      await Promise.all(reading);
      await page.sees(claims.filter({ hasText: /^Holder.*web-2/ }));
      await page.sees(claims.filter({ hasText: new RegExp(`^Holder.*…${unnamed.suffix.slice(-6)} on default`) }));
      await withLock(client, "named", () => page.sees(page.page.getByRole("row", { name: /^named runner-7 / })), { identity: "runner-7" });
    });
    await expect(openSession(client, { identity: "a\nb" })).rejects.toThrow("on one line");
  });

  it("pages and filters many locks, opens any of them, and does not count their leases down", async () => {
    await using lease = await client.lease({ ttlSeconds: 600 });
    const names = [...numbered(210).map((n) => `many-${n}`), "zz-deploy"];
    await putAll(
      client,
      names.map((name) => `${name}/${lease.id.toString(16)}`),
      1,
      lease.id,
    );
    await use("locks/zz-deploy", async (page) => {
      const list = region(page, "Locks and elections");
      await page.sees(page.page.getByRole("listitem").getByText("Holder"));
      await page.sees("This page shows 50. The list has other pages.");
      await button(list, "Next").click();
      await page.sees(button(list, "many-050"));
      await list.getByRole("textbox").fill("zz");
      await page.sees(button(list, "zz-deploy"));

      await page.page.route("**/lease/timetolive", (route) => route.fulfill({ json: { TTL: "9", grantedTTL: "10" } }));
      await page.page.getByRole("link", { name: /^Open lease/ }).click();
      await page.sees("Revoke lease");
      await page.page.route("**/lease/timetolive", (route) => route.abort());
      await page.sees(/Last updated \d+ s ago/);
      await page.sees("9 s left");
    });
  });
});

describe("Jobs", { timeout: 300_000 }, () => {
  it("leaves no lock after an abort, and calls the jobs of a dead worker interrupted", async () => {
    const queue = new WorkQueue(client, "aborted", ONE_ATTEMPT);
    await queue.add("", { id: "slow" });
    await using _worker = queue.work(({ signal }) => once(signal, "abort"));
    await client.put("holdfast/queues/orphans/jobs/left", "");
    await client.put("holdfast/queues/orphans/active/1a2b/left", "{}");
    await use("jobs/?view=aborted&tab=active", async (page) => {
      await unlock(page);
      await confirm(page, "Abort slow");
      await page.sees(page.page.getByRole("link", { name: "Dead 1" }));
      expect(await client.count("holdfast/queues/aborted/stop/", { prefix: true })).toBe(1);
      await page.go("#/locks/");
      await page.sees("No locks are held.");

      await page.go("#/jobs/");
      await page.page.getByRole("link", { name: "Running jobs of orphans: 1 interrupted" }).click();
      await page.sees("Its worker has stopped. The next worker of this queue takes it over.");
      expect(await textOf(page)).not.toContain("Running");
    });
  });

  it("counts all jobs of a key before it cancels them, and searches errors on request", async () => {
    const queue = new WorkQueue(client, "payments");
    await Promise.all(numbered(254).map((_, n) => queue.add("", { key: "stripe", delayMs: n % 2 === 0 ? 0 : 3_600_000 })));
    await addDeadJobs(client, "payments", 3, () => "stripe is down");
    await use("jobs/?view=payments&find=stripe", async (page) => {
      await page.sees("20 jobs found so far. There may be more.");
      await unlock(page);
      await page.button("Cancel all jobs of this key");
      await page.sees("Cancel 254 jobs of the key stripe?");
      await page.press("Escape");
      await page.button("Search the errors of dead jobs");
      await page.sees("3 jobs found.");
      await queue.retry("job-000001");
      await page.sees("2 jobs found.");
      expect(await textOf(page)).not.toContain("job-000001");
    });
  });

  it("reports a lost response, another client's resume, and a mistyped queue", async () => {
    await addDeadJobs(client, "video", 1);
    await use("jobs/?view=video", async (page) => {
      await unlock(page);
      await confirm(page, "Pause");
      await page.sees("Paused video.");
      await new WorkQueue(client, "video").resume();
      await isGone(page.page.getByText("Paused video."));

      await page.page.route("**/kv/txn", (route) => route.fetch().then(() => route.abort()));
      await confirm(page, "Retry job-000000");
      await page.sees("Connection failed.");
      await submit(page);
      await page.sees("probably by your previous attempt");

      await page.go("#/jobs/?view=vidoe");
      await page.sees("No queue of this name has any keys.");
      expect(await page.page.getByRole("button", { name: "Pause" }).count()).toBe(0);
    });
  });

  it("leads to a failing schedule's namespace, and pages its queues with their counts in view", async () => {
    const names = ["0".repeat(200), ...numbered(200).map((n) => `q${n}`)];
    await putAll(
      client,
      names.map((name) => `shop/holdfast/queues/${name}/suspended`),
      1,
    );
    await client.put("shop/holdfast/schedules/nightly/last-failure", "{}");
    await use("jobs/", async (page) => {
      await page.page.getByRole("link", { name: "1 schedule failing" }).click();
      await page.sees(region(page, "Schedules").getByText("nightly"));
      const queues = region(page, "Work queues");
      await page.sees(queues.getByText("This page shows 200."));
      expect(await queues.locator(".scrolls").evaluate((box) => box.scrollWidth - box.clientWidth)).toBe(0);
      await button(queues, "Next").click();
      await page.sees(queues.getByText("q199"));
    });
  });
});

describe("all four pages", { timeout: 300_000 }, () => {
  it("offer no timeline, because they show the present", async () => {
    await use("keys/?at=1", async (page) => {
      await page.sees(page.page.getByRole("slider"));
      for (const name of ["Locks", "Jobs", "Cluster", "Storage"]) {
        await page.page.getByRole("navigation").getByRole("link", { name }).click();
        await page.sees(page.page.locator("nav [aria-current]", { hasText: name }));
        expect(await page.page.locator(".clock, .slider, .past").count()).toBe(0);
      }
    });
  });

  it("call no list empty when its call fails", async () => {
    await use("access/", async (page) => {
      await page.page.route(/api\/(locks|leases|jobs|queue|job|keyJobs|storage)$/, (route) => route.abort());
      const failures = { "locks/deploy": 3, "jobs/": 2, "jobs/?view=a&job=b": 2, "jobs/?view=b&find=c": 2, "storage/": 1 };
      for (const [place, lists] of Object.entries(failures)) {
        await page.go(`#/${place}`);
        await eventually(place, async () => (await textOf(page)).split("Connection failed.").length === lists + 1, 60_000);
        expect(await textOf(page)).not.toMatch(/\bNo (locks|leases|schedules|work|dead|job|queue)|not held|never existed/);
      }
    });
  });

  it("tell a restricted user that they show a part", async () => {
    await using own = await memberWithConsole();
    await using session = await openSession(own.client);
    await session.mutex("payroll").lock();
    await putAll(own.client, ["team/a", "payroll-data/a", "holdfast/queues/payroll/suspended", "holdfast/queues/mails/suspended"], 1000);
    await own.client.put(`${LIMITS_FOLDER}payroll-data/`, '{"keys":4}');
    await addUser(own.client, "ann", "READ", "team/");
    await own.client.auth.grantPermission("ann", { type: "READ", key: "holdfast/queues/mails/", prefix: true });
    await addUser(own.client, "root");
    await own.client.auth.enable();
    const work: Work = async (page) => {
      await page.page.locator("input[autocomplete=username]").fill("ann");
      await page.page.locator("input[type=password]").fill("pw");
      await page.press("Enter");
      await page.sees("The holder is unknown");
      const none = page.page.getByText("None among the keys that your roles allow you to read.");
      // For the locks and for the leases.
      for (const list of [0, 1]) await page.sees(none.nth(list));
      for (const [place, visible] of Object.entries({ jobs: "mails", storage: "team/" })) {
        await page.go(`#/${place}/`);
        await page.sees(page.page.getByRole("link", { name: visible, exact: true }));
        await page.sees("Limited to the keys that your roles allow you to read.");
        expect(await textOf(page)).not.toMatch(/payroll|No schedules/);
      }
    };
    await use("locks/payroll", work, own);
  });
});

describe("Cluster", { timeout: 300_000 }, () => {
  it("finishes a download after a double click and on another page, and reports a cancelled one", async () => {
    await use("cluster/", async (page) => {
      const gate = new EventTarget();
      await page.page.route("**/maintenance/snapshot", (route) => once(gate, "open").then(() => route.continue()));
      const [requested, downloaded] = [page.page.waitForRequest(/snapshot$/), page.page.waitForEvent("download")];
      await page.page.getByRole("button", { name: "Download" }).dblclick();
      await requested;
      await page.go("#/locks/");
      await page.sees("Locks and elections");
      await page.sees("Downloading the snapshot");
      gate.dispatchEvent(new Event("open"));
      expect((await downloaded).suggestedFilename()).toMatch(/^backup-/);
      await page.go("#/cluster/");
      await page.page.getByRole("button", { name: "Download" }).click();
      await page.page.getByRole("button", { name: "Cancel" }).click();
      await page.sees("The snapshot download was cancelled.");
    });
  });

  it("names the members that are down when no user can sign in, and warns of old data", async () => {
    const cluster = await startCluster(["a", "b", "c"], { console: "on", listenClientUrls: "http://127.0.0.1:0", bcryptCost: 4 });
    onTestFinished(() => cluster.close());
    const survivor = cluster.member("a");
    await addUser(survivor.client, "root");
    await survivor.client.auth.enable();
    await Promise.all(["b", "c"].map((name) => cluster.stop(name)));
    const work: Work = async (page) => {
      await page.sees(page.page.getByRole("dialog").getByText(/a cannot reach: (b, c|c, b)\./));
      for (const place of ["locks", "jobs", "storage"]) {
        await page.go(`#/${place}/`);
        await page.sees(page.page.locator(`[aria-current=page][href="#/${place}/"]`));
        await page.sees("local data, which may be out of date");
      }
    };
    await use("cluster/", work, survivor);
  });

  it("offers a single-node app commands that work, and options instead of flags", async () => {
    const dataDir = mkdtempSync(join(tmpdir(), "holdfast-advice-"));
    using _removed = { [Symbol.dispose]: () => rmSync(dataDir, { recursive: true, force: true }) };
    await using member = await joinCluster({ dataDir });
    const app = createServer(consoleHandler(member, { authorize: () => true })).listen(0, "127.0.0.1");
    onTestFinished(() => void app.close().closeAllConnections());
    await once(app, "listening");
    await ConsolePage.use(browser, `http://127.0.0.1:${(app.address() as AddressInfo).port}/holdfast/console/#/cluster/`, async (page) => {
      await page.sees("With the option backupUrl");
      expect(await textOf(page)).not.toMatch(/CLIENT_URL|member add|--autopilot/);
      const [, ...words] = String(await page.page.getByText(/^holdfastctl .* doctor$/).textContent()).split(" ");
      const { stdout } = await promisify(execFile)(process.execPath, ["dist/cli/etcdctl.js", ...words]);
      expect(stdout).toContain("healthy");
    });
  });
});

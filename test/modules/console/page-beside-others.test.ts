/**
 * The console of a cluster, in a real browser: members that come and go, compactions under an open
 * slider, certificates. Run with everything; one member alone is tried more often.
 */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Browser } from "playwright-core";
import { afterAll, beforeAll, beforeEach, describe, expect, it } from "vitest";
import { op } from "../../../src/client/index.ts";
import { startTestCluster, type TestCluster } from "../../../src/testing/index.ts";
import { prepareBuild } from "../../support/built.ts";
import { TestAuthority } from "../../support/certificates.ts";
import { CHROMIUM } from "../../support/chromium.ts";
import { secureMember } from "../tls/support.ts";
import { proxyBelow } from "./below-path.ts";
import { ConsolePage, launch } from "./browser.ts";
import { memberWithUsers } from "./users.ts";

const TRASH = 10_000;

let browser: Browser;

beforeAll(async () => {
  if (CHROMIUM === undefined) return;
  prepareBuild();
  browser = await launch();
}, 600_000);

afterAll(() => browser?.close());

describe("the console's page", { timeout: 300_000 }, () => {
  beforeEach(({ skip }) => {
    skip(CHROMIUM === undefined, "no chromium is on the PATH, and CHROMIUM names none");
  });

  describe("with a cluster of three", () => {
    let cluster: TestCluster;
    let leader: string;
    const consoleOf = (name: string): string => `${cluster.member(name).clientUrls[0]}/console/`;

    beforeAll(async () => {
      if (CHROMIUM === undefined) return;
      cluster = await startTestCluster({ listen: true, config: { console: "on" } });
      leader = await cluster.leader();
    });
    afterAll(() => cluster?.close());

    it("shows the leader, transfers leadership, and explains the effect of a dead member", async () => {
      const [heir = "", other = ""] = cluster.names.filter((name) => name !== leader);
      await ConsolePage.use(browser, `${consoleOf(leader)}#/cluster/`, async (page) => {
        await page.sees(`Cluster healthy: 3 members, leader ${leader}`);
        await page.button(`Transfer leadership to ${heir}`);
        await page.press("Enter");
        await page.sees(page.page.getByRole("dialog", { name: `Transfer leadership to ${heir}?` }));
        await page.press("Enter");
        await page.sees(`Cluster healthy: 3 members, leader ${heir}`);
        await cluster.stop(other);
        await page.sees(`${other} is unreachable`);
        await page.sees("One more failure will lose the quorum");
        await page.go("#/keys/");
        await page.sees(page.page.getByRole("banner").getByText("1 of 3 members down"));
        await page.go("#/cluster/");
        await cluster.start(other);
        await page.sees(`Cluster healthy: 3 members, leader ${heir}`);
      });
    });

    it("keeps what is typed while the leader is gone, and saves it afterwards", async () => {
      await cluster.client.put("config/color", "green");
      const old = await cluster.leader();
      const asked = cluster.names.find((name) => name !== old) ?? "";
      await ConsolePage.use(browser, `${consoleOf(asked)}#/keys/?key=config/color`, async (page) => {
        await page.sees(page.page.getByRole("button", { name: "Edit", exact: true }));
        await page.press("e");
        await page.sees("Unlock editing?");
        await page.press("Enter");
        await page.tabTo(page.page.getByRole("textbox", { name: "New value" }));
        await page.press("Control+a");
        await page.type("blue");
        await cluster.stop(old);
        await page.press("Control+s");
        await page.sees("1 line added, 1 line removed");
        await cluster.leader();
        await page.press("Enter");
        await page.sees("config/color updated");
        expect((await cluster.client.get("config/color"))?.value).toBe("blue");
      });
      await cluster.start(old);
    });

    it("follows changes again when its member is back, and shows those that it has missed", async () => {
      const asked = cluster.names[0] ?? "";
      await cluster.client.put("again/before", "");
      // It comes back on another port.
      let place = consoleOf(asked);
      await using proxy = await proxyBelow("/", () => place);
      await ConsolePage.use(browser, `${proxy.url}console/#/keys/again/`, async (page) => {
        const row = (name: string) => page.sees(page.page.getByRole("row", { name: new RegExp(`^${name} `) }));
        await row("before");
        await cluster.stop(asked);
        await page.sees("this member cannot be reached");
        await cluster.member(await cluster.leader()).client.put("again/meanwhile", "");
        await cluster.start(asked);
        place = consoleOf(asked);
        await row("meanwhile");
        await cluster.client.put("again/after", "");
        await row("after");
      });
    });

    it("says so when the moment that is looked at has been compacted", async () => {
      await cluster.client.put("past/a", "first");
      const then = await cluster.client.revision();
      await cluster.client.put("past/a", "second");
      await ConsolePage.use(browser, `${consoleOf(await cluster.leader())}#/keys/past/?at=${then}&key=past/a`, async (page) => {
        await page.sees("first");
        await cluster.client.compact(await cluster.client.revision());
        await page.go(`#/keys/past/?at=${then}`);
        await page.sees(/compacted/);
        await page.button("Back to now");
        await page.go("#/keys/past/?key=past/a");
        await page.sees("second");
      });
    });

    it("puts a deleted folder of ten thousand keys back in one step", async () => {
      const names = Array.from({ length: TRASH }, (_, i) => `trash/${i}`);
      for (let at = 0; at < TRASH; at += 100) {
        const some = names.slice(at, at + 100);
        await cluster.client
          .txn()
          .do(...some.map((name) => op.put(name, `value of ${name}`)))
          .commit();
      }
      await cluster.client.delete("trash/", { prefix: true });
      await ConsolePage.use(browser, `${consoleOf(await cluster.leader())}#/keys/trash/`, async (page) => {
        await page.button("Deleted keys");
        await page.button("Restore all");
        await page.sees("Unlock editing?");
        await page.press("Enter");
        await page.sees("Restore all deleted keys under trash/?");
        await page.press("Enter");
        await page.sees("10,000 keys restored");
      });
      const { kvs } = await cluster.client.range("trash/", { prefix: true });
      expect(kvs.filter(({ key, value }) => value === `value of ${key}`)).toHaveLength(TRASH);
    });
  });

  it("warns of a certificate that is about to expire, until it is replaced", async () => {
    const authority = new TestAuthority();
    const place = mkdtempSync(join(tmpdir(), "holdfast-console-"));
    const files = { certFile: join(place, "server.crt"), keyFile: join(place, "server.key") };
    const issue = (hours: number): void => {
      const { cert, key } = authority.issue({ from: -1000, to: hours });
      writeFileSync(files.certFile, cert);
      writeFileSync(files.keyFile, key);
    };
    try {
      issue(72.5);
      await using member = await secureMember({ ...files, console: "on" });
      const work = async (page: ConsolePage): Promise<void> => {
        await page.sees("The certificate of secure (--cert-file) expires in 3 d.");
        issue(2000);
        await page.sees("Cluster healthy: single member");
      };
      await ConsolePage.use(browser, `${member.url}/console/#/cluster/`, work, { ignoreHTTPSErrors: true });
    } finally {
      rmSync(place, { recursive: true, force: true });
    }
  });

  it("takes the user name from a client certificate", async () => {
    const authority = new TestAuthority();
    await using member = await memberWithUsers(authority);
    const anna = authority.issue({ commonName: "anna" });
    const origin = new URL(member.url).origin;
    const clientCertificates = [{ origin, cert: Buffer.from(anna.cert), key: Buffer.from(anna.key) }];
    const work = async (page: ConsolePage): Promise<void> => {
      await page.sees("Signed in as anna");
      await page.sees("Read and write all keys under");
    };
    await ConsolePage.use(browser, `${member.url}/console/#/access/`, work, { clientCertificates, ignoreHTTPSErrors: true });
  });
});

/** The console as it is deployed: on a store that is weeks old, and mounted over HTTPS. */
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer } from "node:https";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, expect, it, onTestFinished } from "vitest";
import { systemDisk } from "../../../src/base/system/disk.ts";
import { RevisionTimes } from "../../../src/console/server/recorder/revision-times.ts";
import { CONSOLE_HEADER } from "../../../src/console/ui/contract.ts";
import { joinCluster, startEtcd } from "../../../src/index.ts";
import { consoleHandler } from "../../../src/mount/index.ts";
import { writeSnapshotFile } from "../../../src/storage/wal/index.ts";
import { TestAuthority } from "../../support/certificates.ts";
import { eventually } from "../../support/waiting.ts";
import { ConsolePage } from "./browser.ts";
import { button, sharedConsole, unlock } from "./shared-console.ts";

const WEEK_MS = 7 * 24 * 3_600_000;

function temporaryDirectory(): string {
  const path = mkdtempSync(join(tmpdir(), "holdfast-console-"));
  onTestFinished(() => rmSync(path, { recursive: true }));
  return path;
}

describe("a deployed console", { timeout: 300_000 }, () => {
  const shared = sharedConsole();

  it("shows the date of changes that are weeks old", async () => {
    const dataDir = temporaryDirectory();
    const start = async () => {
      const member = await startEtcd({ dataDir, listenClientUrls: "http://127.0.0.1:0", listenPeerUrls: [], console: "on" });
      await member.ready;
      return member;
    };
    {
      await using member = await start();
      for (const value of ["2", "3", "4"]) await member.client.put("old", value);
    }
    // The file of a member that has run for weeks, with one write in each.
    const writtenAt = (revision: number): number => new Date().setUTCHours(12, 0, 0, 0) - (6 - revision) * WEEK_MS;
    const written = [2, 3, 4].map(writtenAt);
    const recorded = new RevisionTimes();
    for (const [at, time] of written.entries()) {
      recorded.note(at + 1, time - 1000);
      recorded.note(at + 2, time);
    }
    const deltas = (list: readonly number[]): number[] => list.map((one, at) => one - (list[at - 1] ?? 0));
    const image = { revisions: deltas(recorded.image.revisions), times: deltas(recorded.image.times) };
    await writeSnapshotFile(systemDisk(), join(dataDir, "member"), "revision-times", Buffer.from(JSON.stringify(image)));

    await using member = await start();
    const url = `${member.clientUrls[0]}/console/`;
    const request = { method: "POST", headers: { "content-type": "application/json", [CONSOLE_HEADER]: "1" }, body: "{}" };
    await eventually("the file is loaded", async () => "newest" in Object(await (await fetch(`${url}api/times`, request)).json()));
    const dates = written.map((time) => new RegExp(`\\b${new Date(time).getUTCDate()} [A-Z][a-z]+ 12:00:00`));
    const work = async (page: ConsolePage): Promise<void> => {
      for (const date of dates) await page.sees(page.page.getByRole("region", { name: "History" }).getByText(date));
      await page.go("#/changes/?at=3");
      await page.sees(page.page.locator(".slider output").getByText(dates[1] as RegExp));
      await page.sees(page.page.locator(".groups").getByText(dates[0] as RegExp));
    };
    await ConsolePage.use(shared.browser, `${url}#/keys/?key=old`, work, { timezoneId: "UTC" });
  });

  it("edits, undoes and shows changes when mounted over HTTPS in a cluster with a secret", async () => {
    const secret = randomBytes(32).toString("base64");
    await using member = await joinCluster({ dataDir: temporaryDirectory(), secret, listenClientUrls: "http://127.0.0.1:0" });
    await member.client.put("app/a", "first");
    const server = createServer(new TestAuthority().issue(), consoleHandler(member, { password: "pw" })).listen(0, "127.0.0.1");
    onTestFinished(() => void server.close().closeAllConnections());
    await once(server, "listening");
    const url = `https://127.0.0.1:${(server.address() as AddressInfo).port}/holdfast/console/#/keys/app/?key=app/a`;
    const work = async (page: ConsolePage): Promise<void> => {
      await unlock(page);
      await button(page, "Edit").click();
      await page.page.getByRole("textbox", { name: "New value" }).fill("second");
      await page.press("Control+s");
      await button(page, "Save").click();
      await page.sees("app/a updated");
      expect((await member.client.get("app/a"))?.value).toBe("second");
      await button(page, "Undo u").click();
      await page.sees(/^Undone$/);
      expect((await member.client.get("app/a"))?.value).toBe("first");
      await member.client.put("app/b", "");
      await page.sees(page.page.getByRole("row", { name: /^b / }));
    };
    await ConsolePage.use(shared.browser, url, work, { ignoreHTTPSErrors: true, httpCredentials: { username: "ops", password: "pw" } });
  });
});

/** A browser for a test file, and steps that several of the console's pages share. */
import type { Browser, Locator } from "playwright-core";
import { afterAll, beforeAll, beforeEach, expect } from "vitest";
import type { EtcdServer } from "../../../src/index.ts";
import { prepareBuild } from "../../support/built.ts";
import { CHROMIUM } from "../../support/chromium.ts";
import { ConsolePage, launch } from "./browser.ts";

type Use = (member: EtcdServer, place: string, work: (page: ConsolePage) => Promise<void>) => Promise<void>;

/** Registers the file's hooks. The result opens a member's console at `#/place`. */
export function withBrowser(): Use {
  let browser: Browser;
  beforeAll(async () => {
    if (CHROMIUM === undefined) return;
    prepareBuild();
    browser = await launch();
  }, 600_000);
  afterAll(() => browser?.close());
  beforeEach(({ skip }) => skip(CHROMIUM === undefined, "no chromium is on the PATH, and CHROMIUM names none"));
  return (member, place, work) => ConsolePage.use(browser, `${member.clientUrls[0]}/console/#/${place}`, work);
}

export const textOf = ({ page }: ConsolePage): Promise<string> => page.locator("main").ariaSnapshot();
export const unlock = ({ page }: ConsolePage): Promise<void> => page.getByRole("button", { name: "Editing locked" }).click();
export const isGone = (what: Locator): Promise<void> => what.waitFor({ state: "detached" });

/** Clicks a button, and confirms its dialog. */
export async function confirm({ page }: ConsolePage, name: string): Promise<void> {
  await page.getByRole("button", { name }).click();
  await page.getByRole("dialog").locator("[type=submit]").click();
}

/** For a user of `addUser`. */
export async function signIn({ page }: ConsolePage, name: string): Promise<void> {
  await page.locator("input[autocomplete=username]").fill(name);
  await page.locator("input[type=password]").fill("pw");
  await page.keyboard.press("Enter");
  await isGone(page.getByRole("dialog"));
}

export async function raiseNoSpace({ clientUrls }: EtcdServer): Promise<void> {
  const post = (path: string, body: object) =>
    fetch(`${clientUrls[0]}/v3/maintenance/${path}`, { method: "POST", body: JSON.stringify(body) });
  const { header } = (await (await post("status", {})).json()) as { header: { member_id: string } };
  expect((await post("alarm", { action: "ACTIVATE", alarm: "NOSPACE", memberID: header.member_id })).status).toBe(200);
}

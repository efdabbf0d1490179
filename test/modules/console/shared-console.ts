/** One browser and one member for all tests of a file, and what those tests do with them. */
import type { Browser, Locator } from "playwright-core";
import { afterAll, beforeAll, beforeEach } from "vitest";
import { type EtcdClient, op } from "../../../src/client/index.ts";
import type { EtcdServer } from "../../../src/index.ts";
import { prepareBuild } from "../../support/built.ts";
import { CHROMIUM } from "../../support/chromium.ts";
import { ConsolePage, launch } from "./browser.ts";
import { memberWithConsole } from "./queue-support.ts";

const PUTS_PER_TXN = 100;

export interface SharedConsole {
  readonly browser: Browser;
  readonly client: EtcdClient;
  /** Opens `place`, which is a fragment, in a new tab. */
  use(place: string, work: (page: ConsolePage) => Promise<void>, member?: EtcdServer): Promise<void>;
}

/** Call it inside `describe`. Skips the tests if there is no Chromium. */
export function sharedConsole(): SharedConsole {
  let browser: Browser;
  let own: EtcdServer;
  beforeAll(async () => {
    if (CHROMIUM === undefined) return;
    prepareBuild();
    [browser, own] = await Promise.all([launch(), memberWithConsole()]);
    // An empty store would show the welcome page.
    await own.client.put("~", "");
  }, 600_000);
  beforeEach(({ skip }) => skip(CHROMIUM === undefined, "no chromium is on the PATH, and CHROMIUM names none"));
  afterAll(async () => {
    await browser?.close();
    await own?.close();
  });
  return {
    get browser() {
      return browser;
    },
    get client() {
      return own.client;
    },
    use: (place, work, member = own) => ConsolePage.use(browser, `${member.clientUrls[0]}/console/${place}`, work),
  };
}

export const button = ({ page }: ConsolePage, name: string): Locator => page.getByRole("button", { name, exact: true });

export const unlock = (page: ConsolePage): Promise<void> => button(page, "Editing locked").click();

export async function deleteFolder(page: ConsolePage, prefix: string): Promise<void> {
  await button(page, "Delete folder").click();
  await page.page.getByRole("textbox", { name: `Type ${prefix}` }).fill(prefix);
  await page.page.getByRole("button", { name: /^Delete [\d,]+ keys?$/ }).click();
}

export async function putAll(client: EtcdClient, keys: readonly string[], value = "v"): Promise<void> {
  for (let at = 0; at < keys.length; at += PUTS_PER_TXN) {
    const puts = keys.slice(at, at + PUTS_PER_TXN).map((key) => op.put(key, value));
    await client
      .txn()
      .do(...puts)
      .commit();
  }
}

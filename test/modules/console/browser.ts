/**
 * The console's page in a real Chromium, used with the keyboard alone. Whatever breaks its policy,
 * calls another host or throws is kept, for the test to look at.
 */
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import type { AxeResults } from "axe-core";
import { type Browser, type BrowserContext, type BrowserContextOptions, chromium, type Locator, type Page } from "playwright-core";
import { expect } from "vitest";
import { CHROMIUM } from "../../support/chromium.ts";

declare const document: { readonly activeElement: unknown };
declare const location: { hash: string };

/** On however busy a machine: only what never comes should meet it. */
const DEADLINE_MS = 120_000;
/** More stops than any page has. */
const STOPS_MAX = 400;

export async function launch(...flags: readonly string[]): Promise<Browser> {
  return chromium.launch({
    executablePath: CHROMIUM as string,
    timeout: DEADLINE_MS,
    // It does not start as root otherwise. Everybody else keeps its protection.
    args: [
      "--disable-quic",
      "--disable-gpu",
      "--disable-software-rasterizer",
      ...(process.getuid?.() === 0 ? ["--no-sandbox"] : []),
      ...flags,
    ],
  });
}

export class ConsolePage implements AsyncDisposable {
  readonly page: Page;
  readonly #context: BrowserContext;
  /** Must stay empty. */
  readonly faults: string[] = [];
  /** The names of the console's calls that were made. */
  readonly calls: string[] = [];

  private constructor(context: BrowserContext, page: Page, origin: string) {
    this.#context = context;
    this.page = page;
    page.on("pageerror", (error) => this.faults.push(`threw: ${error.message}`));
    page.on("dialog", (dialog) => {
      this.faults.push(`a script of the store's ran: ${dialog.message()}`);
      void dialog.dismiss();
    });
    page.on("console", (message) => {
      if (/Content Security Policy|Trusted/i.test(message.text())) this.faults.push(message.text());
    });
    page.on("request", (request) => {
      const to = new URL(request.url());
      if (to.origin !== origin && !/^(blob|data):/.test(to.protocol)) this.faults.push(`asked ${to.origin}`);
      if (request.method() === "POST") this.calls.push(to.pathname.replace(/^.*?\/api\//, ""));
    });
    page.on("websocket", (socket) => this.faults.push(`opened ${socket.url()}`));
  }

  /** `url` is that of the console, with or without a fragment. */
  static async open(browser: Browser, url: string, options: BrowserContextOptions = {}): Promise<ConsolePage> {
    const context = await browser.newContext({ viewport: { width: 1440, height: 900 }, reducedMotion: "reduce", ...options });
    const page = await context.newPage();
    page.setDefaultTimeout(DEADLINE_MS);
    const opened = new ConsolePage(context, page, new URL(url).origin);
    await page.goto(url);
    return opened;
  }

  /** Opens it for `work`, and demands in the end that nothing went wrong behind the scenes. */
  static async use(
    browser: Browser,
    url: string,
    work: (page: ConsolePage) => Promise<void>,
    options?: BrowserContextOptions,
  ): Promise<void> {
    await using page = await ConsolePage.open(browser, url, options);
    try {
      await work(page);
    } catch (error) {
      const seen = (await page.page.locator("body").ariaSnapshot()).slice(0, 3000);
      throw new Error(`${(error as Error).message}\nThe page shows:\n${seen}`, { cause: error });
    }
    expect(page.faults).toEqual([]);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#context.close();
  }

  /** Waits until it can be seen. */
  async sees(what: string | RegExp | Locator): Promise<void> {
    const locator = typeof what === "object" && "waitFor" in what ? what : this.page.getByText(what);
    await locator.first().waitFor({ state: "visible" });
  }

  async press(...keys: string[]): Promise<void> {
    for (const key of keys) await this.page.keyboard.press(key);
  }

  async type(text: string): Promise<void> {
    await this.page.keyboard.insertText(text);
  }

  /** Goes there as somebody without a mouse does: stop by stop. */
  async tabTo(target: Locator): Promise<void> {
    await target.first().waitFor({ state: "visible" });
    for (let stop = 0; stop < STOPS_MAX; stop++) {
      if (await target.first().evaluate((element) => element === document.activeElement)) return;
      await this.press("Tab");
    }
    throw new Error(`the keyboard does not reach ${String(target)}`);
  }

  async button(name: string | RegExp): Promise<void> {
    await this.tabTo(this.page.getByRole("button", { name }));
    await this.press("Enter");
  }

  /** The serious accessibility violations that axe finds. */
  async violations(): Promise<unknown[]> {
    // Not as an element of the page, which would refuse it.
    if (await this.page.evaluate("globalThis.axe === undefined"))
      await this.page.evaluate(readFileSync(createRequire(import.meta.url).resolve("axe-core/axe.min.js"), "utf8"));
    const { violations } = (await this.page.evaluate("axe.run(document, { resultTypes: ['violations'] })")) as AxeResults;
    const serious = violations.filter(({ impact }) => impact === "serious" || impact === "critical");
    return serious.map(({ id, nodes }) => [id, nodes.map(({ html }) => html.slice(0, 200))]);
  }

  /** Another place of the same page, as from a bookmark. */
  async go(fragment: string): Promise<void> {
    await this.page.evaluate((next) => {
      location.hash = next;
    }, fragment);
  }
}

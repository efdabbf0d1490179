/** People who use the console while the member has other work. */
import { type ChildProcess, fork, spawnSync } from "node:child_process";
import { fileURLToPath } from "node:url";
import type { Browser, BrowserContext, Page } from "playwright-core";
import type { VisitorsJob, VisitorsResult } from "./visitors-process.ts";

export const LOOKS = ["#/keys/", "#/changes/", "#/storage/", "#/cluster/", "#/locks/"];
/** Who of them searches. */
export const SEARCHING = 0;

/** Somebody with a browser. */
export class Person {
  readonly #context: BrowserContext;
  readonly page: Page;
  readonly #who: number;

  private constructor(context: BrowserContext, page: Page, who: number) {
    this.#context = context;
    this.page = page;
    this.#who = who;
  }

  static async come(browser: Browser, who: number): Promise<Person> {
    const context = await browser.newContext();
    return new Person(context, await context.newPage(), who);
  }

  /**
   * Looks at something else, or searches for it, every `lookMs`. `opened` is called when the page
   * has been there for as long.
   */
  async browse(url: string, lookMs: number, signal: AbortSignal, opened?: () => void): Promise<void> {
    const { page } = this;
    await page.goto(url);
    if (opened !== undefined) await page.waitForTimeout(lookMs).then(opened);
    for (let turn = this.#who; !signal.aborted; turn += 1) {
      if (this.#who === SEARCHING) {
        await page.keyboard.press("/");
        await page.keyboard.insertText(`nothing ${turn}`);
      } else {
        await page.goto(`${url}${LOOKS[turn % LOOKS.length]}`);
      }
      await page.waitForTimeout(lookMs);
      if (this.#who === SEARCHING) await page.keyboard.press("Escape");
    }
  }

  async leave(): Promise<void> {
    await this.#context.close();
  }
}

const VISITORS = fileURLToPath(new URL("visitors-process.ts", import.meta.url));

/**
 * The same people without browsers, which need more of the machine than the member. One process for
 * all rounds: starting it takes two seconds of a processor.
 */
export class Visitors {
  readonly #child: ChildProcess = fork(VISITORS, [], { execArgv: ["--import", "tsx"] });

  /**
   * People have machines of their own. Here theirs is what the member and its clients leave over,
   * where the system has such a class of processes.
   */
  constructor() {
    this.#child.once("message", () => spawnSync("chrt", ["--idle", "--all-tasks", "--pid", "0", String(this.#child.pid)]));
  }

  come(job: VisitorsJob): Promise<VisitorsResult> {
    return new Promise((resolve) => {
      this.#child.once("message", (result: VisitorsResult) => resolve(result));
      this.#child.send(job);
    });
  }

  close(): void {
    this.#child.kill();
  }
}

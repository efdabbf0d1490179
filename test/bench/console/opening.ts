/** How soon somebody who opens the console sees something, and how soon the folders. */
import type { Browser } from "playwright-core";
import { median } from "../run/samples.ts";

interface Opening {
  readonly paintMs: number;
  readonly foldersMs: number;
}

/**
 * Runs in the page, as text: whatever compiles this file must not touch it. Both are the browser's
 * own times.
 */
const WATCH = `new MutationObserver((_, observer) => {
  if (document.querySelectorAll("[role=treeitem]").length < 2) return;
  observer.disconnect();
  globalThis.foldersMs = performance.now();
}).observe(document, { childList: true, subtree: true })`;

async function open(browser: Browser, url: string, hasFolders: boolean): Promise<Opening> {
  const context = await browser.newContext();
  const page = await context.newPage();
  await page.addInitScript(WATCH);
  await page.goto(url, { waitUntil: "commit" });
  await page.waitForFunction(
    (folders) => performance.getEntriesByName("first-contentful-paint").length > 0 && (!folders || "foldersMs" in globalThis),
    hasFolders,
  );
  const times = await page.evaluate(() => ({
    paintMs: performance.getEntriesByName("first-contentful-paint")[0]?.startTime ?? 0,
    foldersMs: (globalThis as { foldersMs?: number }).foldersMs ?? 0,
  }));
  await context.close();
  return times;
}

/**
 * Medians. `bareMs` is the first paint of a line of text from the same port: what is the browser's
 * own, and the machine's.
 */
export async function opening(browser: Browser, member: string, rounds: number): Promise<Opening & { readonly bareMs: number }> {
  const [bare, openings]: [number[], Opening[]] = [[], []];
  for (let round = 0; round < rounds; round += 1) {
    bare.push((await open(browser, `${member}/version`, false)).paintMs);
    openings.push(await open(browser, `${member}/console/`, true));
  }
  return {
    bareMs: median(bare),
    paintMs: median(openings.map(({ paintMs }) => paintMs)),
    foldersMs: median(openings.map(({ foldersMs }) => foldersMs)),
  };
}

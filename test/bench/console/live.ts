/** The list of keys while very many of them change. */
import type { Browser } from "playwright-core";

/** Runs in the page, as text. Counts frames, and notes the longest time without one. */
const WATCH = `(() => {
  const seen = { frames: 0, longestMs: 0, fromMs: performance.now() };
  let last = performance.now();
  const frame = (now) => {
    seen.frames += 1;
    seen.longestMs = Math.max(seen.longestMs, now - last);
    last = now;
    requestAnimationFrame(frame);
  };
  requestAnimationFrame(frame);
  globalThis.seen = seen;
})()`;
const TAKE = `({ perSecond: (globalThis.seen.frames * 1000) / (performance.now() - globalThis.seen.fromMs), longestMs: globalThis.seen.longestMs })`;

export interface LiveView {
  readonly framesPerSecond: number;
  readonly longestFrameMs: number;
  /** Changes that the page has counted, and that there were. */
  readonly counted: number;
  readonly written: number;
}

/** `write` changes very many keys. */
export async function liveView(browser: Browser, member: string, write: () => Promise<void>): Promise<LiveView> {
  const context = await browser.newContext();
  const page = await context.newPage();
  await page.goto(`${member}/console/`);
  await page.getByRole("grid").getByRole("row").nth(2).waitFor();
  const button = page.getByRole("button", { name: /^Live/ });
  const counted = async (): Promise<number> => Number(((await button.textContent()) ?? "").replace(/\D/g, ""));
  // It watches when it has told of a change.
  while ((await counted()) === 0) await write();
  const revision = async (): Promise<number> => {
    const response = await fetch(`${member}/v3/maintenance/status`, { method: "POST", body: "{}" });
    return Number(((await response.json()) as { header: { revision: string } }).header.revision);
  };
  const settled = async (): Promise<number> => {
    for (let last = -1, now = await counted(); ; now = await counted()) {
      if (now === last) return now;
      last = now;
      await page.waitForTimeout(3000);
    }
  };
  const [countedBefore, before] = [await settled(), await revision()];
  await page.evaluate(WATCH);
  await write();
  const { perSecond, longestMs } = (await page.evaluate(TAKE)) as { perSecond: number; longestMs: number };
  const written = (await revision()) - before;
  const result = { framesPerSecond: perSecond, longestFrameMs: longestMs, counted: (await settled()) - countedBefore, written };
  await context.close();
  return result;
}

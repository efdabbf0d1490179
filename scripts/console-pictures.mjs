/**
 * `npm run gen -- screenshots` retakes the screenshots in docs/guides/console.md, on a three-member
 * cluster under a scripted load. It needs Chromium and the ports in cluster.config.json. It takes
 * two minutes, because members sample their metrics every five seconds.
 */
import { spawn } from "node:child_process";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { pathToFileURL } from "node:url";
import { tell } from "./lib/picture-story.mjs";
import { prepare, ROOT, SERVER } from "./lib/setup.mjs";

const TARGET = join(ROOT, "docs/guides/console");
const ENDPOINT = "http://127.0.0.1:2379";
const PAGE = `${ENDPOINT}/console/`;
const BEGIN = Date.parse("2026-03-16T09:12:00Z");
const SIZE = { width: 1200, height: 720 };
const QUALITY = 0.6;
/** Slightly longer than a member's sampling interval. */
const READING_MS = 5200;
const START_MS = 120_000;
const CONTENT_MS = 30_000;

/** Each screenshot's name, its route, a text that it must show, and the steps to perform first. */
const PICTURES = [
  ["keys", "#/keys/config/?key=config/checkout/limits", "/refund"],
  [
    "changes",
    "#/changes/",
    "/refund",
    (page) =>
      page
        .getByRole("button", { name: /updated.*checkout\/limits/ })
        .first()
        .click(),
  ],
  ["bin", "#/keys/offers/?view=bin", "spring/"],
  ["past", ({ revision }) => `#/keys/features/?key=features/new-basket&at=${revision}`, "on for 10 %"],
  ["locks", "#/locks/deploy/shop", "runner-21"],
  ["jobs", "#/jobs/?view=mails&job=receipt-7291", "550 mailbox unavailable"],
  ["cluster", "#/cluster/", JSON.parse(readFileSync(join(ROOT, "package.json"), "utf8")).version],
  ["storage", "#/storage/", "carts/"],
];

prepare();
const { chromium } = await import("playwright-core");
const { createClient } = await import(pathToFileURL(join(ROOT, "dist/client/index.js")).href);

// The recipes write times, so this process needs the same clock as the members.
process.env.PICTURE_CLOCK = String(BEGIN - Date.now());
await import("./lib/picture-clock.mjs");

const place = mkdtempSync(join(tmpdir(), "holdfast-pictures-"));
const cluster = spawn(process.execPath, [SERVER, "cluster", "--console", "on"], {
  cwd: place,
  stdio: ["ignore", "ignore", "inherit"],
  env: {
    ...process.env,
    NODE_OPTIONS: `--import=${pathToFileURL(join(ROOT, "scripts/lib/picture-clock.mjs")).href}`,
    TZ: "UTC",
  },
});
const ended = new Promise((resolve) => cluster.once("exit", resolve));

try {
  await untilServing();
  const client = createClient({ endpoints: [ENDPOINT] });
  const story = tell(client);
  const { value: steps } = await story.next();
  for (let step = 0; step < steps; step++) await Promise.all([story.next(), pause(READING_MS)]);
  const { value: marks } = await story.next();
  await take(marks);
  await Promise.all(marks.workers.map((worker) => worker.close()));
  client.close();
} finally {
  cluster.kill("SIGTERM");
  await ended;
  rmSync(place, { recursive: true, force: true });
}

async function untilServing() {
  const deadline = Date.now() + START_MS;
  const answers = () =>
    fetch(`${ENDPOINT}/health`).then(
      ({ ok }) => ok,
      () => false,
    );
  while (!(await answers())) {
    if (cluster.exitCode !== null || Date.now() > deadline) throw new Error("the cluster does not start");
    await pause(200);
  }
}

async function take(marks) {
  mkdirSync(TARGET, { recursive: true });
  const browser = await chromium.launch({
    executablePath: process.env.CHROMIUM ?? "/usr/bin/chromium",
    args: process.getuid?.() === 0 ? ["--no-sandbox"] : [],
  });
  const studio = await browser.newPage();
  for (const colorScheme of ["light", "dark"]) {
    const context = await browser.newContext({ viewport: SIZE, colorScheme, reducedMotion: "reduce", timezoneId: "UTC", locale: "en-GB" });
    const page = await context.newPage();
    for (const [name, fragment, text, prepareIt] of PICTURES) {
      await page.goto("about:blank");
      await page.goto(PAGE + (typeof fragment === "string" ? fragment : fragment(marks)));
      await prepareIt?.(page);
      await untilShown(page, name, text);
      await page.evaluate(() => document.activeElement?.blur());
      await pause(500);
      const png = (await page.screenshot()).toString("base64");
      const webp = await studio.evaluate(toWebp, { png, quality: QUALITY, ...SIZE });
      writeFileSync(join(TARGET, `${name}-${colorScheme}.webp`), Buffer.from(webp, "base64"));
    }
    await context.close();
  }
  await browser.close();
}

/** Fails unless the page has loaded, shows `text`, and reports a healthy cluster. */
async function untilShown(page, name, text) {
  const isComplete = (wanted) =>
    document.querySelector(".verdict.good") !== null &&
    document.querySelector("p.waiting") === null &&
    [document.body.textContent, ...Array.from(document.querySelectorAll("textarea"), ({ value }) => value)].join().includes(wanted);
  try {
    await page.waitForFunction(isComplete, text, { timeout: CONTENT_MS });
  } catch (cause) {
    const shown = await page.locator("body").textContent();
    await page.goto(`${PAGE}#/cluster/`);
    const findings = await page.locator(".problems").allInnerTexts();
    throw new Error(`the picture ${name} needs "${text}" and a healthy cluster, but shows:\n${shown}\n${findings}`, { cause });
  }
}

/** Runs in the browser. */
async function toWebp({ png, quality, width, height }) {
  const image = new Image();
  image.src = `data:image/png;base64,${png}`;
  await image.decode();
  const canvas = Object.assign(document.createElement("canvas"), { width, height });
  canvas.getContext("2d").drawImage(image, 0, 0);
  return canvas.toDataURL("image/webp", quality).split(",")[1];
}

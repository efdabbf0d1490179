/**
 * A real Chromium, found on the PATH or named by `CHROMIUM`, that opens one page of the test's own.
 */
import { spawn } from "node:child_process";
import { accessSync, constants, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { delimiter, join } from "node:path";

const NAMES = ["chromium", "chromium-browser", "google-chrome-stable", "google-chrome"];

/** Undefined where there is none. */
export const CHROMIUM: string | undefined = process.env.CHROMIUM ?? onPath();

function onPath(): string | undefined {
  const folders = (process.env.PATH ?? "").split(delimiter);
  return folders.flatMap((folder) => NAMES.map((name) => join(folder, name))).find(isProgram);
}

function isProgram(path: string): boolean {
  try {
    accessSync(path, constants.X_OK);
    return true;
  } catch {
    return false;
  }
}

/** Shows `url` until `close`. It looks nothing up and calls nobody else. */
export function openPage(url: string): { close(): Promise<void> } {
  const profile = mkdtempSync(join(tmpdir(), "holdfast-chromium-"));
  const flags = [
    "--headless",
    "--disable-gpu",
    "--disable-quic",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    `--user-data-dir=${profile}`,
    "--remote-debugging-port=0",
    // It does not start as root otherwise. Everybody else keeps its protection.
    ...(process.getuid?.() === 0 ? ["--no-sandbox"] : []),
  ];
  // A group of its own: a browser is many processes, of which some outlive the first.
  const browser = spawn(CHROMIUM as string, [...flags, url], { stdio: "ignore", detached: true });
  const gone = new Promise<void>((resolve) => browser.once("close", () => resolve()));
  return {
    async close() {
      if (browser.pid !== undefined) process.kill(-browser.pid, "SIGKILL");
      await gone;
      rmSync(profile, { recursive: true, force: true, maxRetries: 20, retryDelay: 50 });
    },
  };
}

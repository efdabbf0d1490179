/** `npm run suite -- rollouts [--only NAME,NAME] [--keep]`. docs/internals/testing.md describes it. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { NEWEST_RELEASE } from "../../released/releases.ts";
import { hasNamespaces } from "../machines.ts";
import { SCENARIOS } from "./scenarios.ts";

/** In a PID namespace, all replicas end with the scenario. */
const NAMESPACES = ["-rnm", "--pid", "--fork", "--kill-child", "--mount-proc"];
const RUN = [process.execPath, ...process.execArgv, fileURLToPath(new URL("scenario-run.ts", import.meta.url))];

const { only = "", keep } = parseArgs({ options: { only: { type: "string" }, keep: { type: "boolean" } } }).values;
const selected = Object.entries(SCENARIOS).filter(([name]) => only.split(",").some((part) => name.includes(part)));
if (selected.length === 0) throw new Error(`no scenario matches "${only}"; there are: ${Object.keys(SCENARIOS).join(", ")}`);
if (!hasNamespaces()) throw new Error("this suite needs unprivileged user namespaces, ip and nsenter");

const released = process.env.HOLDFAST_RELEASED;
const interrupted = new AbortController();
for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => interrupted.abort());
let passed = 0;
let failed = 0;
let skipped = 0;
for (const [name, { needsRelease }] of selected) {
  if (needsRelease && released === undefined) {
    console.log(`skip ${name}: HOLDFAST_RELEASED does not name a built checkout of ${NEWEST_RELEASE}`);
    skipped++;
    continue;
  }
  const directory = mkdtempSync(join(tmpdir(), `holdfast-${name}-`));
  const words = [...NAMESPACES, ...RUN, name, directory, resolve(released ?? "")];
  const [status] = await once(spawn("unshare", words, { stdio: "inherit", signal: interrupted.signal, killSignal: "SIGKILL" }), "exit");
  if (status === 0) passed++;
  else failed++;
  const isKept = status !== 0 || keep === true;
  console.log(`${status === 0 ? "ok  " : "FAIL"} ${name}${isKept ? `; the logs are in ${directory}` : ""}`);
  if (!isKept) rmSync(directory, { recursive: true });
}
console.log(`${passed} passed, ${failed} failed, ${skipped} skipped`);
process.exitCode = failed === 0 ? 0 : 1;

/** Runs the scenarios that the command line selects, each in namespaces of its own. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { RELEASED_CHECKOUT, RELEASED_MISSING } from "../../released/checkout.ts";
import { hasNamespaces } from "./machines.ts";

/** In a PID namespace, all replicas end with the scenario. */
const NAMESPACES = ["-rnm", "--pid", "--fork", "--kill-child", "--mount-proc"];

/** `script` gets the name of a scenario, a directory and the checkout of the newest release. */
export async function runSuite(scenarios: Readonly<Record<string, { readonly needsRelease?: boolean }>>, script: URL): Promise<void> {
  const { only = "", keep } = parseArgs({ options: { only: { type: "string" }, keep: { type: "boolean" } } }).values;
  const selected = Object.entries(scenarios).filter(([name]) => only.split(",").some((part) => name.includes(part)));
  if (selected.length === 0) throw new Error(`no scenario matches "${only}"; there are: ${Object.keys(scenarios).join(", ")}`);
  if (!hasNamespaces()) throw new Error("this suite needs unprivileged user namespaces, ip and nsenter");

  const interrupted = new AbortController();
  for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => interrupted.abort());
  let passed = 0;
  let failed = 0;
  let skipped = 0;
  for (const [name, { needsRelease }] of selected) {
    const released = needsRelease ? RELEASED_CHECKOUT : "";
    if (released === undefined) {
      console.log(`skip ${name}: ${RELEASED_MISSING}`);
      skipped++;
      continue;
    }
    const directory = mkdtempSync(join(tmpdir(), `holdfast-${name}-`));
    const words = [...NAMESPACES, process.execPath, ...process.execArgv, fileURLToPath(script), name, directory, resolve(released)];
    const [status] = await once(spawn("unshare", words, { stdio: "inherit", signal: interrupted.signal, killSignal: "SIGKILL" }), "exit");
    if (status === 0) passed++;
    else failed++;
    const isKept = status !== 0 || keep === true;
    console.log(`${status === 0 ? "ok  " : "FAIL"} ${name}${isKept ? `; the logs are in ${directory}` : ""}`);
    if (!isKept) rmSync(directory, { recursive: true });
  }
  console.log(`${passed} passed, ${failed} failed${skipped === 0 ? "" : `, ${skipped} skipped`}`);
  process.exitCode = failed === 0 ? 0 : 1;
}

/**
 * `npm run suite -- shipped [--only debian,compose,kubelet] [--kubernetes DIRECTORY]`: runs the
 * files of `npm run release` as an operator does. Each part gets a new guest.
 */
import assert from "node:assert/strict";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { ROOT } from "../../../support/built.ts";
import { startSystemdGuest } from "../systemd-guest.ts";
import type { Checks } from "./check.ts";
import { COMPOSE_FILE } from "./compose.ts";
import { DEBIAN } from "./debian.ts";
import { KUBELET } from "./kubelet.ts";

interface Part {
  readonly checks: Checks;
  /** By their paths in the guest. Undefined: the part is skipped. */
  readonly files: Readonly<Record<string, string>> | undefined;
  readonly countsInstructions?: boolean;
}

const { values } = parseArgs({
  options: {
    only: { type: "string", default: "debian,compose,kubelet" },
    kubernetes: { type: "string", default: process.env.HOLDFAST_KUBERNETES ?? "" },
  },
});
const { version } = JSON.parse(readFileSync(join(ROOT, "package.json"), "utf8"));
const IMAGE = `holdfast-${version}-oci.tar`;
const filesIn = (directory: string, ...names: string[]) => Object.fromEntries(names.map((name) => [name, join(directory, name)]));
const released = (...names: string[]) => filesIn(join(ROOT, "release"), ...names);

const PARTS: Readonly<Record<string, Part>> = {
  debian: { checks: DEBIAN, files: released(`holdfast_${version}_amd64.deb`) },
  compose: {
    checks: COMPOSE_FILE,
    files: { ...released(IMAGE, "holdfast-linux-x64"), ...filesIn(ROOT, "deploy/compose.yaml") },
    // In real time on a busy host, the TLS handshakes between the members time out without end.
    countsInstructions: true,
  },
  kubelet: {
    checks: KUBELET,
    files:
      values.kubernetes === ""
        ? undefined
        : { ...released(IMAGE, "etcd+strategic.yaml"), ...filesIn(values.kubernetes, "kubelet", "kubeadm") },
  },
};

const counts = { passed: 0, failed: 0, skipped: 0 };

async function runPart(name: string, { checks, files, ...options }: Part): Promise<void> {
  const entries = Object.entries(checks);
  if (files === undefined || process.arch !== "x64") {
    console.log(`${name}: skipped, because it needs ${files === undefined ? "--kubernetes" : "an x64 host"}`);
    counts.skipped += entries.length;
    return;
  }
  for (const path of Object.values(files)) assert(existsSync(path), `${path} does not exist; run npm run release first`);
  const guest = await startSystemdGuest(files, options);
  for (const [index, [title, check]] of entries.entries()) {
    const startMs = performance.now();
    try {
      await check(guest);
    } catch (error) {
      console.log(await guest.run("journalctl --no-pager --lines 80").catch(() => "the guest's journal is not available"));
      console.log(`${name}: FAILED: ${title}\n`, error);
      counts.failed += 1;
      counts.skipped += entries.length - index - 1;
      break;
    }
    console.log(`${name}: ${title} (${Math.round((performance.now() - startMs) / 1000)} s)`);
    counts.passed += 1;
  }
  await guest.stop();
}

// Only an exit ends the guest too.
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));

const selected = values.only
  .split(",")
  .map((name) => [name, PARTS[name] ?? assert.fail(`--only takes ${Object.keys(PARTS).join(", ")}, not "${name}"`)] as const);
for (const [name, part] of selected) await runPart(name, part);
console.log(`${counts.passed} passed, ${counts.failed} failed, ${counts.skipped} skipped`);
process.exitCode = counts.failed === 0 ? 0 : 1;

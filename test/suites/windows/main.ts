/** Runs the checks whose names contain the first argument. The last line is `N passed, N failed`. */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { CHECKS } from "./checks.ts";
import { toClose } from "./support.ts";

assert.equal(process.platform, "win32");
console.log(`Node ${process.version} for Windows`);
const counts = { passed: 0, failed: 0 };
for (const [name, check] of Object.entries(CHECKS).filter(([title]) => title.includes(process.argv[2] ?? ""))) {
  // The names of Windows users often have spaces and letters outside ASCII.
  const directory = mkdtempSync(join(tmpdir(), "holdfast Zoë 鍵-"));
  try {
    try {
      await check(directory);
    } finally {
      for (const close of toClose.splice(0).reverse()) await close();
    }
    // This fails on Windows if a handle was left open.
    rmSync(directory, { recursive: true });
    counts.passed += 1;
    console.log(`ok      ${name}`);
  } catch (error) {
    counts.failed += 1;
    console.log(`FAILED  ${name}\n`, error);
  }
}
console.log(`${counts.passed} passed, ${counts.failed} failed`);
process.exit(counts.failed === 0 && counts.passed > 0 ? 0 : 1);

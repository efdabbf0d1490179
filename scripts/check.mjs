/**
 * `npm run typecheck` and `npm run lint`. Each runs all its tools, even after a failure, and ends
 * with `N passed, N failed`. `npm run lint -- --write` also applies biome's fixes.
 */
import { join } from "node:path";
import { endLike, runNode } from "./lib/child.mjs";
import { prepareModules, ROOT } from "./lib/setup.mjs";

const [group, ...options] = process.argv.slice(2);
const tool = (path, ...args) => [join(ROOT, "node_modules", path), ...args];
const tsc = (project) => tool("typescript/bin/tsc", "--project", project, "--noEmit", ...options);

const GROUPS = {
  typecheck: {
    "sources and tests": tsc("tsconfig.json"),
    "pure modules, without Node's types": tsc("tsconfig.pure.json"),
    "client, with the browser's types": tsc("tsconfig.client.json"),
    console: tsc("src/console/ui/tsconfig.json"),
  },
  lint: {
    biome: tool("@biomejs/biome/bin/biome", "check", ...options, "."),
    knip: tool("knip/bin/knip.js", "--no-progress", "--treat-config-hints-as-errors"),
  },
};

prepareModules();
const checks = Object.entries(GROUPS[group]);
let failed = 0;
for (const [name, args] of checks) {
  const result = await runNode(args);
  if (result.signal !== null) endLike(result);
  if (result.code !== 0) failed += 1;
  console.log(`${result.code === 0 ? "ok" : "FAILED"}: ${name}`);
}
console.log(`${checks.length - failed} passed, ${failed} failed`);
process.exitCode = failed === 0 ? 0 : 1;

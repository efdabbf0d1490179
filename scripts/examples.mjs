/**
 * `npm run examples` runs every program in `examples/`, and ends with `N passed, N failed`. Each
 * checks its own results. `npm run examples -- lock` runs one.
 */
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { runNode } from "./lib/child.mjs";
import { chooseProgram, runBuilt, typescript } from "./lib/programs.mjs";
import { prepare, ROOT } from "./lib/setup.mjs";

const files = readdirSync(join(ROOT, "examples"))
  .filter((file) => file.endsWith(".ts"))
  .sort();
const examples = Object.fromEntries(
  files.map((file) => [file.slice(0, -".ts".length), { about: `examples/${file}`, args: typescript(`examples/${file}`) }]),
);

if (process.argv.length > 2) {
  const { args, options } = chooseProgram("examples", examples);
  await runBuilt([...args, ...options]);
} else {
  prepare();
  let failed = 0;
  for (const [name, { args }] of Object.entries(examples)) {
    console.log(`== ${name}`);
    const { code, signal } = await runNode(args);
    if (code === 0) continue;
    failed += 1;
    console.log(`${name} ended with ${signal ?? code}`);
  }
  console.log(`${files.length - failed} passed, ${failed} failed`);
  process.exitCode = failed === 0 ? 0 : 1;
}

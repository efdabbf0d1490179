/** Shared by the npm scripts that run one of several programs, such as `npm run bench -- start`. */
import { join } from "node:path";
import { endLike, runNode } from "./child.mjs";
import { prepare, ROOT } from "./setup.mjs";

/** Node's arguments for a TypeScript file, given by its path from the repository's root. */
export function typescript(file, ...args) {
  return [join(ROOT, file), ...args];
}

/** Builds if necessary, runs Node with `args`, and exits with its status. */
export async function runBuilt(args, options) {
  prepare();
  endLike(await runNode(args, options));
}

/**
 * Returns the entry of `programs` that the first command-line argument names, with the remaining
 * arguments as `options`. Otherwise prints each entry's `about` and exits.
 */
export function chooseProgram(script, programs) {
  const [name, ...options] = process.argv.slice(2);
  if (name !== undefined && Object.hasOwn(programs, name)) return { ...programs[name], options };
  const width = Math.max(...Object.keys(programs).map((key) => key.length));
  const lines = Object.entries(programs).map(([key, { about }]) => `  ${key.padEnd(width)}  ${about}`);
  const usage = [`Usage: npm run ${script} -- <name> [options]`, "", ...lines].join("\n");
  if (name === "--help") {
    console.log(usage);
    process.exit(0);
  }
  console.error(name === undefined ? usage : `Unknown name "${name}".\n${usage}`);
  process.exit(2);
}

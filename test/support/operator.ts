/** Runs the built `holdfastutl` as an operator does. */
import { join } from "node:path";
import { ROOT } from "./built.ts";
import { Program, type ProgramOptions } from "./program.ts";

const UTL = join(ROOT, "dist/cli/etcdutl.js");

/** Rejects unless it succeeds. Confirms a prompt, and returns the output. */
export function holdfastutl(words: readonly string[], options: ProgramOptions = {}): Promise<string> {
  const program = new Program([process.execPath, UTL, ...words], { ...options, interactive: true });
  program.type("y\n");
  program.endInput();
  return program.succeeds();
}

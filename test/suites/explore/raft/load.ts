import { readFile, writeFile } from "node:fs/promises";
import { pathToFileURL } from "node:url";
import { bundle } from "../../../support/faulty-code.ts";

type Explorer = typeof import("./explore.ts");

/**
 * Loads the explorer and its own copy of the Raft core, with these deliberate faults. In that copy
 * each private field `#name` is the ordinary field `$name`, so that states can be compared.
 */
export async function loadExplorer(mutants: readonly string[]): Promise<Explorer> {
  await using made = await bundle(mutants, ["test/suites/explore/raft/explore.ts"]);
  const path = made.paths[0] as string;
  await writeFile(path, (await readFile(path, "utf8")).replaceAll(/#(?=[a-zA-Z])/g, "$"));
  return (await import(pathToFileURL(path).href)) as Explorer;
}

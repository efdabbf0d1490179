/** The rule that chooses a release's tests. test/suites.md states it in words. */
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join, posix } from "node:path";

/** Sources that tests use as tools: codecs, clocks, certificates, a network in memory. */
const TOOLS = /^src\/(api\/|base\/|client\/|grpc(-client)?\/|testing\/|(embed\/)?tls\/|peer\/index|.*\/hpack)/;

/** Tests of the repository, its test tools and its packaging, and of the inside of a member. */
const OTHER_SUBJECTS = /^test\/(bench|chaos|console|diff|foreign|helm|mutants|package|peer|released?|server|tidy|(\w+\/)?takeover)\b/;

/** Sources with which tests read and prepare the files of a stopped member. */
const FILE_TOOLS = /^src\/((backend|backup|offline|mvcc|(etcd-compat\/)?bolt)\/index|(backup|offline)\/restore)\.ts$/;

/** Today's tests replay the same recordings of etcd, and the same input. */
const REPLAYS = /\/(ctl\/compare|utl\/tool|conformance|etcd-answers|real-input)\.test/;

/** The path without its group of folders. */
export const ungrouped = (file: string): string => file.replace(/^(src|test)\/(add-ons|net|storage|modules|suites)\//, "$1/");

const RELATIVE_IMPORT = /^(?:import|export) (?!type )[^;]*? from "(\.[^"]+)"/gm;
const USES_BUILD = /\bdist\/|"scripts\/|"examples\b/;

/** `entries` are the source files that lead to the build's public entry points. */
export function publicTests(checkout: string, entries: readonly string[]): string[] {
  const isPublic = (test: string): boolean => {
    const files = new Set([test]);
    let reachesBuild = false;
    for (const file of files) {
      if (entries.includes(file)) reachesBuild = true;
      else if (file.startsWith("src/")) {
        if (!TOOLS.test(ungrouped(file)) && !FILE_TOOLS.test(ungrouped(file))) return false;
      } else if (existsSync(join(checkout, file))) {
        const text = readFileSync(join(checkout, file), "utf8");
        reachesBuild ||= USES_BUILD.test(text);
        for (const [, path = ""] of text.matchAll(RELATIVE_IMPORT)) files.add(posix.join(posix.dirname(file), path));
      }
    }
    return reachesBuild;
  };
  return readdirSync(join(checkout, "test"), { recursive: true, encoding: "utf8" })
    .map((file) => `test/${file}`)
    .filter((file) => file.endsWith(".test.ts") && !OTHER_SUBJECTS.test(ungrouped(file)) && !REPLAYS.test(file) && isPublic(file))
    .sort();
}

/** Runs test files of a checkout, once each. */
import { stripVTControlCharacters } from "node:util";
import { type Reporter, type SerializedError, startVitest, type TestModule } from "vitest/node";
import type { Result } from "./verdict.ts";

function textsOf(errors: readonly SerializedError[] = []): string[] {
  return errors.map(({ message, diff, stacks }) => {
    const places = (stacks ?? []).slice(0, 3).map(({ file, line }) => `at ${file}:${line}`);
    return stripVTControlCharacters([message, ...(diff ? [diff] : []), ...places].join("\n"));
  });
}

function resultsOf(module: TestModule): Result[] {
  const file = module.relativeModuleId;
  const results = [...module.children.allTests()].map((test): Result => {
    const { state, errors } = test.result();
    return { name: `${file} > ${test.fullName}`, state: state === "pending" ? "failed" : state, errors: textsOf(errors) };
  });
  // When an import or a hook fails, vitest reports the tests as skipped, or not at all.
  const errors = [module, ...module.children.allSuites()].flatMap((suite) => textsOf(suite.errors()));
  return errors.length === 0 ? results : [...results, { name: file, state: "failed", errors }];
}

/** Calls `report` as each file ends, and for errors outside of tests. */
export async function runTests(root: string, files: readonly string[], report: (title: string, results: Result[]) => void): Promise<void> {
  const unfinished = new Set(files);
  const fail = (name: string, errors: string[]): void => report(name, [{ name, state: "failed", errors }]);
  const reporter: Reporter = {
    onTestModuleEnd(module) {
      unfinished.delete(module.relativeModuleId);
      report(`${module.relativeModuleId} (${Math.round(module.diagnostic().duration / 1000)} s)`, resultsOf(module));
    },
    onTestRunEnd(_, errors) {
      for (const error of errors) fail(`unhandled error in ${error.VITEST_TEST_PATH ?? "a worker"}`, textsOf([error]));
    },
  };
  // Tests name files relative to their working directory.
  process.chdir(root);
  const vitest = await startVitest(
    "test",
    [],
    {
      root,
      config: false,
      watch: false,
      include: [...files],
      reporters: [reporter],
      pool: "forks",
      maxWorkers: 3,
      testTimeout: 90_000,
      hookTimeout: 90_000,
      // Node loads the build, as it does for a user.
      server: { deps: { external: [/^(?!.*node_modules).*\/dist\//, /\/\.build\/mutants\//] } },
    },
    { cacheDir: ".build/vite" },
  );
  await vitest.close();
  for (const file of unfinished) fail(file, ["the file did not run to its end"]);
}

/** Compares the results of a release's tests with its exceptions. */

export interface Exception {
  readonly reason: string;
  /**
   * `file:line` of the failing statement, which never moves in a release, or `file: text` with a
   * part of the error. Paths start below `test/`. Other failures of the same test still count.
   */
  readonly failures: readonly string[];
}

export interface Result {
  /** Starts with the test file's path. */
  readonly name: string;
  readonly state: "passed" | "failed" | "skipped";
  /** Each ends with its stack, in lines of the form `at file:line`. */
  readonly errors: readonly string[];
}

export function fileOf(failure: string): string {
  return `test/${failure.slice(0, failure.indexOf(":"))}`;
}

function explains(failure: string, name: string, error: string): boolean {
  const text = /: (.*)/.exec(failure)?.[1] ?? `/test/${failure}\n`;
  return name.startsWith(fileOf(failure)) && `${error}\n`.includes(text);
}

/** A test counts as skipped if all its errors are expected. */
export function judge(result: Result, failures: readonly string[]): Result {
  const { name, errors } = result;
  const isExpected = errors.length > 0 && errors.every((error) => failures.some((failure) => explains(failure, name, error)));
  return isExpected ? { name, state: "skipped", errors: [] } : result;
}

/** A failed result for each expected failure that did not occur. */
export function staleExceptions(results: readonly Result[], failures: readonly string[]): Result[] {
  return failures
    .filter((failure) => !results.some(({ name, errors }) => errors.some((error) => explains(failure, name, error))))
    .map((entry) => ({ name: `exception "${entry}"`, state: "failed", errors: ["it matches nothing; remove it from exceptions.ts"] }));
}

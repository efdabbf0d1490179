/** Counts the events of `go test -json`, and prints a line for each test and each skip. */

/** One line of `go test -json`. Without `Test`, it is about the build or the whole package. */
export interface GoEvent {
  readonly Action: string;
  /** `TestName`, or `TestName/subtest`. */
  readonly Test?: string;
  readonly Output?: string;
  /** In seconds. */
  readonly Elapsed?: number;
}

/** Tests that skip themselves. Any other skip is a failure. */
export interface ExpectedSkip {
  readonly tests: RegExp;
  readonly reason: string;
}

const OUTPUT_LINES_MAX = 60;

export class Results {
  /** These count top-level tests. Go fails a test if one of its subtests fails. */
  passed = 0;
  failed = 0;
  skipped = 0;
  subtestsPassed = 0;
  readonly #skips: readonly ExpectedSkip[];
  readonly #print: (line: string) => void;
  /** The last lines of each running test, and of the package under "". */
  readonly #output = new Map<string, string[]>();

  constructor(skips: readonly ExpectedSkip[], print: (line: string) => void) {
    this.#skips = skips;
    this.#print = print;
  }

  add({ Action: action, Test: test = "", Output: output, Elapsed: seconds = 0 }: GoEvent): void {
    if (output !== undefined) this.#output.set(test, [...(this.#output.get(test) ?? []), output].slice(-OUTPUT_LINES_MAX));
    if (test === "" || !["pass", "fail", "skip"].includes(action)) return;
    const isSubtest = test.includes("/");
    if (action === "skip") this.#skip(test, isSubtest);
    else if (action === "fail") {
      this.#printFailure(test, `${test} (${seconds} s)`);
      if (!isSubtest) this.failed++;
    } else if (isSubtest) this.subtestsPassed++;
    else {
      this.#print(`PASS ${test} (${seconds} s)`);
      this.passed++;
    }
    this.#output.delete(test);
  }

  /** A failed build, a panic and a timeout show only in the exit status, and in unfinished tests. */
  end(status: number | null): void {
    const unfinished = [...this.#output.keys()].filter((test) => test !== "");
    for (const test of unfinished) this.#printFailure(test, `${test} did not finish`);
    if (unfinished.length === 0 && (status === 0 || this.failed > 0)) return;
    this.#printFailure("", `go test ended with status ${status}`);
    this.failed++;
  }

  #skip(test: string, isSubtest: boolean): void {
    const expected = this.#skips.find(({ tests }) => tests.test(test));
    if (expected === undefined) {
      this.#printFailure(test, `${test} was skipped, and no reason is listed`);
      this.failed++;
      return;
    }
    this.#print(`SKIP ${test}: ${expected.reason}`);
    if (!isSubtest) this.skipped++;
  }

  #printFailure(test: string, title: string): void {
    this.#print(`FAIL ${title}\n${(this.#output.get(test) ?? []).join("")}`.trimEnd());
  }
}

/**
 * The reporter of a plain `npm test`. It prints the progress, the failed tests with their console
 * output, and the totals.
 */
import { DefaultReporter, type TestModule, type TestSpecification } from "vitest/node";

const PROGRESS_LINES = 10;

export default class QuietReporter extends DefaultReporter {
  #files = 0;
  #finished = 0;

  constructor() {
    super({ silent: "passed-only" });
  }

  override onTestRunStart(files: readonly TestSpecification[]): void {
    super.onTestRunStart(files);
    this.#files = files.length;
  }

  protected override printTestModule(file: TestModule): void {
    if (file.state() === "failed") super.printTestModule(file);
    this.#finished += 1;
    // A terminal has vitest's live summary instead.
    if (!this.isTTY && this.#finished % Math.ceil(this.#files / PROGRESS_LINES) === 0)
      this.log(` ${this.#finished} of ${this.#files} files have run`);
  }
}

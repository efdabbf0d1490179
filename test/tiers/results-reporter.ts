/** Writes each file's results for scripts/test.mjs, to the file that `--outputFile` names. */
import { writeFile } from "node:fs/promises";
import type { Reporter, TestModule, Vitest } from "vitest/node";

export default class ResultsReporter implements Reporter {
  #path = "";

  onInit({ config }: Vitest): void {
    this.#path = config.outputFile as string;
  }

  async onTestRunEnd(modules: readonly TestModule[]): Promise<void> {
    const files = modules.map((file) => ({
      name: file.moduleId,
      status: file.state(),
      tests: Array.from(file.children.allTests(), (test) => {
        const { state, errors } = test.result();
        return { fullName: test.fullName, status: state, failure: errors?.[0]?.message };
      }),
    }));
    await writeFile(this.#path, JSON.stringify(files));
  }
}

/** Writes vitest's JSON report for scripts/test.mjs, without printing the temporary file's name. */
import { writeFile } from "node:fs/promises";
import { JsonReporter } from "vitest/node";

export default class ResultsReporter extends JsonReporter {
  override async writeReport(report: string): Promise<void> {
    await writeFile((this.ctx.config.outputFile as { json: string }).json, report);
  }
}

/** Added to a release's tests, which run only its quick examples. Each checks its own results. */
import { execFile } from "node:child_process";
import { readdirSync } from "node:fs";
import { promisify } from "node:util";
import { it } from "vitest";

it.for(readdirSync("examples").filter((file) => file.endsWith(".ts")))("examples/%s", { timeout: 300_000 }, async (file, { signal }) => {
  await promisify(execFile)(process.execPath, [`examples/${file}`], { signal });
});

/**
 * The quick ones of examples/, as `npm run examples` runs them all: on the built package, each
 * checking its own results.
 */
import { execFile } from "node:child_process";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { beforeAll, describe, expect, it } from "vitest";
import { someOf } from "../../support/amounts.ts";
import { prepareBuild, programOf, ROOT } from "../../support/built.ts";
import { checkedOnce, filesIn, PACKAGE_TYPES } from "../../support/known-good.ts";

const QUICK = ["cache", "config", "election", "lock", "queue"];

function runNode(...args: readonly string[]): Promise<{ code: number; output: string }> {
  return new Promise((resolve) => {
    execFile(process.execPath, args, { cwd: ROOT, timeout: 90_000 }, (error, stdout, stderr) => {
      const code = error === null ? 0 : typeof error.code === "number" ? error.code : -1;
      resolve({ code, output: `${stdout}${stderr}` });
    });
  });
}

beforeAll(prepareBuild, 120_000);

describe("the examples", () => {
  it("are all there, and fit to the package's types", async () => {
    expect(readdirSync(join(ROOT, "examples")).filter((file) => file.endsWith(".ts"))).toEqual(
      ["cache", "cluster", "config", "election", "lock", "queue", "registry", "sequences"].map((name) => `${name}.ts`),
    );
    await checkedOnce("examples", [...PACKAGE_TYPES, ...filesIn("examples")], async () => {
      const { code, output } = await runNode("node_modules/typescript/bin/tsc", "-p", "examples/tsconfig.json", "--noEmit");
      expect(output).toBe("");
      expect(code).toBe(0);
    });
  }, 120_000);

  it.each(someOf(QUICK))(
    "%s",
    async (name) => {
      const program = await programOf(`examples/${name}.ts`);
      const { code, output } = await runNode(program.path);
      expect({ code, output }).toEqual({ code: 0, output: expect.stringMatching(/\S/) });
      expect(output).not.toMatch(/Error|Warning/);
    },
    120_000,
  );
});

import { readFileSync } from "node:fs";
import { parseSync } from "oxc-parser";
import { expect, it } from "vitest";
import { programWithWorkload } from "./readme-program.ts";

it("adds the workload of the defaults suite to the README's program, and changes none of its lines", () => {
  const readme = readFileSync(new URL("../../../README.md", import.meta.url), "utf8");
  const program = programWithWorkload(readme);
  expect(parseSync("app.mjs", program).errors).toEqual([]);
  expect(readme).toContain(program.replace(/\n?.*workload.*\n/g, ""));
});

import { readFileSync } from "node:fs";
import { parseSync } from "oxc-parser";
import { expect, it } from "vitest";
import { programWithWorkload } from "./guide-program.ts";

it("adds the workload of the defaults suite to the guide's program, and changes none of its lines", () => {
  const guide = readFileSync(new URL("../../../docs/guides/embedded-cluster.md", import.meta.url), "utf8");
  const program = programWithWorkload(guide);
  expect(parseSync("app.mjs", program).errors).toEqual([]);
  expect(guide).toContain(program.replace(/\n?.*workload.*\n/g, ""));
});

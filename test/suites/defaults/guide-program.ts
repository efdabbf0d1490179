/** Extracts the guide's production program, and adds the workload to it. */
import assert from "node:assert/strict";
import { parseSync } from "oxc-parser";

/** Only adds lines: the workload starts after `joinCluster`, and closes before the member does. */
export function programWithWorkload(guide: string): string {
  const blocks = [...guide.matchAll(/^```(?:js|mjs|javascript)\n(.*?)^```$/gms)].map(([, block = ""]) => block);
  const program = blocks.find((block) => block.includes("joinCluster(")) ?? assert.fail("no program in the guide calls joinCluster");
  const joining = /^(?:const|let) (\w+) = await joinCluster\(/m.exec(program) ?? assert.fail("the program has no variable for its member");
  const [, member] = joining;
  const { body } = parseSync("app.mjs", program).program;
  const { end } = body.find(({ start }) => start === joining.index) ?? assert.fail("the program does not join at its top level");
  const closing = program.indexOf(`await ${member}.close(`, end);
  assert(closing !== -1, `the program does not await ${member}.close()`);
  return [
    'import { startWorkload } from "./workload.mjs";',
    program.slice(0, end),
    `const workload = startWorkload(${member}.client);`,
    program.slice(end, closing),
    "await workload.close();",
    program.slice(closing),
  ].join("\n");
}

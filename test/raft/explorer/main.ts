/**
 * `npm run suite -- explore`: searches every scenario with the real Raft core, then with each fault
 * that it must find.
 */
import { parseArgs } from "node:util";
import type { Exploration } from "./explore.ts";
import { loadExplorer } from "./load.ts";
import { SCENARIOS } from "./scenarios.ts";

const { values } = parseArgs({ options: { only: { type: "string" }, trace: { type: "boolean" } } });
const selected = SCENARIOS.filter(({ name }) => name.includes(values.only ?? ""));
if (selected.length === 0)
  throw new Error(`no scenario matches "${values.only}"; there are: ${SCENARIOS.map(({ name }) => name).join("; ")}`);

let passed = 0;
let failed = 0;
const sound = await loadExplorer([]);
for (const scenario of selected) {
  report(scenario.name, false, () => sound.explore(scenario));
  for (const mutant of scenario.finds ?? []) {
    const faulty = await loadExplorer([mutant]);
    report(`  with ${mutant}`, true, () => faulty.explore(scenario));
  }
}
console.log(`${passed} passed, ${failed} failed`);
process.exitCode = failed === 0 ? 0 : 1;

function report(title: string, isFaulty: boolean, search: () => Exploration): void {
  const startedMs = performance.now();
  const { states, violation } = search();
  const isRight = isFaulty === (violation !== undefined);
  if (isRight) passed++;
  else failed++;
  const seconds = ((performance.now() - startedMs) / 1000).toFixed(1);
  const size = `${states.toLocaleString("en").padStart(10)} states ${seconds.padStart(5)} s`;
  console.log(`${isRight ? "ok  " : "FAIL"} ${title.padEnd(52)} ${size}  ${violation?.message ?? ""}`);
  if (!isRight || values.trace === true) for (const step of violation?.trace ?? []) console.log(`       ${step}`);
}

/** Runs trials for `sweepFiles`, and reports each step before it takes the next one. */
import { writeSync } from "node:fs";
import type { ChildJob, ChildLine } from "./sweep-files.ts";
import { clusterTrials, singleTrials } from "./trials.ts";

const { work, from, to, members, silently, small } = JSON.parse(process.argv[2] as string) as ChildJob;
const report = (line: ChildLine): number => writeSync(1, `${JSON.stringify(line)}\n`);
const usual = ["whole log", "cut log", "dictionary", "conversion"] as const;
// The large store takes ten times as long.
const shapes = small ? usual : ([...Array(10).fill(usual).flat(), "saved index"] as const);
const trials = members === 3 ? await clusterTrials(silently) : singleTrials(work, silently, shapes);
for (let seed = from; seed < to; seed++) {
  try {
    report({ outcome: await trials.run(seed, (damage) => report({ damage })) });
  } catch (error) {
    report({ wrong: error instanceof Error ? `${error.message}${error.cause === undefined ? "" : ` (${error.cause})`}` : String(error) });
    // The cluster may be beyond repair. A new process makes a new one.
    if (members === 3) break;
  }
}
await trials.close();

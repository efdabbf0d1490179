/**
 * `npm run suite -- schedules`: many scheduled runs in simulated time, while replicas and members
 * are killed. It fails if a run is missed or committed twice.
 */
import { parseArgs } from "node:util";
import { faultRun } from "../../../src/testing/index.ts";
import { SEED_OPTIONS, Seeds } from "../../support/seeds.ts";
import { scheduledRuns } from "./service-bodies.ts";

const { values } = parseArgs({
  options: {
    runs: { type: "string", default: "100000" },
    kills: { type: "string", default: "1000" },
    ...SEED_OPTIONS,
    schedules: { type: "string", default: "20" },
    duration: { type: "string", default: "120000" },
  },
});
const total = { runs: 0, kills: 0, repeated: 0, memberKills: 0 };
const seeds = new Seeds(values, 1);
while (seeds.hasMore || total.runs < Number(values.runs) || total.kills < Number(values.kills)) {
  const seed = seeds.take();
  const { value, faults } = await faultRun({
    seed,
    durationMs: Number(values.duration),
    body: (run) => scheduledRuns(run, Number(values.schedules)),
  });
  total.runs += value.runs;
  total.kills += value.kills;
  total.repeated += value.repeated;
  total.memberKills += faults.filter(({ what }) => what.endsWith("is killed")).length;
  console.log(
    `seed ${seed}: ${total.runs} runs committed once, ${total.repeated} repeated attempts, ${total.kills} replica kills, ${total.memberKills} member kills`,
  );
}
console.log(seeds.describe());
// Every failure above throws.
console.log("1 passed, 0 failed");

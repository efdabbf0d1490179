/**
 * `npm run suite -- recipes --runs 200 --seed 1 --only locks,queues --transport http`: recipes under
 * many seeds; the last line is `N passed, N failed`. Each seed gives a program one of the
 * transports, and six consecutive seeds give it each one with and without the leader as an endpoint.
 */
import { parseArgs } from "node:util";
import { SEED_OPTIONS, Seeds } from "../../support/seeds.ts";
import { BODIES } from "./bodies.ts";
import { HEALTHY_BODIES } from "./healthy-bodies.ts";
import { runRecipe } from "./recipe-run.ts";
import { TRANSPORTS, type TransportName } from "./transports.ts";

const ALL = { ...BODIES, ...HEALTHY_BODIES };
const NAMES = Object.keys(ALL);
/** Each seed runs these on every transport. */
const QUICK = new Set(["quiet-waits", "polling-consumers"]);

const { values } = parseArgs({
  options: {
    runs: { type: "string", default: "100" },
    ...SEED_OPTIONS,
    only: { type: "string", default: NAMES.join(",") },
    transport: { type: "string", default: TRANSPORTS.join(",") },
    duration: { type: "string", default: "20000" },
  },
});
const transports = values.transport.split(",") as TransportName[];
for (const name of transports) if (!TRANSPORTS.includes(name)) throw new Error(`there is no ${name}; there are ${TRANSPORTS.join(", ")}`);
const seeds = new Seeds(values, Number(values.runs));
const busyMs = Number(values.duration);
let passed = 0;
let failed = 0;
for (const seed of seeds) {
  for (const name of values.only.split(",")) {
    const body = ALL[name];
    if (body === undefined) throw new Error(`there is no ${name}; there are ${NAMES.join(", ")}`);
    const step = seed + NAMES.indexOf(name);
    const [isHealthy, followers] = [name in HEALTHY_BODIES, step % 2 === 0];
    const chosen = QUICK.has(name) ? transports : [transports[step % transports.length] as TransportName];
    for (const transport of chosen) {
      const title = `${name} seed ${seed} (${transport}${followers ? ", from followers" : ""})`;
      const before = process.cpuUsage();
      try {
        const setup = { seed, transport, followers, ...(isHealthy ? { busyMs: 0, faults: [] } : { busyMs }) };
        const { value, faults, simulatedMs } = await runRecipe(setup, body);
        passed += 1;
        const ms = Math.round(process.cpuUsage(before).user / 1000);
        console.log(
          `${title}: ${value} in ${simulatedMs} ms of simulated time (${ms} ms of CPU time), ${faults.length} faults and healings`,
        );
      } catch (error) {
        failed += 1;
        console.error(`${title} FAILED: ${error instanceof Error ? error.message : String(error)}`);
        if (error instanceof Error && error.cause instanceof Error) console.error(error.cause.stack);
      }
    }
  }
}
console.log(seeds.describe());
console.log(`${passed} passed, ${failed} failed`);
process.exitCode = failed === 0 ? 0 : 1;

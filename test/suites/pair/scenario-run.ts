/** `scenario-run NAME DIRECTORY RELEASED` runs one scenario, in the namespaces of main.ts. */
import assert from "node:assert/strict";
import { startBucket } from "../examples/disasters/bucket.ts";
import { namedMachines } from "../examples/machines.ts";
import { Pair } from "./pair.ts";
import { SCENARIOS } from "./scenarios.ts";

const [name = "", directory = "", released = ""] = process.argv.slice(2);
const { run } = SCENARIOS[name] ?? assert.fail(`there is no scenario ${name}`);
const machines = await namedMachines(directory);
await run(await Pair.boot(machines, await startBucket(directory), directory), released);
process.exit(0);

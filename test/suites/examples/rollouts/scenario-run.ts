/** `scenario-run NAME DIRECTORY RELEASED` runs one scenario, in the namespaces that main.ts makes. */
import assert from "node:assert/strict";
import { namedMachines } from "../machines.ts";
import { Fleet } from "./fleet.ts";
import { SCENARIOS } from "./scenarios.ts";

const [name = "", directory = "", released = ""] = process.argv.slice(2);
const scenario = SCENARIOS[name] ?? assert.fail(`there is no scenario ${name}`);
const fleet = new Fleet(await namedMachines(directory), scenario.program, directory);
await scenario.run(fleet, released);
await fleet.finish();
process.exit(0);

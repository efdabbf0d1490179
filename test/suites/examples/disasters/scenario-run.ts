/**
 * `scenario-run NAME DIRECTORY RELEASED` runs one scenario, in the namespaces that main.ts makes.
 */
import assert from "node:assert/strict";
import { namedMachines } from "../machines.ts";
import { startBucket } from "./bucket.ts";
import { Deployment } from "./deployment.ts";
import { SCENARIOS } from "./scenarios.ts";

const [name = "", directory = "", released = ""] = process.argv.slice(2);
const { needsRelease, generation = 2, run, ...mode } = SCENARIOS[name] ?? assert.fail(`there is no scenario ${name}`);
const app = new Deployment(await namedMachines(directory), await startBucket(directory), directory, mode);
const hasRecord = mode.isUnshared !== true;
if (!needsRelease) await app.init([0, 1, 2]);
await app.deploy([0, 1, 2], needsRelease ? released : undefined);
if (!needsRelease && hasRecord) await app.untilRecorded({ size: 3, failover: mode.failover && mode.pauses !== false });
await app.check("deployed");
await run(app, released);
await app.check(name);
if (hasRecord) assert.equal((await app.bucket.record())?.generation.number, generation, "the record names an unexpected generation");
process.exit(0);

/**
 * `npm run chaos [-- options]` runs real server processes under load and faults, and ends with
 * `N passed, N failed`. `--list` prints the scenarios.
 */
import { runBuilt, typescript } from "./lib/programs.mjs";
import { SERVER } from "./lib/setup.mjs";

await runBuilt(typescript("test/chaos/main.ts", "--server", SERVER, ...process.argv.slice(2)));

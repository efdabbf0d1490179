/** `npm run cluster [-- options]` runs `holdfast cluster` (`src/cli/cluster.ts`) in a checkout. */
import { runBuilt } from "./lib/programs.mjs";
import { SERVER } from "./lib/setup.mjs";

await runBuilt([SERVER, "cluster", ...process.argv.slice(2)]);

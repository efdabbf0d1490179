/**
 * `npm run sim [-- options]` simulates clusters under faults, and ends with `N passed, N failed, N
 * skipped`. `--help` lists the options.
 */
import { endLike, runNode } from "./lib/child.mjs";
import { prepareSimulator } from "./lib/setup.mjs";

endLike(await runNode(["--enable-source-maps", prepareSimulator("main"), ...process.argv.slice(2)]));

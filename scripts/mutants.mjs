/**
 * `npm run mutants [-- options]` checks that the tests detect deliberate bugs, and ends with `N
 * passed, N failed`.
 */
import { endLike, runNode } from "./lib/child.mjs";
import { prepareSimulator } from "./lib/setup.mjs";

endLike(await runNode(["--enable-source-maps", prepareSimulator("mutants"), ...process.argv.slice(2)]));

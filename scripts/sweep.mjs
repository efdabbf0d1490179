/**
 * `npm run sweep [-- options]` injects a crash and power losses at every write to a modelled disk,
 * and corrupts every byte of the WAL and the snapshot. `--files N` corrupts the files of real
 * members instead. Ends with `N passed, N failed`.
 */
import { runBuilt, typescript } from "./lib/programs.mjs";

await runBuilt(typescript("test/chaos/sweep/main.ts", ...process.argv.slice(2)));

/** `npm run explore [-- --only NAME] [--trace]`: exhaustive search over small Raft clusters. The last line is `N passed, N failed`. */
import { join } from "node:path";
import { endLike, runNode } from "./lib/child.mjs";
import { prepare, ROOT } from "./lib/setup.mjs";

prepare();
endLike(await runNode(["--import", "tsx", join(ROOT, "test/raft/explorer/main.ts"), ...process.argv.slice(2)]));

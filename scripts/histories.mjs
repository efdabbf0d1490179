/** `npm run histories [-- options]`: takeovers of etcd data directories with generated histories. */
import { join } from "node:path";
import { endLike, runNode } from "./lib/child.mjs";
import { prepare, ROOT, SERVER } from "./lib/setup.mjs";

prepare();
const main = join(ROOT, "test/backup/takeover/aged/main.ts");
endLike(await runNode(["--import", "tsx", main, "--server", SERVER, ...process.argv.slice(2)]));

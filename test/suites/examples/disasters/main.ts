/**
 * `npm run suite -- disasters [--only NAME,NAME] [--keep]`. test/README.md describes it.
 */
import { runSuite } from "../suite.ts";
import { SCENARIOS } from "./scenarios.ts";

await runSuite(SCENARIOS, new URL("scenario-run.ts", import.meta.url));

/** `npm run suite -- rollouts [--only NAME,NAME] [--keep]`. test/suites.md describes it. */
import { runSuite } from "../suite.ts";
import { SCENARIOS } from "./scenarios.ts";

await runSuite(SCENARIOS, new URL("scenario-run.ts", import.meta.url));

/** `npm run suite -- pair [--only NAME,NAME] [--keep]`. test/suites.md describes it. */
import { runSuite } from "../examples/suite.ts";
import { SCENARIOS } from "./scenarios.ts";

await runSuite(SCENARIOS, new URL("scenario-run.ts", import.meta.url));

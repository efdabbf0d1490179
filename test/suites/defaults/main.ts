/** `npm run suite -- defaults [--keep]`. test/suites.md describes it. */
import { runSuite } from "../examples/suite.ts";

await runSuite({ defaults: {} }, new URL("scenario-run.ts", import.meta.url));

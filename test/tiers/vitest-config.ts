/** The root's configuration has all files, so that a file of any tier can be run by its name. */
import { withoutFiles } from "../../vitest.config.ts";
import { LEFT_OUT, TIER } from "./tiers.ts";

export default withoutFiles(LEFT_OUT[TIER]);

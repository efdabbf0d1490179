/** npm runs this after `npm ci` in a checkout, and after installing from a git URL. */
import { buildInstalled } from "./lib/setup.mjs";

buildInstalled();

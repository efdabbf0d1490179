/** The Node that the release files contain, and the defaults of the suites that run servers. */
import { join } from "node:path";
import { packageFolder } from "../release/packages.mjs";

export const SHIPPED_NODE = "26.15.1";

/** Downloads that Node for Linux if necessary, and returns the path of its program. */
export function shippedNode() {
  return join(packageFolder(`node-linux-${process.arch}@${SHIPPED_NODE}`), "bin/node");
}

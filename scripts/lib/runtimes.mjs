/** The Node that the release files contain, and the defaults of the suites that run servers. */
import { join } from "node:path";
import { packageFolder } from "../release/packages.mjs";

export const SHIPPED_NODE = "26.15.1";

/** Downloads that Node for Linux if necessary, and returns the path of its program. */
export function shippedNode() {
  return join(packageFolder(`node-linux-${process.arch}@${SHIPPED_NODE}`), "bin/node");
}

/**
 * Options for `runNode`: servers have the client thread of a machine with four cores, unless
 * ETCD_THREADS is set.
 */
export const WITH_CLIENT_THREAD = { env: { ETCD_THREADS: "1", ...process.env } };

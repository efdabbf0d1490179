/** The versions of Node that the release files contain and that the tests run on. */
import { join } from "node:path";
import { packageFolder } from "../release/packages.mjs";

/** The oldest supported version, the previous LTS version, and that of the executables. */
export const NODE_VERSIONS = { 20: "20.19.0", 24: "24.24.0", 26: "26.15.1" };
export const SHIPPED_NODE = 26;

/** Downloads that major version for Linux if necessary, and returns the path of its program. */
export function nodeProgram(major) {
  return join(packageFolder(`node-linux-${process.arch}@${NODE_VERSIONS[major]}`), "bin/node");
}

/**
 * Options for `runNode`: the Node of the executables, unless HOLDFAST_NODE names another program.
 * With `threads`, servers have the client thread of a machine with four cores, unless ETCD_THREADS
 * is set.
 */
export function shipped({ threads }) {
  const execPath = process.env.HOLDFAST_NODE || (process.platform === "linux" ? nodeProgram(SHIPPED_NODE) : process.execPath);
  return { execPath, env: { ...(threads && { ETCD_THREADS: "1" }), ...process.env } };
}

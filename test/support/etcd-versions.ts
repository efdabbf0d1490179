/**
 * Real etcds of several versions. HOLDFAST_ETCD_VERSIONS names a directory with `3.5/etcd`,
 * `3.6/etcd` and `3.7/etcd`; where it is not set, tests that need them skip and say so.
 */
import { join } from "node:path";
import { etcdKind, type ServerKind } from "./server-process.ts";

export const ETCD_VERSIONS = ["3.5", "3.6", "3.7"];
export const ETCD_BINARIES: string | undefined = process.env.HOLDFAST_ETCD_VERSIONS;
export const ETCD_VERSIONS_MISSING = "HOLDFAST_ETCD_VERSIONS does not name a directory with the versions of etcd";

/** Undefined where there is none. */
export function etcdOf(version: string): ServerKind | undefined {
  return ETCD_BINARIES === undefined ? undefined : etcdKind(join(ETCD_BINARIES, version, "etcd"));
}

/**
 * holdfast in the place of a member of etcd, and etcd in its place again, by the commands that the
 * guide tells.
 */
import { renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "./built.ts";
import type { Member, ProcessCluster } from "./process-cluster.ts";
import { Program } from "./program.ts";
import type { ServerKind } from "./server-process.ts";

const TOOL = join(ROOT, "dist/cli/etcdutl.js");

/** On the same data. */
export async function replace(cluster: ProcessCluster, member: Member, by: ServerKind): Promise<void> {
  await cluster.stop(member);
  member.kind = by;
  await cluster.start(member);
}

/** `version`: of that etcd. The directory that holdfast leaves is removed. */
export async function bringBack(cluster: ProcessCluster, member: Member, version: string, etcd: ServerKind): Promise<void> {
  await cluster.stop(member);
  const { dataDir } = member.spec;
  const output = `${dataDir}.etcd-${version}`;
  await new Program([process.execPath, TOOL, "migrate", "--to", `etcd-${version}`, "--data-dir", dataDir]).succeeds();
  rmSync(dataDir, { recursive: true });
  renameSync(output, dataDir);
  member.kind = etcd;
  await cluster.start(member);
}
